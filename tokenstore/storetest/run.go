package storetest

import (
	"bytes"
	"context"
	"errors"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/tokenstore"
)

const waitTimeout = 2 * time.Minute

// grant is a typical key.
var grant = tokenstore.Key{
	Owner: tokenstore.Owner{Tenant: "acme", Principal: "ann", URL: "https://mcp.example.com/records?key=k"},
	Name:  "grant/default",
}

// Run tests a store. Each call of open must return a new, empty store, which Run closes.
func Run(t *testing.T, open func(t *testing.T) tokenstore.Store) {
	for name, scenario := range map[string]func(*testing.T, tokenstore.Store){
		"load returns the last write":        testReadWrite,
		"a change needs the current version": testConflicts,
		"versions are never reused":          testVersions,
		"a change needs its guards to hold":  testGuards,
		"a guard fences the previous owner":  testFencing,
		"concurrent updates are not lost":    testConcurrentUpdates,
		"one concurrent create wins":         testConcurrentCreates,
		"owners are isolated":                testIsolation,
		"records are counted and scanned":    testScan,
		"tenants are listed once":            testTenants,
		"values are copied":                  testCopies,
		"incomplete keys are rejected":       testInvalidKeys,
		"a cancelled call changes nothing":   testCancellation,
		"calls fail after close":             testClosed,
		"close during calls is safe":         testCloseInUse,
	} {
		t.Run(name, func(t *testing.T) {
			store := open(t)
			t.Cleanup(func() {
				testfail.Note(t, store.Close(), "Close:")
			})
			scenario(t, store)
		})
	}
}

func testContext(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	t.Cleanup(cancel)
	return ctx
}

func swap(t *testing.T, store tokenstore.Store, key tokenstore.Key, have uint64, value string) uint64 {
	t.Helper()
	version, err := store.Swap(testContext(t), key, have, []byte(value))
	if err != nil {
		t.Fatalf("%q cannot be written: %v", value, err)
	}
	return version
}

// checkRecord checks a record's version and value. Version 0 means that it must not exist.
func checkRecord(t *testing.T, store tokenstore.Store, key tokenstore.Key, version uint64, value string) {
	t.Helper()
	got, err := store.Load(testContext(t), key)
	if err != nil || got.Version != version || string(got.Value) != value {
		t.Errorf("%+v holds %q at %d (%v), want %q at %d", key, got.Value, got.Version, err, value, version)
	}
}

func checkConflict(t *testing.T, what string, key tokenstore.Key, have, actual uint64, err error) {
	t.Helper()
	want := tokenstore.Conflict{Key: key, Have: have, Actual: actual}
	if conflict, ok := errors.AsType[*tokenstore.Conflict](err); !ok || *conflict != want {
		t.Errorf("%s: got %v, want %v", what, err, &want)
	}
}

func testReadWrite(t *testing.T, store tokenstore.Store) {
	checkRecord(t, store, grant, 0, "")
	first := swap(t, store, grant, 0, "one")
	checkRecord(t, store, grant, first, "one")
	second := swap(t, store, grant, first, "")
	checkRecord(t, store, grant, second, "")
	large := string(bytes.Repeat([]byte{0, 0xff, '\n'}, 1<<16))
	third := swap(t, store, grant, second, large)
	checkRecord(t, store, grant, third, large)
	if first == 0 || second <= first || third <= second {
		t.Errorf("the versions are %d, %d and %d", first, second, third)
	}
	testfail.Note(t, store.Delete(testContext(t), grant, third), "Delete:")
	checkRecord(t, store, grant, 0, "")
	if keys, err := store.List(testContext(t), grant.Owner); err != nil || len(keys) != 0 {
		t.Errorf("List after Delete = %v, %v", keys, err)
	}
	testfail.Note(t, store.Delete(testContext(t), grant, third), "Delete of a missing record:")
}

