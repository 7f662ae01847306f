//testenv:gate This package has no quick test.

package postgres_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"

	"go.uber.org/goleak"

	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/tokenstore"
	"github.com/psych-systems/psych-go/tokenstore/postgres"
	"github.com/psych-systems/psych-go/tokenstore/storetest"
)

func open(t testing.TB, url string) *postgres.Store {
	t.Helper()
	store, err := postgres.Open(context.Background(), url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	return store
}

// start starts a server, and checks for leaked goroutines when the test ends.
func start(t *testing.T) *postgrestest.Server {
	t.Helper()
	t.Cleanup(func() { goleak.VerifyNone(t) })
	return postgrestest.Start(t)
}

func TestStore_Contract(t *testing.T) {
	server := start(t)
	t.Run("unsealed", func(t *testing.T) {
		storetest.Run(t, func(t *testing.T) tokenstore.Store { return open(t, server.Database()) })
	})
	t.Run("sealed", func(t *testing.T) {
		storetest.Run(t, func(t *testing.T) tokenstore.Store {
			sealed, err := tokenstore.Seal(open(t, server.Database()), secret.NewText("a secret of the tests"))
			if err != nil {
				t.Fatal(err)
			}
			return sealed
		})
	})
}

var grant = tokenstore.Key{Owner: tokenstore.Owner{Tenant: "acme", Principal: "ann", URL: "https://mcp.example.com/"}, Name: "grant/default"}

// Several stores update one grant while the server restarts. Each version has exactly one writer.
func TestSwap_OneWriterPerVersionAcrossRestarts(t *testing.T) {
	server := start(t)
	url := server.Database()
	stores := []*postgres.Store{open(t, url), open(t, url), open(t, url)}
	var mu sync.Mutex
	won := map[uint64]string{}
	over := make(chan struct{})
	var writing sync.WaitGroup
	for i, store := range stores {
		writing.Go(func() {
			for round := 0; ; round++ {
				select {
				case <-over:
					return
				default:
				}
				present, err := store.Load(t.Context(), grant)
				if err != nil {
					t.Error(err)
					return
				}
				value := fmt.Sprint("token ", i, " of round ", round)
				version, err := store.Swap(t.Context(), grant, present.Version, []byte(value))
				if conflict, lost := errors.AsType[*tokenstore.Conflict](err); lost && conflict.Actual > present.Version {
					continue
				} else if err != nil {
					t.Error(err)
					return
				}
				mu.Lock()
				if other, taken := won[version]; taken {
					t.Errorf("version %d is %q and %q", version, other, value)
				}
				won[version] = value
				mu.Unlock()
			}
		})
	}
	for range 3 {
		wins := func() int { mu.Lock(); defer mu.Unlock(); return len(won) }
		for before := wins(); wins() < before+20 && !t.Failed(); {
			_, _ = stores[0].Load(t.Context(), grant)
		}
		server.Crash()
		server.Resume()
	}
	close(over)
	writing.Wait()
	last, err := open(t, url).Load(t.Context(), grant)
	if err != nil || won[last.Version] != string(last.Value) {
		t.Errorf("at the end it is %q at %d (%v), which %q had", last.Value, last.Version, err, won[last.Version])
	}
}

// A slow change does not block other grants.
func TestSwap_LocksOnlyItsOwnRecords(t *testing.T) {
	server := start(t)
	url := server.Database()
	store, other := open(t, url), grant
	other.Principal = "eve"
	version, err := store.Swap(t.Context(), grant, 0, []byte("1"))
	if err != nil {
		t.Fatal(err)
	}
	during := func(statement string, do func(changed <-chan error)) {
		held, release, changed := make(chan struct{}), make(chan struct{}), make(chan error, 1)
		var working sync.WaitGroup
		working.Go(func() { server.Hold(path.Base(url), statement, held, release) })
		<-held
		working.Go(func() {
			next, err := store.Swap(t.Context(), grant, version, []byte("2"))
			version = next
			changed <- err
		})
		do(changed)
		close(release)
		working.Wait()
	}
	during(`SELECT 1 FROM psych_tokens.records FOR UPDATE`, func(changed <-chan error) {
		if _, err := store.Swap(t.Context(), other, 0, []byte("1")); err != nil {
			t.Error(err)
		}
		if len(changed) > 0 {
			t.Error("the record that is held was changed")
		}
	})
	if last, err := store.Load(t.Context(), grant); err != nil || last.Version != version {
		t.Errorf("%+v, %v; the last change made it %d", last, err, version)
	}
}

// A refresh writes a claim and then a token guarded by it. The baseline writes only the token.
func BenchmarkWhatARefreshWrites(b *testing.B) {
	store := open(b, postgrestest.Start(b).Database())
	owner := grant
	owner.Name = "owner/default"
	value, claim := bytes.Repeat([]byte("t"), 1500), bytes.Repeat([]byte("c"), 200)
	write := func(b *testing.B, key tokenstore.Key, have uint64, value []byte, guards ...tokenstore.Guard) uint64 {
		version, err := store.Swap(b.Context(), key, have, value, guards...)
		if err != nil {
			b.Fatal(err)
		}
		return version
	}
	var owned, held uint64
	b.Run("a token", func(b *testing.B) {
		for b.Loop() {
			held = write(b, grant, held, value)
		}
	})
	b.Run("a claim and a token", func(b *testing.B) {
		for b.Loop() {
			owned = write(b, owner, owned, claim, tokenstore.Guard{Key: grant, Version: held})
			held = write(b, grant, held, value, tokenstore.Guard{Key: owner, Version: owned})
		}
	}) // A global lock would serialize the next case.
	b.Run("a claim and a token, 64 grants at once", func(b *testing.B) {
		var grants atomic.Int64
		b.SetParallelism(64 / runtime.GOMAXPROCS(0))
		b.RunParallel(func(pb *testing.PB) {
			token, claimed := grant, owner
			token.Principal = fmt.Sprint(grants.Add(1), b.N)
			claimed.Principal = token.Principal
			var owned, held uint64
			for pb.Next() {
				owned = write(b, claimed, owned, claim, tokenstore.Guard{Key: token, Version: held})
				held = write(b, token, held, value, tokenstore.Guard{Key: claimed, Version: owned})
			}
		})
	})
}

func TestSeal_EncryptsPlainRows(t *testing.T) {
	const count = 60 // more than two transactions
	ctx := t.Context()
	key := secret.NewText("a secret of the tests")
	bare := open(t, start(t).Database())
	sealed, err := tokenstore.Seal(bare, key)
	testfail.On(t, err)
	want := map[tokenstore.Key]tokenstore.Record{}
	write := func(store tokenstore.Store, url, name, value string) {
		at := tokenstore.Key{Owner: tokenstore.Owner{Tenant: "acme", Principal: "ann", URL: url}, Name: name}
		version, err := store.Swap(ctx, at, 0, []byte(value))
		testfail.On(t, err)
		want[at] = tokenstore.Record{Value: []byte(value), Version: version}
	}
	for i := range count {
		write(bare, grant.URL, fmt.Sprint("grant/", i), "a plain token")
	}
	write(bare, "", "client/plain", "a plain secret")
	write(bare, "", "client/empty", "")
	write(sealed, "", "client/sealed", "a sealed secret")
	write(bare, grant.URL, "consent/sealed-last", "a plain consent")
	write(sealed, grant.URL, "consent/sealed-last", "a sealed consent")
	write(sealed, grant.URL, "consent/plain-last", "a sealed consent")
	write(bare, grant.URL, "consent/plain-last", "a plain consent")

	var nodes sync.WaitGroup
	for range 3 {
		nodes.Go(func() {
			_, err := tokenstore.Seal(bare, key)
			testfail.Note(t, err)
		})
	}
	nodes.Wait()
	for at, record := range want {
		got, err := sealed.Load(ctx, at)
		if err != nil || got.Version != record.Version || !bytes.Equal(got.Value, record.Value) {
			t.Errorf("%s is %q at version %d, want %q at %d: %v", at.Name, got.Value, got.Version, record.Value, record.Version, err)
		}
	}
	rows := 0
	testfail.On(t, bare.Scan(ctx, func(at tokenstore.Key, record tokenstore.Record) error {
		rows++
		if at.URL == grant.URL || bytes.Contains(record.Value, []byte("a plain")) {
			t.Errorf("%s is still plain", at.Name)
		}
		return nil
	}))
	if rows != len(want) {
		t.Errorf("the store has %d rows, want %d", rows, len(want))
	}
}
