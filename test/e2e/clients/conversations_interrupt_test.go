package clients_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/engine/admission"
	"github.com/psych-systems/psych-go/internal/engine/conversation"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// expectNoTurn checks that a Run was aborted before it sent anything to the model.
func (f *conversationFixture) expectNoTurn(id string) {
	f.t.Helper()
	f.expect(id, journal.StateAborted, "")
	if state := f.state(id); state.Turn > 0 || state.Cancelled.By != harness.Acme.Principal {
		f.t.Errorf("run %s had %d turns, and was cancelled by %q", id, state.Turn, state.Cancelled.By)
	}
}

func (f *conversationFixture) state(id string) *journal.State {
	records, err := f.Runs().Records(f.t.Context(), id, 0)
	f.check(err)
	state, err := journal.Fold(slices.Values(records))
	f.check(err)
	return state
}

// finishSilently ends a suspended Run as a process would that is killed directly after the commit.
func (f *conversationFixture) finishSilently(id string) {
	state := f.state(id)
	var end []journal.Record
	for i, entry := range journal.Settle(state, journal.RunFinished{State: journal.StateAborted}) {
		end = append(end, journal.Record{RunID: id, Seq: state.Seq + int64(i) + 1, At: time.Now(), Entry: entry})
	}
	f.check(f.options.Store.Append(f.t.Context(), id, state.Seq, end))
}

func TestInterrupt_AbortsQueuedRunsAndReadsTheirMessages(t *testing.T) {
	bothStores(t, func(f *conversationFixture) {
		first := f.send("", "slow")
		refund, withdrawn, other := f.send(first, "call pay"), f.send(first, "never"), f.send(first, "c")
		deleted := f.send(first, "never")
		f.cancel(withdrawn)
		f.cancel(deleted)
		f.check(f.Runs().Delete(f.t.Context(), deleted, "ann"))
		sent := time.Now()
		stop := f.send(first, "stop", psych.Interrupt())
		f.expect(stop, journal.StateCompleted, "slow,call pay,c,stop")
		if waited := time.Since(sent); waited > time.Second || stop == deleted {
			f.t.Errorf("the interrupt %s took %s of virtual time", stop, waited)
		}
		f.expect(first, journal.StateAborted, "")
		f.expectNoTurn(refund)
		f.expectNoTurn(other)
		f.expectLine(first, first, refund, other, stop)
	})
}

// The user sends the queued messages together with the interrupt, and no response to them has started.
func TestInterrupt_DoesNotMarkQueuedMessagesAsStopped(t *testing.T) {
	durable(t, nil, func(f *conversationFixture) {
		first := f.send("", "call pay")
		f.send(first, "b")
		f.send(first, "c")
		f.rests(f.send(first, "also d", psych.Interrupt()), journal.StateCompleted, 0)
		messages := f.model.request().Messages
		var read []string
		for _, message := range messages[len(messages)-4:] {
			read = append(read, message.Text)
		}
		equal(f.t, "the last messages", strings.Join(read, "|"), runlog.Stopped().Text+"|b|c|also d")
	})
}

func TestInterrupt_ReachesQueueWhoseRunHasJustEnded(t *testing.T) {
	durable(t, nil, func(f *conversationFixture) {
		go func() { _ = f.Serve(f.t.Context()) }()
		first := f.send("", "call pay")
		queued := f.send(first, "b")
		f.finishSilently(first)
		f.expect(f.admit(first, "stop", psych.Interrupt()), journal.StateCompleted, "call pay,The call was not made.,b,stop")
		f.expectNoTurn(queued)
	})
}

func TestInterrupt_PrecedesLaterSteering(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		f := newConversationFixture(t, harness.NewStore(t), nil)
		first := f.send("", "call pay")
		f.check(f.Close(t.Context()))
		options := f.options
		options.Model = psych.Options{}.Model // the queue stands still, because this runtime cannot execute it
		f.Runtime = harness.Start(t, options)
		f.send(first, "b")
		stop := f.send(first, "stop", psych.Interrupt())
		if steered := f.send(first, "also", psych.Steer()); steered != stop {
			t.Errorf("the steering message went to %s instead of %s", steered, stop)
		}
		f.Runtime = harness.Start(t, f.options)
		go func() { _ = f.Serve(t.Context()) }()
		f.expect(stop, journal.StateCompleted, "call pay,The call was not made.,b,stop,also")
	})
}

func TestQueuedRun_StartsWithinLeaseOfLostWakeUp(t *testing.T) {
	const lease = 2 * time.Second
	for _, waited := range []time.Duration{0, 41 * time.Second} {
		durable(t, func(o *psych.Options, _ *spec.Spec) { o.Lease = lease }, func(f *conversationFixture) {
			first := f.send("", "call pay")
			second := f.send(first, "b")
			f.check(f.Close(f.t.Context()))
			f.Runtime = harness.Start(f.t, f.options)
			go func() { _ = f.Serve(f.t.Context()) }()
			time.Sleep(waited)
			if seq := f.state(second).Seq; seq != 2 {
				f.t.Errorf("the waiting message has %d records", seq)
			}
			f.finishSilently(first)
			ended := time.Now()
			f.expect(second, journal.StateCompleted, "call pay,The call was not made.,b")
			if late := time.Since(ended); late > lease {
				f.t.Errorf("after a wait of %s, the message started %s late", waited, late)
			}
		})
	}
}

func TestDelete_DoesNotFreeRunID(t *testing.T) {
	bothStores(t, func(f *conversationFixture) {
		go func() { _ = f.Serve(f.t.Context()) }()
		first, failed := f.send("", "a"), f.send("", "slow")
		f.send(failed, "stop", psych.Interrupt())
		f.expect(failed, journal.StateAborted, "")
		close(f.model.release)
		thread := func(message conversation.Message) string {
			message.Scope, message.Version, message.Input = harness.Acme, f.version, "b"
			delivered, err := bridge.Engine(f.Runtime).Conversations.Send(f.t.Context(), message)
			f.check(err)
			if newest, err := bridge.Engine(f.Runtime).Conversations.Newest(f.t.Context(), harness.Acme, delivered.Conversation); newest == nil || newest.RunID != delivered.RunID {
				f.t.Errorf("the conversation ends with %+v, %v", newest, err)
			}
			_, err = f.Resume(f.t.Context(), delivered.RunID)
			f.check(err)
			return delivered.RunID
		}
		for name, send := range map[string]func() string{
			"message": func() string { return f.send(first, "b") },
			"thread":  func() string { return thread(conversation.Message{Thread: "t"}) },
			"branch": func() string {
				return thread(conversation.Message{Conversation: first, Branch: true, Request: admission.Request{Follows: first, Key: "k"}})
			},
			"retry": func() string {
				retry, err := f.Retry(f.t.Context(), failed, spec.Version{})
				f.check(err)
				return retry.ID()
			},
		} {
			var used []string
			for range 3 {
				id := send()
				if result, err := f.Wait(f.t.Context(), id); err != nil || result.Text == "b,b" || slices.Contains(used, id) {
					f.t.Errorf("%s: run %s after %v has %q, %v", name, id, used, result.Text, err)
				}
				used = append(used, id)
				synctest.Wait()
				f.check(f.Runs().Delete(f.t.Context(), id, "ann"))
			}
		}
	})
}
