package a2aserver

import (
	"testing"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"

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
func TestIsolation_ListHasOnlyTheCallersTasks(t *testing.T) {
	version, err := spec.New(spec.Spec{Name: "support", Model: spec.Model{Model: "m"}})
	testfail.On(t, err)
	store := memory.New(0)
	started := journal.RunStarted{Scope: messages.Scope{Tenant: "acme", Principal: "ann"}, Spec: "support", Definition: version.Canonical()}
	testfail.On(t, store.Append(t.Context(), "run_1", 0, runstore.Numbered("run_1", 0, time.Now(), started)))
	features := storeext.Resolve(store)
	engine := &engine.Engine{Store: store, Features: features, Conversations: &conversation.Service{Store: store, Features: features}}
	for scope, want := range map[messages.Scope]bool{
		{Tenant: "acme", Principal: "ann"}:   true,
		{Tenant: "acme", Principal: "bob"}:   false,
		{Tenant: "acme"}:                     false,
		{Tenant: "globex", Principal: "ann"}: false,
	} {
		agent := agentrun.Service{Engine: engine, Caller: access.Caller{Scope: scope}}.Agent(version)
		h := &Handler{Agent: agent}
		runs, _, err := h.window(t.Context(), &a2a.ListTasksRequest{}, "")
		if err != nil || (len(runs) > 0) != want {
			t.Errorf("%s lists %d tasks: %v", scope, len(runs), err)
		}
	}
}
