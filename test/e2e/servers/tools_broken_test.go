package servers_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// outcomesOfCalls runs an agent that calls the server's tool "t" in each of the given number of turns.
func outcomesOfCalls(t testing.TB, server spec.Server, turns int) string {
	t.Helper()
	var script []model.Response
	for i := range turns {
		script = append(script, harness.Ask(harness.Call(fmt.Sprint("c", i), server.Name+"__t", "{}")))
	}
	runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}, Approvals: harness.NoHolds, Model: psych.UseModel(harness.Play(append(script, harness.Say("done"))...))})
	got := harness.RunAgent(t, runtime, harness.Agent(t, nil, server))
	if got.End.State != journal.StateCompleted {
		t.Errorf("the Run ended with %+v", got.End.Error)
	}
	outcomes := make([]string, turns)
	for i := range outcomes {
		outcomes[i] = string(got.Finished[fmt.Sprint("c", i)].Outcome)
	}
	return strings.Join(outcomes, " ")
}

func TestBrokenResponse_IsRepeatedUnlessItIsACall(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		revision mcptest.Option
		method   string
	}{
		{mcptest.Modern(), "server/discover"},
		{mcptest.Modern(), "tools/list"},
		{mcptest.Legacy("2025-06-18"), "initialize"},
		{mcptest.Legacy("2025-06-18"), "tools/list"},
	} {
		for _, broken := range []mcptest.Behaviour{mcptest.CutHalfway(), mcptest.CutEvent(), mcptest.Close()} {
			harness.Virtual(t, func(t testing.TB) {
				server := mcptest.NewServer(t, test.revision, mcptest.Tools(harness.Tool("t", nil)))
				server.On(test.method, broken.Times(2))
				server.On("tools/call", broken.Once())
				if got := outcomesOfCalls(t, harness.ServerSpec(server), 1); got != "unknown" || len(server.Requests("tools/call")) != 1 {
					t.Errorf("%s, %s: the outcome is %q after %d calls", test.method, broken, got, len(server.Requests("tools/call")))
				}
				if sent := server.Requests(test.method); len(sent) < 3 || string(sent[0].ID) == string(sent[1].ID) {
					t.Errorf("%s, %s: the request was not repeated with a new ID", test.method, broken)
				}
			})
		}
	}
}

// With HTTP+SSE, the session ends when a response breaks off.
func TestBrokenListing_IsRepeatedInNewSession(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		server := mcptest.NewServer(t, mcptest.HTTPSSE(), mcptest.Tools(harness.Tool("t", nil)))
		server.On("tools/list", mcptest.Do("end the stream", func(*mcptest.Exchange) { server.BreakStreams() }).Then(mcptest.Accepted()).Once())
		if got := outcomesOfCalls(t, harness.ServerSpec(server), 1); got != "ok" {
			t.Errorf("the outcome is %q", got)
		}
	})
}

func TestBrokenCalls_WithholdOnlyWritesThatWereSent(t *testing.T) {
	t.Parallel()
	const write = `{"destructiveHint":false}`
	for _, test := range []struct {
		annotations string
		failure     mcptest.Behaviour
		want        string
	}{
		{`{"readOnlyHint":true}`, mcptest.CutHalfway(), "unknown unknown unknown ok"},
		{write, mcptest.Status(http.StatusTooManyRequests, "", ""), "error error error ok"},
		{write, mcptest.CutHalfway(), "unknown unknown unknown refused"},
	} {
		harness.Virtual(t, func(t testing.TB) {
			tool := harness.Tool("t", nil)
			tool.Annotations = test.annotations
			server := mcptest.NewServer(t, mcptest.Tools(tool))
			server.On("tools/call", test.failure.Times(3))
			if got := outcomesOfCalls(t, harness.ServerSpec(server), 4); got != test.want {
				t.Errorf("%s, %s: the outcomes are %q, want %q", test.annotations, test.failure, got, test.want)
			}
		})
	}
}

func TestBrokenCalls_OnlyToolIsOfferedAgain(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("t", nil)))
		server.On("tools/call", mcptest.Status(http.StatusTooManyRequests, "", "").Times(6))
		want := "error error error error error error refused ok"
		if got := outcomesOfCalls(t, harness.ServerSpec(server), 8); got != want {
			t.Errorf("the outcomes are %q, want %q", got, want)
		}
	})
}
