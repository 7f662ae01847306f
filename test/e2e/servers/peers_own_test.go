package servers_test

import (
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// remoteRuntime serves an agent that asks a question and then makes a call that needs approval.
func remoteRuntime(t *testing.T, caller access.Caller) (spec.Peer, *harness.Ledger) {
	ledger := harness.NewLedger(t)
	remote := harness.Start(t, psych.Options{Store: harness.NewStore(t), MCP: &psych.MCP{}, Lease: time.Hour, Model: psych.UseModel(harness.Play(
		harness.Ask(harness.Call("1", spec.AskUser, `{"question":"Which order?"}`)), harness.Ask(harness.Call("2", "crm__write", "{}")), harness.Say("refunded"),
	))})
	published := map[string]spec.Version{"agent": harness.Agent(t, func(s *spec.Spec) { s.AskUser = true }, harness.ServerSpec(ledger.Server))}
	server := httptest.NewServer(httpapi.New(httpapi.Options{
		Runtime: remote, Access: access.Known{secrets["acme"]["token"]: caller}, Specs: func() map[string]spec.Version { return published },
	}))
	t.Cleanup(server.Close)
	var serving sync.WaitGroup
	serving.Go(func() { _ = remote.Serve(t.Context()) })
	t.Cleanup(serving.Wait)
	return spec.Peer{Name: "support", URL: server.URL + "/a2a/agent", Credential: "token"}, ledger
}

func TestOwnA2AServer_RelaysQuestionAndApproval(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		roles   []access.Role
		outcome journal.Outcome
		result  string
		writes  int32
	}{
		"approver": {[]access.Role{access.Approver}, journal.OutcomeOK, "refunded", 1},
		"no role":  {nil, journal.OutcomeError, "the answer was rejected", 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			peer, ledger := remoteRuntime(t, access.Caller{Scope: harness.Acme, Roles: c.roles})
			o := peerOptions(harness.NewStore(t))
			o.MCP.Secrets = secrets
			runtime := harness.Start(t, o)
			run := peerAnswer(t, runtime, peerStart(t, runtime, peer, "refund"), "Which order?", `{"answer":"1042"}`)
			run = peerAnswer(t, runtime, run, "crm__write", `{"answer":"approve"}`)
			if expect(t, run, c.outcome, c.result); ledger.Writes.Load() != c.writes {
				t.Errorf("%d writes", ledger.Writes.Load())
			}
		})
	}
}
