package tenants_test

import (
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/secret"
)

// gatewaySession opens a session if id is empty, and otherwise fails unless the session exists.
func gatewaySession(t *testing.T, url, id string) string {
	t.Helper()
	body := `{"jsonrpc":"2.0","id":1,"method":"ping"}`
	if id == "" {
		body = `{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-11-25"}}`
	}
	request := httptest.NewRequestWithContext(t.Context(), http.MethodPost, url+"/mcp/agent", strings.NewReader(body))
	request.RequestURI, request.Header = "", http.Header{
		"Authorization": {"Bearer file"}, "Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"}, "Mcp-Session-Id": {id},
	}
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	check(t, err)
	defer response.Body.Close()
	issued := response.Header.Get("Mcp-Session-Id")
	if response.StatusCode != http.StatusOK || id+issued == "" {
		t.Fatalf("session %q: status %d", id, response.StatusCode)
	}
	return issued
}

func unsealedKey(t *testing.T, store journal.Store) []byte {
	key, err := store.(journal.NoteStore).Note(t.Context(), psych.Scope{}, "gateway/key")
	check(t, err)
	return key
}

// keyedGateway returns the URL of a new process with the named token keys.
func keyedGateway(t *testing.T, store journal.Store, names ...string) string {
	options := psych.Options{Store: store}
	for _, name := range names {
		options.SecretKeys = append(options.SecretKeys, secret.NewText(name+" key of sixteen bytes"))
	}
	return newFrontend(t, options, access.Known{"file": {Scope: lifecycleAnn}}).url
}

func TestSessionKey_IsSealedOnceThereIsATokenKey(t *testing.T) {
	t.Parallel()
	for name, open := range map[string]func(testing.TB) journal.Store{"SQLite": harness.NewStore, "PostgreSQL": func(t testing.TB) journal.Store {
		store, err := postgres.Open(t.Context(), postgrestest.Start(t).Database())
		check(t, err)
		t.Cleanup(func() { _ = store.Close() })
		return store
	}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			store := open(t)
			id := gatewaySession(t, keyedGateway(t, store), "")
			if unsealedKey(t, store) == nil {
				t.Fatal("a process without a token key stored no unsealed key")
			}

			gatewaySession(t, keyedGateway(t, store, "first"), id)
			harness.Eventually(t, "the unsealed key is deleted", func() bool { return unsealedKey(t, store) == nil })
			for _, keys := range [][]string{{"first"}, {"second", "first"}, {"second"}} {
				gatewaySession(t, keyedGateway(t, store, keys...), id)
			}
			// If the token key is lost, the existing sessions are lost too, but the gateway can still open new
			// ones.
			lost := keyedGateway(t, store, "third")
			gatewaySession(t, lost, gatewaySession(t, lost, ""))
			if key := unsealedKey(t, store); key != nil {
				t.Error("a new key was stored unsealed")
			}
		})
	}
}

func TestSessionKey_UpgradeSealsItAndKeepsSessions(t *testing.T) {
	t.Parallel()
	released, s := testenv.ReleasedBinary(t, "193c643"), newSite(t)
	s.configure(journalFile, tokenFile, "")
	old := &lifecycleNode{site: s, host: newHost()}
	old.process = s.command("HOST=" + old.host + " exec " + released + " serve --config runtime.yaml")
	check(t, old.process.Start())
	t.Cleanup(old.kill)
	old.ready().want(201, "root", "PUT /v1/specs/agent", `{"name":"agent","model":{"model":"m"}}`)
	url := func(n *lifecycleNode) string { return "http://" + n.host + ":8080" }
	id := gatewaySession(t, url(old), "")

	key := strings.TrimSpace(s.shell(testenv.Program(t, "sqlite3") + ` psych.db "SELECT value FROM notes WHERE name = 'gateway/key'"`))
	old.kill()
	gatewaySession(t, url(s.serve(newHost(), "").ready()), id)
	harness.Eventually(t, "the key leaves the files", func() bool { return !inFiles(t, filepath.Join(s.dir, "psych.db"), key) })
	restarted := s.serve(newHost(), "").ready()
	gatewaySession(t, url(restarted), id)
}
