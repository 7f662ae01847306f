package models_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/core/writelist"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/turn/rebuild"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

type refundArguments struct {
	Order string `json:"order"`
	Cents int64  `json:"cents"`
}

const refundOfA17 = `{"order":"A-17","cents":9007199254740993}`

// refundTools returns the tools lookup, whose result has the given size, and refund.
func refundTools(resultBytes int, refunds *atomic.Int32) []psych.HostTool {
	refund := psych.NewTool("refund", "Refunds an order.", func(context.Context, messages.Scope, refundArguments) (string, error) {
		refunds.Add(1)
		return "receipt R-99", nil
	})
	var lookups atomic.Int32
	return append(lookupTool(func() string { return fmt.Sprint(lookups.Add(1), strings.Repeat(" x", resultBytes/2)) }), refund)
}

// writeList returns the list of writes in a request's messages, or "".
func writeList(sent []model.Message) string {
	for _, message := range sent {
		if _, rest, found := strings.Cut(message.Text, writelist.Prefix); found {
			list, _, _ := strings.Cut(rest, "</calls>")
			return list
		}
	}
	return ""
}

// A Run makes 30 calls, one of them a refund. Then the endpoint fails for as long as a request still has the turn of
// the refund, as it does in an outage that ends just when recovery has left that turn out.
func TestRecovery_DoesNotRepeatOmittedRefund(t *testing.T) {
	t.Parallel()
	for name, status := range map[string]int{"four times 500": http.StatusInternalServerError, "500": http.StatusInternalServerError, "400": http.StatusBadRequest} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var calls, failures, refunds atomic.Int32
			mock := mcptest.NewModel(t)
			mock.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
				body := string(request.Body)
				fails := strings.Contains(body, "receipt R-99")
				if name == "four times 500" {
					fails = failures.Load() < 4
				}
				switch {
				case calls.Load() < 30:
					if calls.Add(1) == 12 {
						return mcptest.Ask(modelCall("refund", refundOfA17))
					}
					return mcptest.Ask(modelCall("lookup", "{}"))
				case fails:
					failures.Add(1)
					return mcptest.ModelFailure(status, "oops")
				case len(request.Tools) == 0 || !strings.Contains(body, "Refund my order."): // a summary or a probe
					return mcptest.Say("Some orders were looked up.")
				case strings.Contains(body, "9007199254740993"):
					return mcptest.Say("It is refunded.")
				case refunds.Load() > 1:
					return mcptest.Say("It is refunded twice.")
				default:
					return mcptest.Ask(modelCall("refund", refundOfA17))
				}
			})
			rt := newModelRuntime(t, psych.Options{
				Model:     psych.OpenAI(mock.URL(), nil),
				Tools:     refundTools(2000, &refunds),
				Approvals: harness.NoApprovals,
			})
			result, err := run(t, rt, modelAcme, "{name: a, model: {model: m}, tools: [lookup, refund], limits: {max_turns: 40}}", "Refund my order.")
			if err != nil || result.Text != "It is refunded." || refunds.Load() != 1 {
				t.Errorf("the Run made %d refunds, and ended with %q, %v", refunds.Load(), result.Text, err)
			}
		})
	}
}

