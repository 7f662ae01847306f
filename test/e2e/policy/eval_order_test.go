package policy_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/eval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
)

// The two reads have the same arguments, so only the order of the calls decides which recorded result each gets.
func TestEval_ReplaysCallsInTheirRecordedOrder(t *testing.T) {
	var count atomic.Int32
	server := mcptest.NewServer(t, mcptest.Tools(
		harness.Tool("count", func(mcptest.Call) mcptest.Result { return mcptest.Text(fmt.Sprint(count.Load())) }),
		mcptest.Tool{Name: "add", Annotations: `{"destructiveHint":false}`, Call: func(context.Context, mcptest.Call) mcptest.Result {
			count.Add(1)
			return mcptest.Text("added")
		}},
		mcptest.Tool{Name: "search", Call: func(context.Context, mcptest.Call) mcptest.Result { return mcptest.Text("found") }},
	))
	store := harness.NewStore(t)
	agent := harness.Agent(t, nil, harness.ServerSpec(server))
	options := psych.Options{
		Model:     psych.UseModel(harness.ScriptFollower{}),
		MCP:       &psych.MCP{},
		Store:     store,
		Approvals: noApprovals,
		Egress:    harness.Loopback,
	}
	script := harness.Script([]string{"crm__count {}", "crm__add {}", "crm__count {}"}, []string{"crm__search {}"})
	text := export(t, store, complete(t, harness.Start(t, options), harness.Acme, agent, script))
	if strings.Count(text, "unannotated") != 1 || strings.Index(text, "unannotated") < strings.Index(text, "name: search") {
		t.Errorf("the case does not mark only search as unannotated:\n%s", text)
	}
	text = strings.Replace(text, `state == "completed"`, `text == "0\nadded\n1\nfound"`, 1)

	// The write now waits for an approval, so a read that did not wait for it would always come first.
	options.Approvals.Always = []string{"crm__add"}
	checkTrials(t, eval.Suite{Config: bridge.Config(options), Version: agent}.Run(t.Context(), load(t, text)), "as recorded | pass")
}
