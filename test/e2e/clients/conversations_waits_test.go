package clients_test

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

const (
	askColour = `ask_user {"question":"Which colour?"}`
	payCall   = "pay {}"
	// waitLifetime is how long the waits of [withWaits] stay open.
	waitLifetime = time.Minute
)

// steerable is a model that follows a [harness.Script] until it reads another message. It then responds with the last turn's results
// and that message.
type steerable struct{}

func (steerable) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	last := request.Messages[len(request.Messages)-1]
	if last.Role != model.RoleUser || strings.HasPrefix(last.Text, "[") {
		return harness.ScriptFollower{}.Generate(ctx, request, onText)
	}
	var read []string
	for _, message := range request.Messages[1:] {
		if message.Role != model.RoleAssistant {
			read = append(read, message.Text)
		}
	}
	return harness.Say(strings.Join(read, "|")), nil
}

// withWaits runs a test with an agent that can ask its user, and whose tool "pay" needs approval. Its sub-agent can do both too.
// No process serves.
func withWaits(t *testing.T, test func(*conversationFixture)) {
	t.Parallel()
	durable(t, func(o *psych.Options, s *spec.Spec) {
		o.Model = psych.UseModel(steerable{})
		o.Patience = waitLifetime
		s.AskUser = true
		s.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: &spec.Spec{Model: s.Model, Tools: s.Tools, AskUser: true}}}
	}, test)
}

// rests returns the result of a Run once the runtime is idle, and checks its state and how many messages are unread.
func (f *conversationFixture) rests(id string, state journal.RunState, unread int) psych.Result {
	f.t.Helper()
	time.Sleep(5 * time.Second)
	synctest.Wait()
	result, err := f.Runs().Get(f.t.Context(), id)
	if result.State != state || result.Unread != unread {
		f.t.Fatalf("the Run is %q (%v) with %d unread messages, want %q with %d: %+v", result.State, err, result.Unread, state, unread, result)
	}
	return result
}

// serve lets the runtime continue the Runs whose waits have been decided or have expired.
func (f *conversationFixture) serve() {
	go func() { _ = f.Serve(f.t.Context()) }()
}

func TestSteer_EndsAQuestionWithoutAnsweringIt(t *testing.T) {
	withWaits(t, func(f *conversationFixture) {
		id := f.send("", harness.Steps(askColour))
		question := f.rests(id, psych.StateSuspended, 0).Waits[0]
		f.send(id, "Blue, please", psych.Steer())
		answer := json.RawMessage(`{"question":{"action":"accept","content":{"answer":"Red"}}}`)
		err := f.Runs().Answer(f.t.Context(), id, question.CallID, "ann", answer)
		if _, isLate := errors.AsType[*approval.NotWaiting](err); !isLate {
			f.t.Errorf("a later answer got %v", err)
		}
		contains(f.t, f.rests(id, journal.StateCompleted, 0).Text, "ask again", "|Blue, please")
		for exchange, err := range f.As(harness.Acme).Conversation(f.t.Context(), id) {
			check(f.t, err)
			equal(f.t, "whether the question is answered", exchange.Questions[0].Answered, false)
		}
	})
}

func TestSteer_ContinuesItsRunWithoutAServingProcess(t *testing.T) {
	withWaits(t, func(f *conversationFixture) {
		for _, call := range []string{askColour, helperCall(harness.Steps(askColour))} {
			id := f.send("", harness.Steps(call))
			f.rests(id, psych.StateSuspended, 0)
			f.send(id, "Never mind", psych.Steer())
			contains(f.t, f.rests(id, journal.StateCompleted, 0).Text, "|Never mind")
		}
	})
}

func TestSteer_NeverDecidesAnApproval(t *testing.T) {
	withWaits(t, func(f *conversationFixture) {
		f.serve()
		id := f.send("", harness.Script([]string{askColour, payCall}))
		before := f.rests(id, psych.StateSuspended, 0).Waits
		f.send(id, "Thanks", psych.Steer())
		shown := f.rests(id, psych.StateSuspended, 1)
		equal(f.t, "the waits", len(shown.Waits), len(before))
		check(f.t, f.Runs().Approve(f.t.Context(), id, "", "bob", psych.Seen(shown.Seq)))
		// Only the question is left, so the message ends it now.
		contains(f.t, f.rests(id, journal.StateCompleted, 0).Text, "ask again", "|paid|Thanks")
	})
}

func TestSteer_IsReadWhenTheApprovalExpires(t *testing.T) {
	for name, calls := range map[string][]string{
		"one":              {payCall},
		"two":              {payCall, payCall},
		"with a question":  {askColour, payCall},
		"of a sub-agent":   {helperCall(harness.Steps(payCall))},
		"on both of those": {payCall, helperCall(harness.Steps(payCall))},
	} {
		t.Run(name, func(t *testing.T) {
			withWaits(t, func(f *conversationFixture) {
				f.serve()
				id := f.send("", harness.Script(calls))
				f.rests(id, psych.StateSuspended, 0)
				f.send(id, "Hello?", psych.Steer())
				f.rests(id, psych.StateSuspended, 1)
				time.Sleep(2 * waitLifetime)
				text := f.rests(id, journal.StateCompleted, 0).Text
				if !strings.HasSuffix(text, "|Hello?") || strings.Contains(text, "paid") || strings.Contains(text, "denied") {
					f.t.Errorf("the model read %q", text)
				}
			})
		})
	}
}

func TestSteer_IsReadAfterALateDecision(t *testing.T) {
	withWaits(t, func(f *conversationFixture) {
		id := f.send("", harness.Steps(payCall))
		f.send(id, "Hello?", psych.Steer())
		silent := f.send("", harness.Steps(payCall))
		time.Sleep(2 * waitLifetime)
		if err := f.Runs().Approve(f.t.Context(), id, "", "bob"); err == nil || strings.Contains(err.Error(), "abandoned") {
			f.t.Errorf("a late approval got %v", err)
		}
		f.serve()
		contains(f.t, f.rests(id, journal.StateCompleted, 0).Text, "no user approved it in time", "|Hello?")
		f.rests(silent, journal.StateAbandoned, 0)
	})
}

func TestSteer_EndsARequestToConnectWithoutDecliningIt(t *testing.T) {
	t.Parallel()
	a := newAssistant(t, "wiki").start()
	a.send(harness.Script([]string{connectCall("wiki"), askColour})).asksFor("wiki")
	again := harness.Steps(connectCall("wiki"), "wiki__find {}")
	contains(t, a.post("/v1/conversations/"+a.run+"/messages", object{"input": again, "mode": "steer"}).Raw, a.run)
	a.asksFor("wiki")
	equal(t, "the waits", len(a.rest(psych.StateSuspended).Waits), 1)
	a.logIn("wiki")
	contains(t, a.answer(), "found in wiki")
}
