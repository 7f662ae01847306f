package tenants_test

import (
	"bytes"
	"context"
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore"
	tokenmemory "github.com/psych-systems/psych-go/tokenstore/memory"
	tokensqlite "github.com/psych-systems/psych-go/tokenstore/sqlite"
)

// Erasure removes grants with Disconnect, which has no grace period that could hide a late write.
func TestDisconnect_WorkInFlightStoresNothing(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ grant, endpoint string }{
		"registration":  {spec.GrantClientCredentials, mcptest.RegisterEndpoint},
		"token request": {spec.GrantClientCredentials, mcptest.TokenEndpoint},
		"consent":       {spec.GrantAuthorizationCode, mcptest.TokenEndpoint},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			authority, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
			arrived, release, tokens := make(chan struct{}), make(chan struct{}), tokenmemory.New()
			authority.On(test.endpoint, mcptest.Do("wait", func(*mcptest.Exchange) {
				close(arrived)
				<-release
			}).Then(mcptest.Ordinary()).Once())
			rt := harness.Start(t, psych.Options{MCP: &psych.MCP{TokenStore: tokens, Redirect: &harness.Consent{}}})
			var probing sync.WaitGroup
			probing.Go(func() {
				_, _ = rt.Probe(t.Context(), lifecycleAnn, psych.ProbeTarget{URL: server.URL(), OAuth: &spec.OAuth{Grant: test.grant}})
			})
			<-arrived
			_, err := rt.Disconnect(t.Context(), lifecycleAnn, "")
			check(t, err)
			before, err := tokens.List(t.Context(), tokenstore.Owner{Tenant: "acme"})
			check(t, err)
			close(release)
			probing.Wait()
			check(t, rt.Close(t.Context())) // waits for the exchange
			if after, _ := tokens.List(t.Context(), tokenstore.Owner{Tenant: "acme"}); len(after) > 0 && !slices.Equal(after, before) {
				t.Errorf("the records changed from %v to %v", before, after)
			}
		})
	}
}

// inFiles reports whether a SQLite database or its write-ahead log contains text. The test must
// not have a transaction open, because closing a file releases the process's locks on it.
func inFiles(t *testing.T, path, text string) bool {
	for _, name := range []string{path, path + "-wal"} {
		data, err := os.ReadFile(name)
		if !os.IsNotExist(err) {
			check(t, err)
		}
		if bytes.Contains(data, []byte(text)) {
			return true
		}
	}
	return false
}

// holdLog keeps a database's write-ahead log in use, as a backup does, until release is called.
func holdLog(t *testing.T, path string) (release func()) {
	db, err := sql.Open("sqlite", path)
	check(t, err)
	t.Cleanup(func() { _ = db.Close() })
	tx, err := db.BeginTx(t.Context(), nil)
	check(t, err)
	check(t, tx.QueryRowContext(t.Context(), `SELECT count(*) FROM sqlite_schema`).Scan(new(int)))
	return func() { check(t, tx.Rollback()) }
}

func TestDisconnect_LeavesNoGrantInSQLiteFiles(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "tokens.db")
	tokens, err := tokensqlite.Open(t.Context(), path)
	check(t, err)
	t.Cleanup(func() { _ = tokens.Close() })
	const users = 60 // enough to split and merge pages
	for round := range 3 {
		for i := range users {
			key := tokenstore.Key{Owner: tokenstore.Owner{Tenant: "acme", Principal: fmt.Sprint(i * 7 % users), URL: "https://example.com/"}, Name: "grant/x"}
			old, err := tokens.Load(t.Context(), key)
			check(t, err)
			_, err = tokens.Swap(t.Context(), key, old.Version, bytes.Repeat([]byte("<"+key.Principal+">"), 20+(i*37+round*91)%400))
			check(t, err)
		}
	}
	// The test searches the files for the values, so they must stay plain. A runtime accepts that from a custom store.
	rt := harness.Start(t, psych.Options{MCP: &psych.MCP{TokenStore: struct{ *tokensqlite.Store }{tokens}}})
	disconnect := func(user string) {
		_, err := rt.Disconnect(t.Context(), psych.Scope{Tenant: "acme", Principal: user}, "")
		check(t, err)
	}
	disconnect("0")
	if log, _ := os.ReadFile(path + "-wal"); bytes.Contains(log, []byte("<0>")) {
		t.Error("the grant remains in the log")
	}
	for i := 1; i < users; i += 3 {
		disconnect(fmt.Sprint(i))
	}
	release := holdLog(t, path)
	disconnect("2")
	release()
	harness.Eventually(t, "only the disconnected grants are gone", func() bool {
		for i := range users {
			if inFiles(t, path, fmt.Sprint("<", i, ">")) == (i < 3 || i%3 == 1) {
				return false
			}
		}
		return true
	})
}

func TestErase_WaitsUntilJournalFilesAreClean(t *testing.T) {
	testenv.Heavy(t, "writes hundreds of Runs and waits out a long read")
	t.Parallel()
	path := filepath.Join(t.TempDir(), "psych.db")
	store, err := sqlite.Open(t.Context(), path)
	check(t, err)
	t.Cleanup(func() { _ = store.Close() })
	for i := range 400 {
		scope := psych.Scope{Tenant: "acme", Principal: fmt.Sprint(i * 7 % 20)}
		seed(t, store, fmt.Sprint("run", i), time.Now(), journal.RunStarted{Scope: scope, Input: strings.Repeat("["+scope.Principal+"-private] ", 1+i*37%60)}, finished)
	}
	for i := range 16 { // these deletions move rows, which leaves stale copies of them
		_, err := store.DeleteRuns(t.Context(), journal.Deletion{Tenant: "acme", Principal: fmt.Sprint(i), Limit: 32})
		check(t, err)
	}
	erased := psych.Scope{Tenant: "acme", Principal: "16"}
	client, release := harness.Start(t, psych.Options{Store: store}).Admin(), holdLog(t, path)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := client.Erase(ctx, erased); failure.KindOf(err) != failure.KindBusy {
		t.Errorf("erasing during a long read: %v", err)
	}
	release()
	check(t, client.FinishErasure(ctx, erased))
	if inFiles(t, path, "[16-private") || !inFiles(t, path, "[17-private") {
		t.Error("the files contain erased data, or lack another principal's")
	}
}

func TestServe_TruncatesWALAfterBlockedDeletion(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "psych.db")
	store, err := sqlite.Open(t.Context(), path)
	check(t, err)
	t.Cleanup(func() { _ = store.Close() })
	rt := harness.Start(t, psych.Options{Store: store, Model: harness.ByInput()})
	seed(t, store, "run", time.Now(), journal.RunStarted{Scope: lifecycleAnn, Input: "[private]"}, finished)
	release := holdLog(t, path)
	check(t, rt.Admin().DeleteRun(t.Context(), "run"))
	release()
	inLog := func() bool {
		log, err := os.ReadFile(path + "-wal")
		check(t, err)
		return bytes.Contains(log, []byte("[private]"))
	}
	if !inLog() {
		t.Fatal("the read did not keep the log")
	}
	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	serving.Go(func() { _ = rt.Serve(t.Context()) })
	harness.Eventually(t, "the log is emptied", func() bool { return !inLog() })
}