func TestRecovery_CountsWritesIfTheirListIsRejected(t *testing.T) {
	t.Parallel()
	for _, branches := range []bool{false, true} {
		var refunds atomic.Int32
		mock := mcptest.NewModel(t)
		mock.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
			switch body := string(request.Body); {
			case strings.Contains(body, "Refund my order.") && refunds.Load() == 0:
				return mcptest.Ask(modelCall("refund", refundOfA17))
			case strings.Contains(body, "Thanks.") && strings.Contains(body, "A-17"):
				return mcptest.ModelFailure(http.StatusBadRequest, "the content is not allowed")
			default:
				return mcptest.Say("Done.")
			}
		})
		store := harness.NewStore(t)
		rt := newModelRuntime(t, psych.Options{
			Model:     psych.OpenAI(mock.URL(), nil),
			Store:     store,
			Tools:     refundTools(10, &refunds),
			Approvals: harness.NoApprovals,
		})
		version := must(spec.Parse("agent.yaml", []byte("{name: a, model: {model: m}, tools: [lookup, refund]}")))
		say := func(follows, input string) string {
			started := must(rt.Start(t.Context(), modelAcme, version, input, psych.Following(follows)))
			completed(t, started)
			return started.ID()
		}
		greeted := say("", "I am Ada.")
		follows := say(greeted, "Refund my order.")
		if branches {
			follows = greeted
		}
		id := say(follows, "Thanks.")

		const count = `{"tool":"refund","unlisted_calls":1,"outcomes":{"ok":1}}`
		sent := fmt.Sprint(last(mock.Requests()).Messages)
		contains(t, sent, count)
		contains(t, writeList(must(rebuild.Request(t.Context(), store, id, rebuild.Last)).Messages), count)
		if branches { // only the list was in the way
			contains(t, sent, "I am Ada.")
		}
	}
}

func TestCompaction_ListsSummarizedWrites(t *testing.T) {
	t.Parallel()
	var refunds atomic.Int32
	var turns []model.Request
	p := &port{respond: func(_ int, request model.Request, _ func(string)) (model.Response, error) {
		if len(request.Tools) == 0 {
			return harness.Say("Some orders were looked up."), nil
		}
		turns = append(turns, request)
		id := fmt.Sprint("c", len(turns))
		switch len(turns) {
		case 2:
			return harness.Ask(harness.Call(id, "refund", refundOfA17)), nil
		case 40:
			return harness.Say("Done."), nil
		default:
			return model.Response{Text: strings.Repeat("Let me see. ", 100), ToolCalls: []model.ToolCall{{ID: id, Name: "lookup"}}}, nil
		}
	}}
	store := harness.NewStore(t)
	rt := newTurnRuntime(t, p, psych.Options{Store: store, Tools: refundTools(200, &refunds)})
	started := start(t, rt, "model: {model: m, context_tokens: 5000}\ntools: [lookup, refund]\nlimits: {max_turns: 50}")
	completed(t, started)

	lists := map[string]bool{}
	for i, request := range turns[2:] {
		list := writeList(request.Messages)
		lists[list] = true
		showsCall := slices.ContainsFunc(request.Messages, func(message model.Message) bool { return message.CallID == "c2" })
		if showsCall == (list != "") || strings.Contains(request.System, "A-17") {
			t.Errorf("turn %d shows the call: %v, and has the list %q", i+3, showsCall, list)
		}
		rebuilt := must(rebuild.Request(t.Context(), store, started.ID(), i+3))
		if got, want := must(json.Marshal(rebuilt.Messages)), must(json.Marshal(request.Messages)); string(got) != string(want) {
			t.Fatalf("turn %d is rebuilt as\n%s\nbut was sent as\n%s", i+3, got, want)
		}
	}
	list := writeList(last(turns).Messages)
	contains(t, list, `{"tool":"refund","arguments":`+refundOfA17+`,"outcome":"ok"}`)
	if len(lists) != 2 || strings.Contains(list, "lookup") || strings.Contains(list, "R-99") {
		t.Errorf("the lists are %v, want none and then one that has neither reads nor results", lists)
	}
}

func TestBranch_ListsOnlyCallsThatWereSent(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		const writes = `{"destructiveHint":false}`
		server := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "lost", Annotations: writes}, mcptest.Tool{Name: "unsent", Annotations: writes}))
		server.On(mcptest.CallOf("lost"), mcptest.Execute().Then(lostResponses[0]))
		p := &port{respond: func(n int, _ model.Request, _ func(string)) (model.Response, error) {
			switch n {
			case 2:
				return harness.Ask(harness.Call("a", "s__lost", "{}")), nil
			case 3:
				server.Stop()
				return harness.Ask(harness.Call("b", "s__unsent", "{}")), nil
			default:
				return harness.Say("Done."), nil
			}
		}}
		rt := newTurnRuntime(t, p, psych.Options{MCP: &psych.MCP{CallTimeout: time.Second}})
		agent := using(server, "optional: true")
		root := start(t, rt, agent)
		completed(t, root)
		replaced := start(t, rt, agent, psych.Following(root.ID()))
		completed(t, replaced)
		completed(t, start(t, rt, agent, psych.Following(root.ID())))
		list := writeList(last(p.requests).Messages)
		contains(t, list, `{"tool":"s__lost","arguments":{},"outcome":"unknown"}`)
		if strings.Contains(list, "s__unsent") {
			t.Errorf("the list has a call that could not be sent: %s", list)
		}
	})
}

