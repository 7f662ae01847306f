package clients_test

import (
	"context"
	"testing"

	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/test/internal/harness"
)

const unfinishedReport = "One of two files is read."

// tireless is a model that calls a tool whenever it may.
type tireless struct{}

func (tireless) Generate(_ context.Context, request model.Request, onText func(string)) (model.Response, error) {
	if !request.NoToolCalls {
		return harness.Ask(harness.Call("c", "list_files", `{"path":"/files/"}`)), nil
	}
	onText(unfinishedReport)
	return harness.Say(unfinishedReport), nil
}

func TestProtocols_ShowTheReportAndTheTurnLimit(t *testing.T) {
	t.Parallel()
	f := serveWaits(t, harness.Agent(t, func(s *spec.Spec) {
		s.Name = "waits"
		s.Files = true
		s.ClientTools = true
		s.Limits = spec.Limits{MaxTurns: 1, WrapUp: true}
	}), tireless{})
	const limit = "the run reached its limit of 1 turns"
	in := func(thread string) *exchange {
		return &exchange{waitFixture: &f, token: "approver", input: "read", thread: thread}
	}
	contains(t, in("a").agUI(nil).Raw, unfinishedReport, limit)
	contains(t, in("b").aiSDK().Raw, unfinishedReport, limit)
	e := in("c")
	equal(t, "OpenAI's error", e.openAI().Get("error.message").Str, limit+"\n\n"+unfinishedReport)
	run := e.post("/v1/runs/"+e.run, nil)
	equal(t, "the Run", run.Get("[status,error.kind,text]").Raw, `["failed","TurnLimit","`+unfinishedReport+`"]`)
	task := e.a2a("GetTask", object{"id": e.run})
	equal(t, "the task", task.Get("result.[status.state,artifacts.0.parts.0.text]").Raw, `["TASK_STATE_FAILED","`+unfinishedReport+`"]`)
	contains(t, e.mcp(object{}, object{}).Get("result.content.0.text").Str, limit+"\n\n"+unfinishedReport)
}
