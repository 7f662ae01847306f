package chat

import (
	"errors"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/engine"
	"github.com/psych-systems/psych-go/internal/engine/conversation"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// In a search, an empty principal matches every user. The HTTP API rejects such a caller, so the test bypasses it.
func TestIsolation_ThreadsAndRetriesFindOnlyTheCallersRuns(t *testing.T) {
	version, err := spec.New(spec.Spec{Name: "support", Model: spec.Model{Model: "m"}})
	testfail.On(t, err)
	store := memory.New(0)
	started := journal.RunStarted{Scope: messages.Scope{Tenant: "acme", Principal: "ann"}, Spec: "support", Definition: version.Canonical()}
	testfail.On(t, store.Append(t.Context(), "run_1", 0, runstore.Numbered("run_1", 0, time.Now(), started)))
	runs, err := store.Search(t.Context(), journal.Filter{})
	testfail.On(t, err)
	features := storeext.Resolve(store)
	engine := &engine.Engine{Store: store, Features: features, Clock: time.Now, Conversations: &conversation.Service{Store: store, Features: features}}
	for scope, want := range map[messages.Scope]bool{
		{Tenant: "acme", Principal: "ann"}:   true,
		{Tenant: "acme", Principal: "bob"}:   false,
		{Tenant: "acme"}:                     false,
		{Tenant: "globex", Principal: "ann"}: false,
	} {
		agent := agentrun.Service{Engine: engine, Caller: access.Caller{Scope: scope}}.Agent(version)
		a := &alignment{Service: Service{Agent: agent}, Request: &Request{IsRetry: true}}
		run, err := a.find(t.Context(), "run_1")
		if err != nil || (run != nil) != want {
			t.Errorf("%s finds %v: %v", scope, run, err)
		}
		err = a.checkAttempt(t.Context(), runs[0])
		if _, blocked := errors.AsType[*UnsafeRetry](err); blocked != want {
			t.Errorf("a retry by %s during ann's Run: %v", scope, err)
		}
	}
}
