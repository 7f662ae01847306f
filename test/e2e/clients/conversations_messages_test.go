package clients_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/engine/admission"
	"github.com/psych-systems/psych-go/internal/engine/conversation"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

func (f *conversationFixture) expectLine(conversation string, want ...string) {
	f.t.Helper()
	if line, err := f.Runs().Line(f.t.Context(), conversation); err != nil || !slices.Equal(line, want) {
		f.t.Fatalf("line = %v, %v; want %v", line, err, want)
	}
}

func TestSend_QueuesInOrderWithoutDelay(t *testing.T) {
	bothStores(t, func(f *conversationFixture) {
		first := f.send("", "slow")
		second, third := f.send(first, "b"), f.send(first, "c")
		released := time.Now()
		close(f.model.release)
		f.expect(third, journal.StateCompleted, "slow,b,c")
		if waited := time.Since(released); waited > time.Second {
			f.t.Errorf("the queue took %s of virtual time, so it waited for a timer", waited)
		}
		fourth := f.send(second, "d")
		f.expect(fourth, journal.StateCompleted, "slow,b,c,d")
		f.expectLine(first, first, second, third, fourth)
	})
}

func TestSend_QueueTimeDoesNotCountTowardDeadline(t *testing.T) {
	durable(t, func(_ *psych.Options, s *spec.Spec) { s.Limits.Deadline = time.Minute }, func(f *conversationFixture) {
		first := f.send("", "call pay")
		second := f.send(first, "b", psych.Attach(model.Part{Type: model.PartText, Text: "note"}))
		time.Sleep(3 * time.Minute)
		if err := f.Runs().Cancel(f.t.Context(), first, "ann"); err != nil {
			f.t.Fatal(err)
		}
		f.expect(second, journal.StateCompleted, "call pay,The call was not made.,b\nnote")
	})
}

func TestSteer_ReachesRunThatWasAboutToComplete(t *testing.T) {
	bothStores(t, func(f *conversationFixture) {
		first := f.send("", "slow")
		streamed := make(chan string)
		go func() {
			var text strings.Builder
			for event := range f.Events(f.t.Context(), first, 0) {
				if text.WriteString(event.Text); event.Type == psych.EventTextReset {
					text.WriteString("[reset]")
				}
			}
			streamed <- text.String()
		}()
		for range 2 {
			if id := f.send(first, "also", psych.Steer(), psych.Key("k")); id != first {
				f.t.Fatalf("the message went to %s", id)
			}
		}
		close(f.model.release)
		if result := f.expect(first, journal.StateCompleted, "slow,also"); !slices.Equal(result.EarlierAnswers, []string{"slow"}) {
			f.t.Errorf("earlier answers = %q", result.EarlierAnswers)
		}
		if text := <-streamed; text != "slow"+"slow,also" {
			f.t.Errorf("streamed %q", text)
		}
		if id := f.send(first, "also", psych.Steer(), psych.Key("k")); id != first {
			f.t.Errorf("a late repetition started %s", id)
		}
		f.expect(f.send(first, "next", psych.Steer()), journal.StateCompleted, "slow,also,next")
	})
}

func TestSteer_QueuesIfNoTurnIsLeft(t *testing.T) {
	durable(t, func(_ *psych.Options, s *spec.Spec) { s.Limits.MaxTurns = 1 }, func(f *conversationFixture) {
		first := f.send("", "slow")
		second := f.send(first, "also", psych.Steer())
		close(f.model.release)
		f.expect(first, journal.StateCompleted, "slow")
		f.expect(second, journal.StateCompleted, "slow,also")
	})
}

