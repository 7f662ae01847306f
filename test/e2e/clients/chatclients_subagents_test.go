package clients_test

import (
	"bufio"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/npm"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// stepsReport is the model's answer after its last step. A live stream carries the mock's text in deltas of eight characters,
// and a stream that joins later carries it whole. This text fits one delta, so a test finds it in both.
const stepsReport = "Reported"

// respondInSteps is the model for a sub-agent whose task lists its turns, as in "steps shop__find,shop__find shop__drop".
// A root that reads such a message delegates it. ok is false for any other request.
func respondInSteps(request mcptest.ModelRequest) (_ mcptest.ModelAnswer, ok bool) {
	if task, ok := strings.CutPrefix(request.Messages[len(request.Messages)-1].Content, "delegate steps "); ok {
		return mcptest.Ask(mcptest.ModelCall{ID: "call", Name: "helper", Arguments: fmt.Sprintf(`{"task":"steps %s"}`, task)}), true
	}
	var steps []string
	for _, message := range request.Messages {
		if task, found := strings.CutPrefix(message.Content, "steps "); found && message.Role == "user" {
			steps = strings.Fields(task)
			ok = true
		} else if message.Role == "assistant" && ok {
			steps = steps[1:]
		}
	}
	if len(steps) == 0 {
		return mcptest.Say(stepsReport), ok
	}
	var calls []mcptest.ModelCall
	for i, name := range strings.Split(steps[0], ",") {
		calls = append(calls, mcptest.ModelCall{ID: fmt.Sprint("call", i), Name: name, Arguments: `{"what":"private"}`})
	}
	return mcptest.Say("A private remark.").And(calls...), true
}

// progressIn returns the calls of each progress event in a stream, as in "shop__find:ok shop__slow:".
func progressIn(body string) (states []string) {
	for line := range strings.Lines(body) {
		var calls []string
		for _, call := range gjson.Get(strings.TrimPrefix(line, "data: "), "[content.calls,data.calls].0").Array() {
			calls = append(calls, call.Get("name").Str+":"+call.Get("outcome").Str)
		}
		if len(calls) > 0 {
			states = append(states, strings.Join(calls, " "))
		}
	}
	return states
}

func TestSubAgentProgress_HasOnlyTheLastNamesAndOutcomes(t *testing.T) {
	f := newChatFixture(t, func(options *httpapi.Options) {
		specs := options.Specs()
		quiet := specs["support"].Spec()
		quiet.Name = "quiet"
		quiet.ShowTools = false
		version, err := spec.New(quiet)
		testfail.On(t, err)
		specs["quiet"] = version
	})
	task := "delegate steps " + strings.Repeat("shop__find,", 10) + "shop__find private_name shop__find"
	for route, format := range chatProtocols {
		body := fmt.Sprintf(format, task, "", "")
		start := time.Now()
		got := f.do("ann", route, body).body
		if strings.Contains(strings.ReplaceAll(got, task[len("delegate "):], ""), "private") || strings.Contains(got, "teapot") {
			t.Errorf("%s shows the sub-agent's content: %s", route, got)
		}
		if route == completions {
			equal(t, "lines", streamed(got, "choices.0.delta.reasoning_content"), "Calling helper\n"+strings.Repeat("\nCalling shop__find\n", 12))
			continue
		}
		states := progressIn(got)
		if want := strings.TrimSpace(strings.Repeat("shop__find:ok ", 10)); len(states) == 0 || states[len(states)-1] != want {
			t.Errorf("%s: got %q, want %q last", route, states, want)
		}
		if took := time.Since(start); len(states) > 1+int(took.Seconds()) {
			t.Errorf("%s: got %d events in %s", route, len(states), took)
		}
		quiet := strings.NewReplacer("support", "quiet").Replace
		got = f.do("ann", quiet(route), quiet(body)).body
		if len(progressIn(got)) > 0 || !strings.Contains(got, stepsReport) {
			t.Errorf("%s without show_tools: got %s", route, got)
		}
	}
}

func TestSubAgentProgress_RepeatsNoLineAfterApprovals(t *testing.T) {
	f := newChatFixture(t)
	const task = "delegate steps shop__find shop__drop shop__find shop__drop"
	send := func(earlier chatReply) (chatReply, string) {
		notice := ""
		if earlier.run != "" {
			notice = fmt.Sprintf(`,{"role":"assistant","content":%q}`, streamed(earlier.body, "choices.0.delta.content"))
		}
		reply := f.do("ann", completions, fmt.Sprintf(chatProtocols[completions], task, notice, ""))
		return reply, strings.Join(strings.Fields(streamed(reply.body, "choices.0.delta.reasoning_content")), " ")
	}
	first, lines := send(chatReply{})
	equal(t, "before", lines, "Calling helper Calling shop__find")
	f.approve(first.run)
	second, lines := send(first)
	equal(t, "after one approval", lines, "Calling shop__drop Calling shop__find")
	_, lines = send(second)
	equal(t, "while it waits", lines, "")
	f.approve(first.run)
	_, lines = send(second)
	equal(t, "after both", lines, "Calling shop__drop")
}

func TestSubAgent_SelfApproverApprovesOnlyItsOwnCall(t *testing.T) {
	f := newChatFixture(t, func(options *httpapi.Options) { options.Access = protocolCallers })
	waiting := f.say("own-ann", agUI, "delegate")
	other := f.do("own-bob", "POST /v1/runs/"+waiting.run+"/approve", "{}")
	equal(t, "another user's approval", other.status, http.StatusNotFound)

	id := streamed(waiting.body, "outcome.interrupts.0.id")
	resume := fmt.Sprintf(`,"resume":[{"interruptId":%q,"status":"resolved","payload":{"approved":true}}]`, id)
	got := f.do("own-ann", agUI, fmt.Sprintf(chatProtocols[agUI], "delegate", "", resume))
	contains(t, streamed(got.body, "delta"), "I read: dropped")
}

func TestSubAgentProgress_EndsWithItsStream(t *testing.T) {
	f := newChatFixture(t)
	isPolling := func() bool {
		stacks := make([]byte, 16<<20)
		return strings.Contains(string(stacks[:runtime.Stack(stacks, true)]), "startPolling")
	}
	const route = "POST /v1/specs/support/ai-sdk"
	response := f.open("ann", route, fmt.Sprintf(chatProtocols[route], "delegate steps shop__slow", "", ""), "Psych-Disconnect", "continue")
	defer response.Body.Close()
	for lines := bufio.NewScanner(response.Body); lines.Scan(); {
		if len(progressIn(lines.Text())) > 0 {
			break
		}
	}
	if !isPolling() {
		t.Fatal("nothing polls the sub-agent")
	}
	response.Body.Close()
	harness.Eventually(t, "the polling has ended", func() bool { return !isPolling() })
	f.release <- struct{}{}
}

// The example is copied with the client's source, to which its tsconfig.json refers.
func TestAssistantExample(t *testing.T) {
	testenv.Heavy(t, "needs Node.js")
	t.Parallel()
	root := t.TempDir()
	for directory, pattern := range map[string]string{"examples/assistant": "*.*", "clients/typescript": "package.json", "clients/typescript/src": "*"} {
		testfail.On(t, os.MkdirAll(filepath.Join(root, directory), 0o750))
		run(t, testenv.Path(directory), "sh", "-c", `cp `+pattern+` "$1"`, "sh", filepath.Join(root, directory))
	}
	example := filepath.Join(root, "examples", "assistant")
	modules := filepath.Join(npm.Install(t, "assistant", os.DirFS(example)), "node_modules")
	testfail.On(t, os.Symlink(modules, filepath.Join(example, "node_modules")))
	run(t, example, "npm", "run", "check")
	run(t, example, "env", "PSYCH_RUNTIME="+testenv.RuntimeBinary(t), "npm", "test")
	// "npm start" uses no compiler, so Node.js must be able to load the backend's files by itself.
	run(t, example, "node", "app.ts")
}
