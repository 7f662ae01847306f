package servers_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

func TestDPoP_KeySurvivesRefreshAndRestartAndIsNotShared(t *testing.T) {
	t.Parallel()
	for _, grant := range []string{spec.GrantClientCredentials, spec.GrantAuthorizationCode} {
		as, server := harness.Protected(t, mcptest.Authority{DPoP: true, DPoPNonce: "first"}, mcptest.Protection{})
		options := psych.Options{MCP: &psych.MCP{Redirect: &harness.Consent{}, TokenStore: memory.New()}, Model: harness.ByInput()}
		version := harness.OAuthAgent(t, server, &spec.OAuth{Grant: grant, DPoP: true})
		runtime := harness.Start(t, options)
		keyOf := func(scope messages.Scope) string {
			t.Helper()
			if got, end := callOnce(t, runtime, scope, version, "crm__find"); got.Outcome != journal.OutcomeOK {
				t.Fatalf("%s: call: %+v, Run: %+v", grant, got, end.Error)
			}
			sent := server.Requests("tools/call")
			return sent[len(sent)-1].DPoPKey()
		}
		key := keyOf(harness.Acme)
		as.Change(func(a *mcptest.Authority) { a.DPoPNonce = "second" })
		if keyOf(harness.Acme) != key || len(server.Tokens()) != 1 {
			t.Errorf("%s: a new nonce replaced the key or the token", grant)
		}
		if err := runtime.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		runtime = harness.Start(t, options)
		as.RevokeTokens()
		if keyOf(harness.Acme) != key || as.Reused() != 0 {
			t.Errorf("%s: a refresh after a restart replaced the key or reused a token", grant)
		}
		if keyOf(messages.Scope{Tenant: "acme", Principal: "bob"}) == key {
			t.Errorf("%s: two principals share a key", grant)
		}
	}
}

func TestDPoP_RedirectGetsNewProof(t *testing.T) {
	t.Parallel()
	_, server := harness.Protected(t, mcptest.Authority{DPoP: true}, mcptest.Protection{})
	server.On("tools/call", mcptest.Redirect(http.StatusTemporaryRedirect, server.URL()).Once())
	runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}, Model: harness.ByInput()})
	checkCall(t, "redirected", runtime, harness.OAuthAgent(t, server, &spec.OAuth{DPoP: true}), "crm__find")
	if sent := server.Requests("tools/call"); len(sent) != 2 || sent[0].Header.Get("Dpop") == sent[1].Header.Get("Dpop") {
		t.Errorf("got %d requests, want 2 with different proofs", len(sent))
	}
}

func TestDPoP_RejectsUnboundToken(t *testing.T) {
	t.Parallel()
	_, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
	_, err := harness.Probe(t, harness.Start(t, psych.Options{MCP: &psych.MCP{}}), server, &spec.OAuth{DPoP: true})
	if !strings.Contains(fmt.Sprint(err), "not DPoP-bound") || len(server.Tokens()) != 0 {
		t.Errorf("got %v after sending %d tokens", err, len(server.Tokens()))
	}
}

// An older node drops the grant fields that it does not know. The grant must then no longer match the target's
// key, so that the message is rejected.
func TestTarget_KeyMismatchesIfGrantFieldsAreDropped(t *testing.T) {
	t.Parallel()
	for _, grant := range []*messages.Grant{
		{Dpop: true}, {AssertionCredential: "x"}, {IdpIssuer: "x"}, {IdpClientId: "x"}, {IdpClientSecretCredential: "x"}, {IdTokenCredential: "x"},
	} {
		target := &messages.Target{Key: &messages.Key{CredentialIdentity: grant.Identity()}, Grant: &messages.Grant{}}
		if target.Fits() {
			t.Errorf("%v is not part of the identity", grant)
		}
	}
}