func testConflicts(t *testing.T, store tokenstore.Store) {
	ctx := testContext(t)
	_, err := store.Swap(ctx, grant, 7, []byte("x"))
	checkConflict(t, "Swap", grant, 7, 0, err)
	first := swap(t, store, grant, 0, "one")
	for _, have := range []uint64{0, first + 1, 1 << 62, 1<<64 - 1} {
		_, err = store.Swap(ctx, grant, have, []byte("x"))
		checkConflict(t, "Swap", grant, have, first, err)
	}
	checkConflict(t, "Delete", grant, first+1, first, store.Delete(ctx, grant, first+1))
	checkRecord(t, store, grant, first, "one")
	second := swap(t, store, grant, first, "two")
	_, err = store.Swap(ctx, grant, first, []byte("x"))
	checkConflict(t, "Swap", grant, first, second, err)
	checkConflict(t, "Delete", grant, first, second, store.Delete(ctx, grant, first))
	checkRecord(t, store, grant, second, "two")
	testfail.Note(t, store.Delete(ctx, grant, 0), "Delete of any version:")
	checkRecord(t, store, grant, 0, "")
}

func testVersions(t *testing.T, store tokenstore.Store) {
	other := grant
	other.Name = "client/default"
	seen := map[uint64]bool{}
	for range 5 {
		for _, key := range []tokenstore.Key{grant, other} {
			version := swap(t, store, key, 0, "x")
			if seen[version] {
				t.Errorf("version %d is used again", version)
			}
			seen[version] = true
			testfail.On(t, store.Delete(testContext(t), key, version))
		}
	}
	// A writer that read a since-deleted record must not overwrite its successor.
	current := swap(t, store, grant, 0, "new")
	for stale := range seen {
		var conflict *tokenstore.Conflict
		if _, err := store.Swap(testContext(t), grant, stale, []byte("old")); !errors.As(err, &conflict) {
			t.Errorf("version %d of a deleted record overwrites: %v", stale, err)
		}
	}
	checkRecord(t, store, grant, current, "new")
}

// increment adds one to the number in a record, and retries on conflicts.
func increment(ctx context.Context, store tokenstore.Store) error {
	for {
		have, err := store.Load(ctx, grant)
		if err != nil {
			return err
		}
		count := 0
		if have.Version != 0 {
			if count, err = strconv.Atoi(string(have.Value)); err != nil {
				return err
			}
		}
		_, err = store.Swap(ctx, grant, have.Version, strconv.AppendInt(nil, int64(count+1), 10))
		if _, conflict := errors.AsType[*tokenstore.Conflict](err); !conflict {
			return err
		}
	}
}

func testConcurrentUpdates(t *testing.T, store tokenstore.Store) {
	const writers, each = 8, 12
	ctx := testContext(t)
	var working sync.WaitGroup
	for range writers {
		working.Go(func() {
			for range each {
				if err := increment(ctx, store); err != nil {
					t.Errorf("an increment failed: %v", err)
					return
				}
			}
		})
	}
	working.Wait()
	if got, err := store.Load(ctx, grant); err != nil || string(got.Value) != strconv.Itoa(writers*each) {
		t.Errorf("%d increments made %q (%v)", writers*each, got.Value, err)
	}
}

func testConcurrentCreates(t *testing.T, store tokenstore.Store) {
	ctx := testContext(t)
	var mu sync.Mutex
	var won []uint64
	var working sync.WaitGroup
	for range 8 {
		working.Go(func() {
			version, err := store.Swap(ctx, grant, 0, []byte("x"))
			switch conflict, ok := errors.AsType[*tokenstore.Conflict](err); {
			case err == nil:
				mu.Lock()
				won = append(won, version)
				mu.Unlock()
			case !ok || conflict.Actual == 0:
				t.Errorf("a loser got %v", err)
			}
		})
	}
	working.Wait()
	if len(won) != 1 {
		t.Errorf("%d won", len(won))
	} else {
		checkRecord(t, store, grant, won[0], "x")
	}
}

