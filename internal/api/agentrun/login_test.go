package agentrun

import (
	"fmt"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

func TestFinishLogin_WakesEveryPageOfRunningRuns(t *testing.T) {
	const url = "https://wiki.example/mcp"
	version, err := spec.New(spec.Spec{Name: "support", Model: spec.Model{Model: "m"}, MCPServers: []spec.Server{{Name: "wiki", URL: url}}})
	testfail.On(t, err)
	engine := engineWith(t)
	started := journal.RunStarted{Scope: ann, Version: version.Hash(), Definition: version.Canonical(), Owner: "node"}
	var ids []string
	for i := range journal.DefaultLimit + 1 {
		id := fmt.Sprint("run_", i)
		ids = append(ids, id)
		testfail.On(t, engine.Store.Append(t.Context(), id, 0, runstore.Numbered(id, 0, time.Now(), started)))
	}

	service := Service{Engine: engine, Caller: access.Caller{Scope: ann}}
	_, err = service.FinishLogin(t.Context(), Login{ServerURL: url})
	testfail.On(t, err)
	for _, id := range ids {
		if added, err := engine.Store.Read(t.Context(), id, 1); len(added) != 1 {
			t.Fatalf("%s got %d wake-ups, want 1: %v", id, len(added), err)
		}
	}
}
