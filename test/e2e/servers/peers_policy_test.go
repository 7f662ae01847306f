package servers_test

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

var secrets = harness.Secrets{"acme": {"token": "secret-of-acme", "client": "client-secret"}, "globex": {"token": "secret-of-globex"}}

func TestCredentials_NeverCrossTenants(t *testing.T) {
	t.Parallel()
	a := newAgent(t, a2a.TransportProtocolJSONRPC, func(_ http.ResponseWriter, r *http.Request) bool {
		tenant := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer secret-of-")
		if task := gjson.Get(bodyOf(r), "params.message.parts.0.text"); secrets[tenant] == nil || task.Exists() && task.Str != "slow "+tenant {
			t.Errorf("the task %q has the credential of %q", task.Str, tenant)
		}
		return false
	})
	a.release()
	a.Credential = "token"
	o := peerOptions(harness.NewStore(t))
	o.MCP.Secrets = secrets
	runtime, version := harness.Start(t, o), withPeers(t, a.Peer)
	var runs []*psych.Run
	for _, tenant := range slices.Repeat([]string{"acme", "globex"}, 4) {
		run, err := runtime.Start(t.Context(), messages.Scope{Tenant: tenant}, version, "slow "+tenant)
		check(t, err)
		runs = append(runs, run)
	}
	for _, run := range runs {
		expect(t, run, journal.OutcomeOK, "the report")
	}
	if connections, err := runtime.Connections(t.Context(), ""); err != nil || len(connections) != 2 {
		t.Errorf("got %+v, %v", connections, err)
	}
}

func TestCredential_IsRedacted(t *testing.T) {
	t.Parallel()
	const parts = `"parts":[{"text":"use secret-of-acme"},{"data":{"key":"secret-of-acme"}}]`
	o := peerOptions(harness.NewStore(t))
	o.MCP.Secrets = secrets
	runtime := harness.Start(t, o)
	for _, response := range []string{
		`"result":{"message":{` + parts + `}}`,
		`"error":{"code":-32602,"message":"use secret-of-acme"}`,
		`"result":{"task":{"id":"t","status":{"state":"TASK_STATE_COMPLETED"},"artifacts":[{"parts":[{"text":"use secret-"},{"text":"of-acme"}]}]}}`,
		`"result":{"task":{"id":"t","status":{"state":"TASK_STATE_WORKING","message":{` + parts + `}}}}`,
	} {
		peer := scriptedPeer(t, func(request gjson.Result) string {
			if request.Get("method").Str == "SendMessage" {
				return response
			}
			return `"result":{"id":"t","status":{"state":"TASK_STATE_INPUT_REQUIRED","message":{` + parts + `}}}`
		})
		peer.Credential = "token"
		records, err := json.Marshal(slices.Collect(peerStart(t, runtime, peer, "go").Records()))
		if check(t, err); strings.Contains(string(records), "of-acme") || !strings.Contains(string(records), "use [") {
			t.Errorf("%s: the journal is %s", response, records)
		}
	}
}

func TestTenantPolicy_AppliesToPeersAtAnyDepth(t *testing.T) {
	t.Parallel()
	a := newAgent(t, a2a.TransportProtocolJSONRPC)
	a.Credential = "token"
	direct := withPeers(t, a.Peer)
	nested := harness.Agent(t, func(s *spec.Spec) {
		s.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: new(direct.Spec())}}
	})
	run := func(tenant psych.Tenant, version spec.Version) journal.RunFinished {
		o := peerOptions(harness.NewStore(t))
		o.MCP.Secrets, o.Tenants = secrets, map[string]psych.Tenant{"acme": tenant}
		started, err := harness.Start(t, o).Start(t.Context(), harness.Acme, version, "echo reached")
		check(t, err)
		return harness.Follow(t, started).End
	}
	for _, version := range []spec.Version{direct, nested} {
		for name, tenant := range map[string]psych.Tenant{
			"allow":       {Allow: map[string][]string{"other": {"*"}}},
			"servers":     {Servers: map[string]string{"research": a.origin + "/other"}},
			"credentials": {Credentials: map[string][]string{"token": {a.origin + "/other"}}},
			"deny_hosts":  {DenyHosts: []string{"127.0.0.1"}},
		} {
			if run(tenant, version); len(a.seen("request")) > 0 {
				t.Fatalf("%s did not apply", name)
			}
		}
	}
	permits := psych.Tenant{
		Allow: map[string][]string{"research": {"ask"}}, Servers: map[string]string{"research": a.URL}, Credentials: map[string][]string{"token": {a.URL}},
	}
	if end := run(permits, nested); end.Text != "echo reached" {
		t.Errorf("got %+v", end)
	}
	a.expectMessages(t, "echo reached")
}

func TestGate_HoldsCallForApproval(t *testing.T) {
	t.Parallel()
	a, o := newAgent(t, a2a.TransportProtocolJSONRPC), peerOptions(harness.NewStore(t))
	o.Approvals = approval.Rules{Selectors: []string{"@write"}}
	runtime := harness.Start(t, o)
	run := peerStart(t, runtime, a.Peer, "ask")
	wait := peerFirst[journal.Suspended](t, run)
	a.expectMessages(t)
	check(t, runtime.Runs().Approve(t.Context(), run.ID(), wait.CallID, "ann"))
	expect(t, peerAnswer(t, runtime, peerResume(t, runtime, run.ID()), "Which year?", `{"answer":"1969"}`), journal.OutcomeOK, "1969")
}

func TestOAuth_ObtainsTokenWhenPeerDemandsOne(t *testing.T) {
	t.Parallel()
	authority := mcptest.NewAuthorizationServer(t, mcptest.Authority{Clients: []mcptest.Client{{ID: "psych", Secret: "client-secret"}}})
	a := newAgent(t, a2a.TransportProtocolJSONRPC, func(w http.ResponseWriter, r *http.Request) bool {
		_, valid := authority.Owner(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "))
		if r.Method == http.MethodPost && !valid {
			w.WriteHeader(http.StatusUnauthorized)
			return true
		}
		return false
	})
	a.OAuth = &spec.OAuth{PreregisteredClientID: "psych", ClientSecretCredential: "client", Issuer: authority.Issuer()}
	a.release()
	o := peerOptions(nil)
	o.MCP.Secrets, o.MCP.AuthorizationOverrides = secrets, map[string]psych.AuthorizationOverride{a.URL: {Issuer: authority.Issuer()}}
	expect(t, peerStart(t, harness.Start(t, o), a.Peer, "slow"), journal.OutcomeOK, "the report")
	a.expectMessages(t, "slow")
}
