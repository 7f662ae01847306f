package servers_test

import (
	"context"
	"sync"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
)

// vault resolves each name to "TENANT:NAME" unless set has given it another value.
type vault struct{ values sync.Map }

func (v *vault) set(tenant, name, value string) { v.values.Store(tenant+":"+name, value) }

func (v *vault) Resolve(_ context.Context, scope messages.Scope, name string) (secret.Credential, error) {
	value, _ := v.values.LoadOrStore(scope.Tenant+":"+name, scope.Tenant+":"+name)
	return harness.Identities.Of(value.(string)), nil
}

func networkStart(t *testing.T, secrets secret.Resolver) *psych.Runtime {
	t.Helper()
	return harness.Start(t, psych.Options{Model: harness.ByInput(), RootCAs: mcptest.RootCAs(), MCP: &psych.MCP{Secrets: secrets, Redirect: &harness.Consent{}}})
}

func newServer(t *testing.T, options ...mcptest.Option) *mcptest.Server {
	t.Helper()
	return mcptest.NewServer(t, append([]mcptest.Option{mcptest.Tools(harness.WhoAmI())}, options...)...)
}

// call runs whoami for a tenant and returns its result.
func call(t *testing.T, runtime *psych.Runtime, tenant string, server spec.Server) string {
	t.Helper()
	run, err := runtime.Start(t.Context(), messages.Scope{Tenant: tenant, Principal: "ann"}, harness.Agent(t, nil, server), server.Name+"__whoami")
	if err != nil {
		t.Fatal(err)
	}
	got := harness.Follow(t, run)
	for _, finished := range got.Finished {
		if finished.Error != nil {
			t.Fatalf("call failed: %+v", finished.Error)
		}
		return harness.FromHex(finished.Result)
	}
	t.Fatalf("no call was made: %+v", got.End.Error)
	return ""
}

func probe(t *testing.T, runtime *psych.Runtime, server spec.Server) error {
	t.Helper()
	_, err := runtime.Probe(t.Context(), harness.Acme, psych.ProbeTarget{
		URL: server.URL, Transport: server.Transport, Credential: server.Credential, OAuth: server.OAuth, Settings: &server,
	})
	return err
}

func lastCall(server *mcptest.Server) mcptest.Request {
	calls := server.Requests("tools/call")
	return calls[len(calls)-1]
}

func withHeaders(server *mcptest.Server) spec.Server {
	made := harness.ServerSpec(server)
	made.Headers = map[string]spec.HeaderValue{"x-app-key": {Credential: "app"}, "user-agent": {Value: "support/1"}}
	return made
}