func TestSteer_QueuesIfItBringsOtherInstructions(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		f := newConversationFixture(t, nil, nil)
		first := f.send("", "slow", psych.Instructions("In English."))
		same, other := f.send(first, "b", psych.Steer(), psych.Instructions("In English.")), f.send(first, "c", psych.Steer(), psych.Instructions("In French."))
		close(f.model.release)
		f.expect(other, journal.StateCompleted, "slow,b,c")
		if system := f.model.request().System; same != first || other == first || !strings.Contains(system, "In French.") {
			t.Errorf("the messages to %s went to %s and %s, and the model read %q", first, same, other, system)
		}
	})
}

func TestSteer_WaitsWithSuspendedRun(t *testing.T) {
	durable(t, nil, func(f *conversationFixture) {
		first := f.send("", "call pay")
		picture := model.Part{Type: model.PartFile, MediaType: "text/plain", Data: []byte("attached")}
		f.send(first, "also", psych.Steer(), psych.Attach(picture))
		run, err := f.Resume(f.t.Context(), first)
		if err != nil {
			f.t.Fatal(err)
		}
		held, err := run.Wait(f.t.Context())
		if len(held.Waits) != 1 {
			f.t.Fatalf("result = %+v, %v", held, err)
		}
		if err := f.Runs().Approve(f.t.Context(), first, "", "bob", psych.Seen(held.Seq)); err != nil {
			f.t.Fatal(err)
		}
		if result, err := run.Wait(f.t.Context()); !strings.HasPrefix(result.Text, "call pay,paid,also") {
			f.t.Fatalf("result = %+v, %v", result, err)
		}
		if parts := f.model.request().Messages[3].Parts; string(parts[1].Data) != "attached" {
			f.t.Errorf("the model received %+v", parts)
		}
	})
}

func TestSteer_SurvivesCancellationOfItsRun(t *testing.T) {
	durable(t, nil, func(f *conversationFixture) {
		first := f.send("", "slow")
		f.send(first, "also", psych.Steer())
		f.expect(f.send(first, "stop", psych.Interrupt()), journal.StateCompleted, "slow,also,stop")
		retry, err := f.Retry(f.t.Context(), first, spec.Version{})
		if err != nil {
			f.t.Fatal(err)
		}
		f.expect(retry.ID(), journal.StateCompleted, "slow,also")
	})
}

func TestCancel_WithdrawsQueuedMessage(t *testing.T) {
	bothStores(t, func(f *conversationFixture) {
		first := f.send("", "slow")
		second, third := f.send(first, "b"), f.send(first, "c")
		if err := f.Runs().Cancel(f.t.Context(), second, "ann"); err != nil {
			f.t.Fatal(err)
		}
		if _, err := f.Start(f.t.Context(), harness.Acme, f.version, "x", psych.Following(second)); failure.KindOf(err) != failure.KindInvalidArguments {
			f.t.Errorf("a follow-up skipped an unfinished Run: %v", err)
		}
		close(f.model.release)
		f.expect(third, journal.StateCompleted, "slow,c")
		f.expectLine(first, first, third)
		if _, err := f.Retry(f.t.Context(), second, spec.Version{}); failure.KindOf(err) != failure.KindInvalidArguments {
			f.t.Errorf("Retry = %v", err)
		}
	})
}

func TestSend_LimitsQueueAndChecksScopeAndKey(t *testing.T) {
	durable(t, nil, func(f *conversationFixture) {
		first := f.send("", "slow")
		for i := range 32 {
			f.send(first, "m", psych.Key(fmt.Sprint(i)))
		}
		ctx := f.t.Context()
		if _, err := f.Send(ctx, harness.Acme, first, f.version, "m"); !errors.Is(err, conversation.ErrQueueFull) {
			f.t.Errorf("message 33: %v", err)
		}
		f.send(first, "m", psych.Key("7"))
		if _, err := f.Send(ctx, harness.Acme, first, f.version, "other", psych.Key("7")); failure.KindOf(err) != failure.KindInvalidArguments {
			f.t.Errorf("reused key: %v", err)
		}
		for _, scope := range []messages.Scope{{Tenant: "acme", Principal: "bob"}, {Tenant: "other", Principal: "ann"}} {
			if _, err := f.Send(ctx, scope, first, f.version, "m", psych.Steer()); !errors.Is(err, conversation.ErrUnknown) {
				f.t.Errorf("%v: %v", scope, err)
			}
		}
		if _, err := f.Start(ctx, harness.Acme, f.version, "m", psych.Steer()); failure.KindOf(err) != failure.KindInvalidArguments {
			f.t.Errorf("Start with Steer: %v", err)
		}
	})
}

