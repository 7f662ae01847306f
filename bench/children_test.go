package bench_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

var _ = registerGroup("children", measureChildren)

const childCount = 50

// delegatingModel gives childCount tasks to the agent "worker" in one turn, and then responds with their results.
type delegatingModel struct{}

// Generate implements [model.Port].
func (delegatingModel) Generate(_ context.Context, request model.Request, _ func(string)) (response model.Response, _ error) {
	for _, message := range request.Messages {
		if message.Role == model.RoleTool {
			response.Text += message.Text
		}
	}
	for i := 0; i < childCount && len(request.Messages) == 1; i++ {
		response.ToolCalls = append(response.ToolCalls, model.ToolCall{ID: fmt.Sprint(i), Name: "worker", Arguments: fmt.Sprintf(`{"task":"go %d"}`, i)})
	}
	return response, nil
}

func measureChildren(t testing.TB, e effort) []row {
	ctx, origin, self := t.Context(), newPeer(t, kindStub).origin, &process{pid: os.Getpid()}
	store, err := sqlite.Open(ctx, filepath.Join(t.TempDir(), "psych.db"))
	must(t, err)
	defer store.Close()
	agents, err := psych.New(psych.Options{
		Model: psych.OpenAI(modelAt(origin, 2, 1), nil), Models: map[string]psych.Model{"lead": psych.UseModel(delegatingModel{})},
		Store: store, MCP: &psych.MCP{}, Egress: loopback, Approvals: approval.Rules{Selectors: []string{}}, MaxRunsPerTenant: 2 * childCount,
	})
	must(t, err)
	defer agents.Close(context.WithoutCancel(ctx))
	worker := spec.Spec{Name: "worker", Model: spec.Model{Model: "none"}, MCPServers: []spec.Server{{Name: "s", URL: origin + "/small"}}}
	alone, err := spec.New(worker)
	must(t, err)
	parent, err := spec.New(spec.Spec{
		Name: "lead", Model: spec.Model{Model: "none", Endpoint: "lead"}, Agents: []spec.Agent{{Name: "worker", Description: "Works.", Spec: &worker}},
	})
	must(t, err)
	side := func(version spec.Version, runs int) func() float64 {
		runOne := func() error {
			run, err := agents.Start(ctx, messages.Scope{Tenant: "acme"}, version, "go")
			if err != nil {
				return err
			}
			if result, err := run.Wait(ctx); err != nil || len(result.Refused) > 0 || result.Text != strings.Repeat("done", childCount/runs) {
				return fmt.Errorf("a Run returned %+v: %w", result, err)
			}
			return nil
		}
		return func() float64 {
			before, batches := self.cpu(t), sized(1, 4)
			for range batches {
				var group errgroup.Group
				for range runs {
					group.Go(runOne)
				}
				must(t, group.Wait())
			}
			return (self.cpu(t) - before).Seconds() * 1000 / float64(batches)
		}
	}
	tree, separate := side(parent, 1), side(alone, childCount)
	tree()
	separate()
	e.rounds = sized(1, 61)
	ours, theirs := e.alternate(tree, separate)
	return []row{atMost("CPU of a parent with 50 children, against 50 separate Runs", ours/theirs, 1.3, times).with("%.0f ms against %.0f ms", ours, theirs)}
}