func TestSubAgent_ReportsOnlyCallsThatWereSent(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		const writes = `{"destructiveHint":false}`
		server := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "sent", Annotations: writes}, mcptest.Tool{Name: "unsent", Annotations: writes}))
		p := &port{respond: func(n int, _ model.Request, _ func(string)) (model.Response, error) {
			switch n {
			case 1:
				return harness.Ask(harness.Call("a", "helper", `{"task":"Write."}`)), nil
			case 2:
				return harness.Ask(harness.Call("b", "s__sent", "{}")), nil
			case 3:
				server.Stop()
				return harness.Ask(harness.Call("c", "s__unsent", "{}")), nil
			default:
				return harness.Say("Done."), nil
			}
		}}
		rt := newTurnRuntime(t, p, psych.Options{Store: harness.NewStore(t), MCP: &psych.MCP{CallTimeout: time.Second}})
		helper := &spec.Spec{Name: "helper", Model: spec.Model{Model: "m"}, MCPServers: []spec.Server{{Name: "s", URL: server.URL(), Optional: true}}}
		version, err := spec.New(spec.Spec{Name: "lead", Model: helper.Model, Agents: []spec.Agent{{Name: "helper", Description: "Helps.", Spec: helper}}})
		if err != nil {
			t.Fatal(err)
		}
		records, err := rt.Runs().Records(t.Context(), runToEnd(t, rt, version, "Go."), 0)
		if err != nil {
			t.Fatal(err)
		}
		var tools []string
		for _, record := range records {
			child, _ := record.Entry.(journal.ChildFinished)
			for _, write := range child.Calls {
				tools = append(tools, write.Tool)
			}
		}
		if len(tools) != 1 || tools[0] != "s__sent" {
			t.Errorf("the sub-agent's writes are %q, want only the call that was sent", tools)
		}
	})
}

func TestRepeatedCall_GetsNoteFromThirdIdenticalResult(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		result func(call int) string
		noted  []bool
	}{
		"identical": {func(int) string { return "pending" }, []bool{false, false, true, true, true}},
		"truncated": {func(int) string { return strings.Repeat("pending\n", 20_000) }, []bool{false, false, true, true, true}},
		"changing":  {func(call int) string { return fmt.Sprint(call/3, " done") }, []bool{false, false, false, false, true}},
	} {
		var noted []bool
		p := &port{respond: func(n int, request model.Request, _ func(string)) (model.Response, error) {
			if n > 1 {
				noted = append(noted, strings.Contains(last(request.Messages).Text, "with the same arguments and returned the same result"))
			}
			if n > len(test.noted) {
				return harness.Say("Done."), nil
			}
			return harness.Ask(harness.Call(fmt.Sprint("c", n), "lookup", "{"+strings.Repeat(" ", n)+"}")), nil
		}}
		calls := 0
		tools := lookupTool(func() string {
			calls++
			return test.result(calls)
		})
		started := start(t, newTurnRuntime(t, p, psych.Options{Store: harness.NewStore(t), Tools: tools}), plain+"tools: [lookup]")
		completed(t, started)
		if !slices.Equal(noted, test.noted) || calls != len(test.noted) {
			t.Errorf("%s: %d calls were made, and the notes are %v, want %v", name, calls, noted, test.noted)
		}
		for record := range started.Records() {
			if finished, ok := record.Entry.(journal.ToolCallFinished); ok && strings.Contains(finished.Result, "same arguments") {
				t.Errorf("%s: the recorded result has the note: %.200s", name, finished.Result)
			}
		}
	}
}
