//testenv:race

package runs_test

import (
	"context"
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/actors/supervision"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/faults"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/testutil/actormessages"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
)

// The example in docs/guides/actors.md must be that of examples/faults, and the reference's plan must parse.
func TestFaultsDoc_ExamplesAreCurrent(t *testing.T) {
	t.Parallel()
	page, source := harness.ReadSection(t, "docs/guides/actors.md", "Inject faults"), harness.ReadFile(t, "examples/faults/supervisors_test.go")
	for _, block := range harness.Fenced(page, "go") {
		if !strings.Contains(source, block) {
			t.Errorf("no test contains\n%s", block)
		}
	}
	plans := harness.Fenced(harness.ReadSection(t, "docs/reference/go.md", "Faults"), "text")
	for _, text := range plans {
		if plan := faults.New(t, faults.Replay(text)); plan.String() != strings.TrimSpace(text) {
			t.Errorf("the plan\n%s\nis read as\n%s", text, plan)
		}
	}
	if len(plans) != 1 || len(harness.Fenced(page, "go")) != 1 {
		t.Errorf("the page has %d plans", len(plans))
	}
}

// decisionRow is a plan of faults, and what it causes in an in-memory Run that makes one call: the call's outcome, the
// Run's end, and the supervisors' decisions. The plan is disabled if the supervisor gives up.
type decisionRow struct {
	actor, plan, call, run string
	decisions              []supervision.Decision
}

func tableOfDecisions() []decisionRow {
	restarts := []supervision.Decision{supervision.Restart, supervision.Restarted}
	restartsTop := []supervision.Decision{supervision.RestartTop, supervision.Restarted}
	givesUp := append(slices.Repeat(restarts, 8), supervision.GiveUp)
	stops := []supervision.Decision{supervision.Stopped}
	return []decisionRow{
		{"connection", "panic-before connection CallTool #1", "error", "completed", restarts},
		{"connection", "panic-after connection CallTool #1", "unknown", "completed", restarts},
		{"connection", "panic-before connection Started 1/1", "ok", "completed", givesUp},
		{"catalog", "panic-before catalog GetCatalogue #1", "ok", "completed", restarts},
		{"catalog", "panic-before catalog Started 1/1", "ok", "completed", givesUp},
		{"tokenrefresh", "panic-before tokenrefresh NeedToken #1", "ok", "completed", restarts},
		{"tokenrefresh", "panic-before tokenrefresh Started 1/1", "none", "failed: McpServerUnreachable", givesUp},
		{"run", "kill-child runs Drive #1 run", "none", "failed: Internal", stops},
		{"run", "panic-before run CallDone #1", "unknown", "completed", restarts},
		{"run", "panic-before run Started 1/1", "none", "failed: Internal", givesUp},
		{"pool", "panic-before pool CallTool #1", "error", "completed", restartsTop},
		{"runs", "panic-after runs Drive #1", "none", "no end: Internal", restartsTop},
		{"scheduler", "panic-before scheduler reserve #1", "ok", "completed", restartsTop},
	}
}