func testCopies(t *testing.T, store tokenstore.Store) {
	value := []byte("one")
	version, err := store.Swap(testContext(t), grant, 0, value)
	testfail.On(t, err)
	copy(value, "two")
	checkRecord(t, store, grant, version, "one")
	got, err := store.Load(testContext(t), grant)
	if err != nil || len(got.Value) != 3 {
		t.Fatalf("got %q (%v)", got.Value, err)
	}
	copy(got.Value, "two")
	checkRecord(t, store, grant, version, "one")
}

func testInvalidKeys(t *testing.T, store tokenstore.Store) {
	ctx := testContext(t)
	for _, key := range []tokenstore.Key{{}, {Name: "grant/x"}, {Owner: tokenstore.Owner{Principal: "ann", URL: "https://a.example/"}, Name: "n"}, {Owner: grant.Owner}} {
		_, loading := store.Load(ctx, key)
		_, swapping := store.Swap(ctx, key, 0, nil)
		for _, err := range []error{loading, swapping, store.Delete(ctx, key, 0)} {
			if !errors.Is(err, tokenstore.ErrKey) {
				t.Errorf("%+v got %v", key, err)
			}
		}
	}
	if _, err := store.List(ctx, tokenstore.Owner{Principal: "ann"}); !errors.Is(err, tokenstore.ErrKey) {
		t.Errorf("a list of all tenants got %v", err)
	}
}

// callAll calls every method except Close, and returns their errors.
func callAll(ctx context.Context, store tokenstore.Store, have uint64) []error {
	_, loading := store.Load(ctx, grant)
	_, swapping := store.Swap(ctx, grant, have, []byte("x"))
	deleting := store.Delete(ctx, grant, have)
	_, listing := store.List(ctx, grant.Owner)
	_, listingAll := store.List(ctx, tokenstore.Owner{Tenant: grant.Tenant})
	return []error{loading, swapping, deleting, listing, listingAll}
}

func testCancellation(t *testing.T, store tokenstore.Store) {
	version := swap(t, store, grant, 0, "one")
	ctx, cancel := context.WithCancel(testContext(t))
	cancel()
	for i, err := range callAll(ctx, store, version) {
		if !errors.Is(err, context.Canceled) {
			t.Errorf("cancelled call %d got %v", i, err)
		}
	}
	checkRecord(t, store, grant, version, "one")
}

func testClosed(t *testing.T, store tokenstore.Store) {
	version := swap(t, store, grant, 0, "one")
	for range 2 {
		testfail.Note(t, store.Close(), "closing fails:")
	}
	for i, err := range callAll(testContext(t), store, version) {
		if !errors.Is(err, tokenstore.ErrClosed) {
			t.Errorf("call %d of a closed store got %v", i, err)
		}
	}
}

func testCloseInUse(t *testing.T, store tokenstore.Store) {
	ctx := testContext(t)
	begun := make(chan struct{}, 64)
	var working sync.WaitGroup
	for i := range 4 {
		key := grant
		key.Name = "grant/" + strconv.Itoa(i)
		working.Go(func() {
			for have := uint64(0); ; {
				version, err := store.Swap(ctx, key, have, []byte("x"))
				if err != nil {
					if !errors.Is(err, tokenstore.ErrClosed) {
						t.Errorf("Swap during Close = %v, want ErrClosed", err)
					}
					return
				}
				have = version
				select {
				case begun <- struct{}{}:
				default:
				}
			}
		})
	}
	select {
	case <-begun:
	case <-ctx.Done():
		t.Error("nothing was written")
	}
	testfail.Note(t, store.Close(), "closing fails:")
	working.Wait()
	if _, err := store.List(ctx, tokenstore.Owner{Tenant: grant.Tenant}); !errors.Is(err, tokenstore.ErrClosed) {
		t.Errorf("List after Close = %v, want ErrClosed", err)
	}
}
