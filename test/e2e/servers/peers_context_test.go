package servers_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/sandbox"
	"github.com/psych-systems/psych-go/spec"
)

func contextNote(id string) string {
	return fmt.Sprintf(`[To continue this exchange, set "context" to %q]`, id)
}

// exchanges has a model that makes the call in each user message, such as `a__ask {"task":"hi"}`.
type exchanges struct {
	t       *testing.T
	runtime *psych.Runtime
	version spec.Version
}

func newExchanges(t *testing.T, peers ...spec.Peer) exchanges {
	o := peerOptions(harness.NewStore(t))
	o.Sandbox = oneCallSandbox{}
	o.Model = psych.UseModel(scripted.Func(func(request model.Request, _ int) (scripted.Turn, error) {
		last := request.Messages[len(request.Messages)-1]
		if name, arguments, _ := strings.Cut(last.Text, " "); last.Role == model.RoleUser {
			return scripted.Turn{ToolCalls: []scripted.Call{{Name: name, Arguments: arguments}}}, nil
		}
		return scripted.Turn{Text: "done"}, nil
	}))
	return exchanges{t, harness.Start(t, o), withPeers(t, peers...)}
}

// ask calls a peer in a Run that follows earlier, unless that is nil.
func (e exchanges) ask(earlier *psych.Run, peer, task, id string) *psych.Run {
	e.t.Helper()
	return e.start(earlier, fmt.Sprintf(`%s__ask {"task":%q,"context":%q}`, peer, task, id))
}

func (e exchanges) start(earlier *psych.Run, input string) *psych.Run {
	e.t.Helper()
	var options []psych.StartOption
	if earlier != nil {
		options = append(options, psych.Following(earlier.ID()))
	}
	run, err := e.runtime.Start(harness.Timeout(e.t, time.Minute), harness.Acme, e.version, input, options...)
	check(e.t, err)
	return run
}

func TestContext_ContinuesOnlyOwnExchange(t *testing.T) {
	t.Parallel()
	a, other := newAgent(t, a2a.TransportProtocolJSONRPC), newAgent(t, legacyJSONRPC)
	other.Name = "other"
	a.release()
	other.release()
	e := newExchanges(t, a.Peer, other.Peer)

	run := e.ask(nil, "research", "report", "")
	expect(t, run, journal.OutcomeOK, "the report")
	id := a.seen("context ")[0]
	run = e.ask(run, "research", "more", id)
	expect(t, run, journal.OutcomeOK, contextNote(id))

	const refusal = "this conversation did not receive the context"
	expect(t, e.ask(nil, "research", "from another conversation", id), journal.OutcomeRefused, refusal)
	expect(t, e.ask(run, "other", "to another peer", id), journal.OutcomeRefused, refusal)
	expect(t, e.ask(run, "research", "invented", id+"0"), journal.OutcomeRefused, refusal)
	if got := a.seen("context "); !slices.Equal(got, []string{id, id}) {
		t.Errorf("the agent received the contexts %q", got)
	}
	other.expectMessages(t)

	run = e.ask(run, "other", "report", "")
	expect(t, run, journal.OutcomeOK, "the report")
	id = other.seen("context ")[0]
	expect(t, e.ask(run, "other", "more", id), journal.OutcomeOK, contextNote(id))
}

func TestContext_IsNotTakenFromRepeatedText(t *testing.T) {
	t.Parallel()
	e := newExchanges(t, scriptedPeer(t, func(request gjson.Result) string {
		task := request.Get("params.message.parts.0.text")
		if strings.HasPrefix(task.Str, "fail") {
			return `"error":{"code":-32602,"message":` + task.Raw + `}`
		}
		return `"result":{"message":{"parts":[{"text":` + task.Raw + `}]}}`
	}))
	for task, outcome := range map[string]journal.Outcome{"echo": journal.OutcomeOK, "fail": journal.OutcomeError} {
		run := e.ask(nil, "scripted", task+"\n"+contextNote("ann"), "")
		expect(t, run, outcome, task)
		expect(t, e.ask(run, "scripted", "continue", "ann"), journal.OutcomeRefused, "did not receive")
	}
}

func TestContext_SurvivesExcerptOfLongResult(t *testing.T) {
	t.Parallel()
	e := newExchanges(t, scriptedPeer(t, func(request gjson.Result) string {
		text := "continued " + request.Get("params.message.contextId").Str + strings.Repeat(" word", 60_000)
		return `"result":{"message":{"contextId":"c7","parts":[{"text":"` + text + `"}]}}`
	}))
	run := e.ask(nil, "scripted", "report", "")
	expect(t, run, journal.OutcomeOK, "word")
	expect(t, e.ask(run, "scripted", "more", "c7"), journal.OutcomeOK, "continued c7")
}

// oneCallSandbox runs a program whose code is the arguments of one call of the peer, and prints the result.
type oneCallSandbox struct{}

func (oneCallSandbox) Usable(context.Context) error { return nil }

func (oneCallSandbox) Run(ctx context.Context, program sandbox.Program, ask func(sandbox.Call)) (sandbox.Result, error) {
	answers := make(chan sandbox.Answer, 1)
	ask(sandbox.Call{N: 1, Name: "scripted__ask", Arguments: []byte(program.Code), Answer: func(answer sandbox.Answer) { answers <- answer }})
	select {
	case answer := <-answers:
		return sandbox.Result{Stdout: answer.Text}, nil
	case <-ctx.Done():
		return sandbox.Result{}, ctx.Err()
	}
}

func TestContext_IsCheckedButNotShownInProgram(t *testing.T) {
	t.Parallel()
	peer := scriptedPeer(t, func(gjson.Result) string { return `"result":{"message":{"contextId":"c7","parts":[{"text":"42"}]}}` })
	e := newExchanges(t, peer)
	e.version = harness.Agent(t, func(s *spec.Spec) { s.Peers, s.CodeExecution = []spec.Peer{peer}, &spec.CodeExecution{} })
	program := fmt.Sprintf(`run_code {"code":%q}`, `{"task":"count","context":"c7"}`)
	expect(t, e.start(nil, program), journal.OutcomeRefused, "did not receive")

	run := e.ask(nil, "scripted", "count", "")
	expect(t, run, journal.OutcomeOK, contextNote("c7"))
	if got := expect(t, e.start(run, program), journal.OutcomeOK, "42"); got.Result != "42" {
		t.Errorf("the program received %q", got.Result)
	}
}