// decisionsInSource returns every declared supervision.Decision.
func decisionsInSource(t *testing.T) []supervision.Decision {
	t.Helper()
	parsed, err := parser.ParseFile(token.NewFileSet(), testenv.Path("actors/supervision/event.go"), nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	var found []supervision.Decision
	ast.Inspect(parsed, func(node ast.Node) bool {
		if one, ok := node.(*ast.ValueSpec); ok && actormessages.TypeName(one.Type) == "Decision" {
			text, _ := strconv.Unquote(one.Values[0].(*ast.BasicLit).Value)
			found = append(found, supervision.Decision(text))
		}
		return true
	})
	return found
}

// Each row's plan must produce the decisions, the call's outcome and the Run's state that it lists.
func TestFaultsDoc_SupervisionTableIsAccurate(t *testing.T) {
	t.Parallel()
	rows := tableOfDecisions()
	actors, decisions := map[string]bool{}, map[supervision.Decision]bool{}
	for _, row := range rows {
		actors[row.actor] = true
		for _, one := range row.decisions {
			decisions[one] = true
		}
		t.Run(row.plan, func(t *testing.T) { harness.Virtual(t, row.check) })
	}
	for _, actor := range faults.Actors {
		if !actors[actor] {
			t.Errorf("no row is about a %s", actor)
		}
	}
	for _, one := range decisionsInSource(t) {
		if !decisions[one] {
			t.Errorf("no row has the decision %q", one)
		}
	}
	if len(rows) < 10 || len(decisions) < 4 {
		t.Errorf("the table has %d rows", len(rows))
	}
}

// blockedModel responds only after until is closed.
type blockedModel struct {
	model.Port
	until <-chan struct{}
}

// Generate implements [model.Port].
func (h blockedModel) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	select {
	case <-h.until:
	case <-ctx.Done():
	}
	return h.Port.Generate(ctx, request, onText)
}

func (row decisionRow) check(t testing.TB) {
	events, runStopped := make(chan psych.Supervision, 100), make(chan struct{})
	plan := faults.New(t, faults.Replay(row.plan))
	// A fault in the Runs' supervisor does not pause the Run, which could finish before the fault has stopped it.
	holdsModel := strings.Fields(row.plan)[1] == supervise.Runs
	onEvent := func(event psych.Supervision) {
		if event.Decision == supervision.GiveUp {
			plan.Hold()
		}
		events <- event
		if holdsModel && (event.Decision == supervision.Restarted || event.Decision == supervision.Stopped) {
			close(runStopped)
		}
	}
	var port model.Port = harness.Play(harness.Ask(harness.Call("a", "crm__find", `{}`)), harness.Say("done"))
	if holdsModel {
		port = blockedModel{port, runStopped}
	}
	_, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
	runtime := harness.Start(t, psych.Options{
		Faults: plan, OnSupervision: onEvent,
		MCP: &psych.MCP{ConnectTimeout: 15 * time.Second}, Model: psych.UseModel(port),
	})
	run, err := runtime.Start(t.Context(), harness.Acme, harness.OAuthAgent(t, server, harness.ClientGrant), "go")
	if err != nil {
		t.Fatal(err)
	}
	outcome, ended := "none", "no end"
	var end journal.RunFinished
	_, err = run.Wait(harness.Timeout(t, time.Minute))
	for record := range run.Records() {
		switch entry := record.Entry.(type) {
		case journal.ToolCallFinished:
			outcome = string(entry.Outcome)
		case journal.RunFinished:
			ended, end = string(entry.State), entry
		}
	}
	if err != nil {
		ended += ": " + string(failure.KindOf(err))
	}
	if outcome != row.call || ended != row.run {
		t.Errorf("the call ended %s, and the run %s (%v, %+v)", outcome, ended, err, end.Error)
	}
	owner := harness.Acme
	if row.decisions[0] == supervision.RestartTop {
		owner = psych.Scope{}
	}
	for i, want := range row.decisions {
		select {
		case event := <-events:
			if event.Scope != owner {
				t.Errorf("decision %d has the scope %q, want %q", i, event.Scope, owner)
			}
			backsOff := want == supervision.Restart || want == supervision.RestartTop
			countsFailures := backsOff || want == supervision.GiveUp
			if event.Actor != row.actor || event.Decision != want || backsOff != (event.Wait > 0) ||
				countsFailures != (event.Failures > 0) || backsOff && !strings.Contains(event.Reason, row.plan) {
				t.Errorf("decision %d is %+v", i, event)
			}
		case <-time.After(time.Minute):
			t.Fatalf("decision %d was not reported", i)
		}
	}
	if len(events) > 0 {
		t.Errorf("unexpected decision %+v", <-events)
	}
}