func TestSend_DeliversConcurrentMessagesOnceFromAnyProcess(t *testing.T) {
	durable(t, nil, func(f *conversationFixture) { f.expectDeliveredOnce(harness.Start(f.t, f.options)) })
}

func TestQueuedRun_StartsIfItsWakeUpIsLost(t *testing.T) {
	durable(t, nil, func(f *conversationFixture) {
		first := f.send("", "call pay")
		second := f.send(first, "b")
		time.Sleep(3 * time.Minute)
		if queued, _ := f.Runs().Records(f.t.Context(), second, 0); len(queued) != 2 {
			f.t.Errorf("the waiting message has %d records, want its start and one wait", len(queued))
		}
		if load, err := f.Load(f.t.Context()); err != nil || load.Waiting != 0 {
			f.t.Errorf("the waiting message counts as runnable: %+v, %v", load, err)
		}
		f.finishSilently(first)
		f.expect(second, journal.StateCompleted, "call pay,The call was not made.,b")
		if err := f.Runs().Delete(f.t.Context(), first, "ann"); err != nil {
			f.t.Fatal(err)
		}
		f.expect(f.send(first, "c"), journal.StateCompleted, "call pay,The call was not made.,b,c")
	})
}

func TestLine_FollowsNewestBranch(t *testing.T) {
	bothStores(t, func(f *conversationFixture) {
		first := f.send("", "a")
		f.expect(f.send(first, "b"), journal.StateCompleted, "a,b")
		edited, err := f.Start(f.t.Context(), harness.Acme, f.version, "B", psych.Following(first))
		if err != nil {
			f.t.Fatal(err)
		}
		last := f.send(first, "c")
		f.expect(last, journal.StateCompleted, "a,B,c")
		f.expectLine(first, first, edited.ID(), last)
	})
}

func TestThread_IsCreatedOnceAndBranches(t *testing.T) {
	durable(t, nil, func(f *conversationFixture) {
		go func() { _ = f.Serve(f.t.Context()) }()
		send := func(input string, branch bool, follows string) conversation.Delivery {
			delivered, err := bridge.Engine(f.Runtime).Conversations.Send(f.t.Context(), conversation.Message{Thread: "t", Branch: branch, Request: admission.Request{
				Scope: harness.Acme, Version: f.version, Input: input, Key: input, Follows: follows, Imported: []model.Message{{Role: model.RoleUser, Text: "old"}},
			}})
			if err != nil {
				f.t.Fatal(err)
			}
			return delivered
		}
		first := send("a", false, "")
		if first.Conversation != conversation.ThreadID(harness.Acme, "agent", "t") {
			f.t.Errorf("delivery = %+v", first)
		}
		f.expect(send("b", false, "").RunID, journal.StateCompleted, "old,a,b")
		if again := send("a", false, ""); !again.Repeated || again.RunID != first.RunID {
			f.t.Errorf("repetition = %+v", again)
		}
		f.expect(send("B", true, first.RunID).RunID, journal.StateCompleted, "old,a,B")
		restarted := send("A", true, "")
		f.expect(restarted.RunID, journal.StateCompleted, "old,A")
		if again := send("A", false, ""); !again.Repeated || again.RunID != restarted.RunID {
			f.t.Errorf("repetition = %+v", again)
		}
		f.expectLine(first.Conversation, restarted.RunID)
	})
}
