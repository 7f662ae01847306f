package servers_test

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/tokenstore"
	"github.com/psych-systems/psych-go/tokenstore/sqlite"
)

// unwrappingTokens is like the wrappers of packages telemetry and faults.
type unwrappingTokens struct{ tokenstore.Store }

func (u unwrappingTokens) Unwrap() tokenstore.Store { return u.Store }

func TestBareTokenStore_IsRejectedAndSealKeepsItsLogins(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "tokens.db")
	bare, err := sqlite.Open(t.Context(), path)
	check(t, err)
	t.Cleanup(func() { _ = bare.Close() })
	for _, store := range []tokenstore.Store{bare, unwrappingTokens{bare}} {
		_, err := psych.New(psych.Options{MCP: &psych.MCP{TokenStore: store}})
		checkFailure(t, "a bare store", err, failure.KindInvalidArguments, "tokenstore.Seal(store, key)")
	}

	// A custom store may do its own encryption, so it is accepted. This one writes plain rows, as older releases did.
	issuer, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
	version := harness.OAuthAgent(t, server, harness.UserGrant)
	plain := struct{ *sqlite.Store }{bare}
	before := harness.Start(t, psych.Options{MCP: &psych.MCP{TokenStore: plain, Redirect: &harness.Consent{}}, Model: harness.ByInput()})
	call, _ := callOnce(t, before, harness.Acme, version, "crm__whoami")
	check(t, before.Close(t.Context()))
	isOnDisk := func() bool {
		database, _ := os.ReadFile(path)
		log, _ := os.ReadFile(path + "-wal")
		return bytes.Contains(append(database, log...), []byte(harness.FromHex(call.Result)))
	}
	if !isOnDisk() {
		t.Fatal("the plain token is not in the files")
	}

	// Without a Redirect, this runtime cannot ask the user to log in again.
	after := harness.Start(t, psych.Options{MCP: &psych.MCP{TokenStore: harness.Sealed(t, bare)}, Model: harness.ByInput()})
	harness.Eventually(t, "the plain token has left the files", func() bool { return !isOnDisk() })
	checkCall(t, "with the old token", after, version, "crm__find")
	issuer.RevokeTokens()
	checkCall(t, "after a refresh", after, version, "crm__find")
}
