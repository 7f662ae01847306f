package models_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/sandbox/bubblewrap"
)

// markedResults returns the IDs of the calls whose result starts with the line "Error:" in a request's body.
func markedResults(request mcptest.ModelRequest) (callIDs []string) {
	body := gjson.ParseBytes(request.Body)
	for _, item := range slices.Concat(body.Get("messages").Array(), body.Get("input").Array()) {
		for _, path := range []string{"content", "content.0.text", "output", "output.0.text"} {
			if strings.HasPrefix(item.Get(path).Str, "Error:\n") {
				callIDs = append(callIDs, item.Get("tool_call_id").Str+item.Get("call_id").Str)
			}
		}
	}
	return callIDs
}

// callsNamedAfterTools calls each tool, with its name as the call's ID.
func callsNamedAfterTools(names ...string) mcptest.ModelAnswer {
	var calls []mcptest.ModelCall
	for _, name := range names {
		calls = append(calls, mcptest.ModelCall{ID: name, Name: name, Arguments: "{}"})
	}
	return mcptest.Ask(calls...)
}

func failingTool(name string, err error) psych.HostTool {
	return psych.NewTool(name, "Fails.", func(context.Context, psych.Scope, struct{}) (string, error) { return "", err })
}

// outcomeServer has a tool for each way in which a call can end. The tools whose names start with "lost" close the connection.
func outcomeServer(t *testing.T) *mcptest.Server {
	tool := func(name string, result mcptest.Result) mcptest.Tool {
		return mcptest.Tool{Name: name, Call: func(context.Context, mcptest.Call) mcptest.Result { return result }}
	}
	lostRead := tool("lost_read", mcptest.Text("done"))
	lostRead.Annotations = `{"readOnlyHint":true}`
	server := mcptest.NewServer(t, mcptest.Tools(
		tool("ok", mcptest.Text("checked 3 files")),
		tool("fails", mcptest.ToolError("checked 3 files")),
		tool("advises", mcptest.ToolError("the card was declined; verify before repeating it")),
		tool("lost_write", mcptest.Text("done")),
		lostRead,
	))
	server.On(mcptest.CallOf("lost_write"), mcptest.CutHalfway())
	server.On(mcptest.CallOf("lost_read"), mcptest.CutHalfway())
	return server
}

func TestFailedCall_IsMarkedUnlessItsOutcomeIsUnknown(t *testing.T) {
	t.Parallel()
	eachAPI(t, func(t *testing.T, d dialect) {
		failed := []string{"s__fails", "s__advises", "missing", "host_fails"}
		unknown := []string{"s__lost_write", "s__lost_read", "host_unknown"}
		mock := d.start(t, callsNamedAfterTools(slices.Concat([]string{"s__ok"}, failed, unknown)...), mcptest.Say("Done."), mcptest.Say("Done."))
		options := psych.Options{
			Model:     d.model(mock),
			Store:     harness.NewStore(t),
			MCP:       &psych.MCP{},
			Approvals: harness.NoApprovals,
			Tools: []psych.HostTool{
				failingTool("host_fails", errors.New("order 7 is locked")),
				failingTool("host_unknown", failure.New(failure.KindOutcomeUnknown, "the bank did not respond", nil)),
			},
		}
		agent := using(outcomeServer(t), "preload: true") + "tools: [host_fails, host_unknown]\n"
		rt := harness.Start(t, options)
		earlier := start(t, rt, agent)
		completed(t, earlier)
		check(t, rt.Close(t.Context()))
		completed(t, start(t, harness.Start(t, options), agent, psych.Following(earlier.ID())))

		wantMarked := failed
		wantFlagged := failed
		if d.api == "anthropic" {
			wantMarked = nil
			wantFlagged = slices.Concat(failed, unknown)
		}
		for i, request := range accepted(mock)[1:] { // the last one has the stored history
			if got := markedResults(request); !slices.Equal(got, wantMarked) {
				t.Errorf("request %d marks %q, want %q: %+v", i, got, wantMarked, request.Messages)
			}
			for _, message := range request.Messages {
				if message.Failed != slices.Contains(wantFlagged, message.ToolCallID) || strings.Contains(message.Content, "Error:\n") {
					t.Errorf("request %d: the mock reports %+v", i, message)
				}
			}
		}
	})
}

