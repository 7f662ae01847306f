package bench_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/eval"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/spec"
)

var _ = registerGrowth("replay", measureReplay)

// replayedPerTurn is the number of calls in each response of a replayed Run.
const replayedPerTurn = 10

// orderModel is a model that makes a call for each order from 1 to its value.
type orderModel int

// Generate implements [model.Port].
func (orders orderModel) Generate(_ context.Context, request model.Request, _ func(string)) (model.Response, error) {
	done := (len(request.Messages) - 1) / (replayedPerTurn + 1) * replayedPerTurn
	if done >= int(orders) {
		return model.Response{Text: "done"}, nil
	}
	var response model.Response
	for order := done + 1; order <= done+replayedPerTurn; order++ {
		response.ToolCalls = append(response.ToolCalls, model.ToolCall{ID: fmt.Sprint(order), Name: "shop__order", Arguments: orderArguments(order)})
	}
	return response, nil
}

func orderArguments(order int) string {
	return fmt.Sprintf(`{"order":%d,"query":"status of the delivery"}`, order)
}

func measureReplay(t testing.TB, e effort) []row {
	var parts []row
	for _, class := range []narrow.Class{narrow.ReadOnly, narrow.Write} {
		many, few := e.alternate(
			func() float64 { return replayMS(t, class, sized(20, 400)) },
			func() float64 { return replayMS(t, class, sized(10, 40)) })
		parts = append(parts, atMost(string(class), many/few, 1.5, times).with("%.2f ms against %.2f ms", many, few))
	}
	return worstOf("CPU per call when `eval` replays 400 calls of one tool, against 40", parts...)
}

// replayMS evaluates a case with the given number of calls of a tool, and returns the CPU time for each.
func replayMS(t testing.TB, class narrow.Class, calls int) float64 {
	var text strings.Builder
	fmt.Fprintf(&text, `input: go
expect: ['state == "completed"']
servers: [{name: shop, tools: [{name: order, class: %s, input_schema: '{"type":"object"}'}]}]
calls:
`, class)
	for order := 1; order <= calls; order++ {
		fmt.Fprintf(&text, "  - {tool: shop__order, arguments: '%s', result: order %d is paid}\n", orderArguments(order), order)
	}
	recorded, err := eval.Parse("orders.yaml", []byte(text.String()))
	must(t, err)
	version, err := spec.New(spec.Spec{
		Name:       "bench",
		Model:      spec.Model{Model: "none"},
		Limits:     spec.Limits{MaxTurns: 1000},
		MCPServers: []spec.Server{{Name: "shop", URL: "https://shop.example/mcp", Preload: new(true)}},
	})
	must(t, err)
	options := psych.Options{Model: psych.UseModel(orderModel(calls)), Approvals: approval.Rules{Selectors: []string{}}}
	suite := eval.Suite{Config: bridge.Config(options), Version: version}

	before := ownCPUMS(t)
	trial := suite.Run(t.Context(), []*eval.Case{recorded}).Trials[0]
	used := ownCPUMS(t) - before
	if trial.Status != eval.Passed || len(trial.Differences) > 0 || trial.Turns != calls/replayedPerTurn+1 {
		t.Fatalf("the trial is %q after %d turns: %q %q", trial.Status, trial.Turns, trial.Failures, trial.Differences)
	}
	return used / float64(calls)
}
