package clients_test

import (
	"context"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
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

const partialOutput = `{"read":1}`

// costlyReporter is a model that makes one call, and then responds with JSON. Each response uses 100 tokens.
type costlyReporter struct{}

func (costlyReporter) Generate(_ context.Context, request model.Request, onText func(string)) (model.Response, error) {
	response := harness.Ask(harness.Call("c", "list_files", `{}`))
	if len(request.Messages) > 1 {
		onText(partialOutput)
		response = harness.Say(partialOutput)
	}
	response.Usage = model.Usage{Input: new(int64(90)), Output: new(int64(10))}
	return response, nil
}

func TestProtocols_DeliverAFailedRunsOutputAsAFailure(t *testing.T) {
	t.Parallel()
	for kind, limits := range map[string]spec.Limits{"TurnLimit": {MaxTurns: 1, WrapUp: true}, "BudgetExceeded": {MaxTokens: 150}} {
		f := serveWaits(t, harness.Agent(t, func(s *spec.Spec) {
			s.Name = "waits"
			s.Files = true
			s.ClientTools = true
			s.Limits = limits
			s.OutputSchema = `{"type":"object"}`
		}), costlyReporter{})
		in := func(thread string) *exchange {
			return &exchange{waitFixture: &f, token: "approver", input: "read", thread: thread}
		}

		events := in("a").agUI(nil)
		equal(t, "AG-UI's text", events.Get(`#(type=="TEXT_MESSAGE_CONTENT").delta`).Str, partialOutput)
		equal(t, "AG-UI's end", events.Get("@reverse|0.[type,code,result]").Raw, `["RUN_ERROR","`+kind+`"]`)

		events = in("b").aiSDK()
		equal(t, "the AI SDK's text", events.Get(`#(type=="text-delta").delta`).Str, partialOutput)
		equal(t, "the AI SDK's output", events.Get(`#(type=="data-output")`).Raw, "")
		equal(t, "the AI SDK's end", events.Get("@reverse|0.type").Str, "error")

		streamed := object{"model": "waits", "stream": true, "messages": []object{{"role": "user", "content": "stream"}}}
		contains(t, in("c").post("/v1/chat/completions", streamed).Get("@reverse|0.error.message").Str, "the run reached", "\n\n"+partialOutput)
		e := in("d")
		contains(t, e.openAI().Get("error.message").Str, "the run reached", "\n\n"+partialOutput)

		run := e.post("/v1/runs/"+e.run, nil)
		equal(t, "the Run", run.Get("[status,error.kind,output]").Raw, `["failed","`+kind+`",`+partialOutput+`]`)
		task := e.a2a("GetTask", object{"id": e.run})
		equal(t, "the task", task.Get("result.[status.state,artifacts.0.parts.0.data]").Raw, `["TASK_STATE_FAILED",`+partialOutput+`]`)
		result := e.mcp(object{}, object{}).Get("result")
		equal(t, "the agent tool's result", result.Get("[isError,structuredContent]").Raw, "[true]")
		contains(t, result.Get("content.0.text").Str, "did not complete", partialOutput)
	}
}
