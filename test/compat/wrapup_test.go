package compat_test

import (
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
)

// The release does not know a report before max_tokens. It must take neither a stored one nor a requested one for an answer.
func TestWrapUp_IsNoSuccessForAnOlderRelease(t *testing.T) {
	t.Parallel()
	released := twelfthRelease.binary(t)
	eachDatabase(t, func(t *testing.T, db *database) {
		const report = "Half is done."
		var reports atomic.Int32
		peers := startPeers(t, "127.0.0.1:0", "token")
		peers.model.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
			switch {
			case gjson.GetBytes(request.Body, "tool_choice").Str != "none":
				return mcptest.Ask(mcptest.ModelCall{Name: "list_files", Arguments: "{}"}).Costs(mcptest.ModelUsage{Prompt: 600, Completion: 1})
			case reports.Add(1) == 1:
				return mcptest.Say(report)
			default:
				return mcptest.Say(report).Held(t.Context().Done())
			}
		})
		old := configure(t, db, peers)
		current := configure(t, db, peers)
		writeFile(t, filepath.Join(current, "specs", "brief.yaml"), "{name: brief, model: m, files: true, limits: {max_tokens: 1000, wrap_up: true}}")
		first := serveIn(t, testenv.RuntimeBinary(t), current)
		const start = `{"spec": "brief", "input": "Go."}`
		reported := first.post("runs", start).Get("run_id").Str
		first.await(reported, "failed")
		crashed := first.post("runs", start).Get("run_id").Str
		harness.WaitUntil(t, "the second report", func() bool { return reports.Load() == 2 })
		first.kill()

		// The release would leave the Run to a newer process. Remove that protection, so that only the records count.
		db.exec(`UPDATE runs SET format = 12`)
		second := serveIn(t, released, old)
		if text := second.await(reported, "failed"); text != report {
			t.Errorf("the release shows the report as %q", text)
		}
		second.await(crashed, "failed")
		if run := second.get("runs/" + crashed); run.Get("error.kind").Str != "BudgetExceeded" {
			t.Errorf("the release ended the Run as %s", run)
		}
	})
}