// Users' tests compare the mock's Content with what their tool has returned.
func TestFailedCall_HasTheSameContentInTheMockAsASuccess(t *testing.T) {
	t.Parallel()
	const (
		text  = `{"type":"text","text":"checked 3 files"}`
		image = `{"type":"image","mimeType":"image/png","data":"` +
			`iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mP8z8BQDwAEhQGAhKmMIQAAAABJRU5ErkJggg=="}`
	)
	received := func(d dialect, id, content string, isError bool) mcptest.ModelMessage {
		server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("check", func(mcptest.Call) mcptest.Result {
			return mcptest.Raw(fmt.Sprintf(`{"content":[%s],"isError":%t}`, content, isError))
		})))
		mock := d.start(t, callsNamedAfterTools("s__check"), mcptest.Say("Done."))
		rt := harness.Start(t, psych.Options{Model: d.model(mock), MCP: &psych.MCP{}, Approvals: harness.NoApprovals})
		completed(t, start(t, rt, fmt.Sprintf("model: %s\nmcp_servers: [{name: s, url: %q, preload: true}]\n", id, server.URL())))
		messages := last(mock.Requests()).Messages
		return messages[slices.IndexFunc(messages, func(message mcptest.ModelMessage) bool { return message.Role == "tool" })]
	}
	for name, test := range map[string]struct {
		dialect     dialect
		id, content string
	}{
		"a cache marker":       {chatAPI, claudeID, text},
		"an image in a chat":   {chatAPI, "m", text + "," + image},
		"an image in an input": {responsesAPI, "m", text + "," + image},
		"an image first":       {responsesAPI, "m", image + "," + text},
		"only an image":        {responsesAPI, "m", image},
	} {
		success := received(test.dialect, test.id, test.content, false)
		failed := received(test.dialect, test.id, test.content, true)
		if success.Failed || !failed.Failed || failed.Content != success.Content {
			t.Errorf("%s: the failure is %+v, and the success %+v", name, failed, success)
		}
	}
}

func TestFailedCall_OfASubAgentIsMarkedUnlessOneOfItsWritesIsUnknown(t *testing.T) {
	t.Parallel()
	for tool, wantMarked := range map[string][]string{"s__fails": {"helper"}, "s__lost_write": nil} {
		delegate := mcptest.Ask(mcptest.ModelCall{ID: "helper", Name: "helper", Arguments: `{"task":"Pay."}`})
		mock := chatAPI.start(t, delegate, callsNamedAfterTools(tool), mcptest.Say("Done."))
		rt := harness.Start(t, psych.Options{Model: chatAPI.model(mock), Store: harness.NewStore(t), MCP: &psych.MCP{}, Approvals: harness.NoApprovals})
		helper := fmt.Sprintf("{name: helper, model: m, limits: {max_turns: 1}, mcp_servers: [{name: s, url: %q, preload: true}]}", outcomeServer(t).URL())
		completed(t, start(t, rt, plain+"agents: [{name: helper, description: Helps., spec: "+helper+"}]\n"))
		request := last(mock.Requests())
		contains(t, last(request.Messages).Content, "did not finish its task")
		if got := markedResults(request); !slices.Equal(got, wantMarked) {
			t.Errorf("after %s, the request marks %q, want %q", tool, got, wantMarked)
		}
	}
}

func TestFailedCall_OfAProgramIsMarkedUnlessOneOfItsWritesIsUnknown(t *testing.T) {
	t.Parallel()
	testenv.Gate(t, "needs bwrap")
	box := bubblewrap.New(bubblewrap.Options{})
	if err := box.Usable(t.Context()); err != nil {
		testenv.Unavailable(t, err.Error())
	}
	for tool, wantMarked := range map[string][]string{"s__fails": {"program"}, "s__lost_write": nil} {
		arguments := fmt.Sprintf(`{"code":"await %s()"}`, tool)
		mock := chatAPI.start(t, mcptest.Ask(mcptest.ModelCall{ID: "program", Name: "run_code", Arguments: arguments}), mcptest.Say("Done."))
		rt := harness.Start(t, psych.Options{Model: chatAPI.model(mock), MCP: &psych.MCP{}, Approvals: harness.NoApprovals, Sandbox: box})
		completed(t, start(t, rt, using(outcomeServer(t), "preload: true")+"code_execution: {}\n"))
		request := last(mock.Requests())
		contains(t, last(request.Messages).Content, "traceback")
		if got := markedResults(request); !slices.Equal(got, wantMarked) {
			t.Errorf("after %s, the request marks %q, want %q", tool, got, wantMarked)
		}
	}
}

func TestFailedCall_IsMarkedInBothRequestsForASummary(t *testing.T) {
	t.Parallel()
	c := newLongChat(t, chatAPI, mcptest.Say("No summary.")) // so a transcript follows
	check(t, c.rt.Close(t.Context()))
	c.options.Tools = append(c.options.Tools,
		failingTool("fails", errors.New("checked 3 files")),
		failingTool("unknown", failure.New(failure.KindOutcomeUnknown, "the bank did not respond", nil)))
	c.rt = harness.Start(t, c.options)
	c.play(slices.Concat([]mcptest.ModelAnswer{callsNamedAfterTools("fails", "unknown")}, readPages(longTurns))...)
	completed(t, start(t, c.rt, "tools: [read, fails, unknown]\nmodel: {model: m, context_tokens: 8000, max_output_tokens: 500}\n"))
	requests := c.fromSummary()
	if got := markedResults(requests[0]); !slices.Equal(got, []string{"fails"}) {
		t.Errorf("the request that continues the cache marks %q", got)
	}
	transcript := last(requests[1].Messages).Content
	contains(t, transcript, "[tool fails]\nError:\n", "[tool unknown]\n")
	if marked := strings.Count(transcript, "Error:\n"); marked != 1 {
		t.Errorf("the transcript marks %d results: %.1000s", marked, transcript)
	}
}
