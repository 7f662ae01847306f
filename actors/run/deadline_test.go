package run_test

import (
	"context"
	"reflect"
	"sync/atomic"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/psych-systems/psych-go/actors/run"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/async"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
)

const defaultDeadline = 10 * time.Minute

// dropDeadlineTimer discards the message of the deadline's timer, so that every other event arrives before it.
func dropDeadlineTimer(next actor.ReceiverFunc) actor.ReceiverFunc {
	return func(ctx actor.ReceiverContext, envelope *actor.MessageEnvelope) {
		if done, ok := envelope.Message.(*async.Done); ok {
			message := reflect.ValueOf(done).Elem().FieldByName("message").Elem()
			if message.IsValid() && message.Type().Name() == "deadlinePassed" {
				return
			}
		}
		next(ctx, envelope)
	}
}

// timedModel counts its requests, and delays the final response until answerAt.
type timedModel struct {
	serverDeps
	answerAt time.Time
	requests atomic.Int64
}

func (m *timedModel) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	if m.requests.Add(1) > 1 {
		time.Sleep(time.Until(m.answerAt))
	}
	return m.serverDeps.Generate(ctx, request, onText)
}

func TestRun_StartsNoTurnAfterItsDeadline(t *testing.T) {
	tests := map[string]struct {
		// resultAfter and answerAfter are when the call's result and the final response arrive, from the Run's start.
		resultAfter, answerAfter time.Duration
		// clockJump shifts the Run's clock during the call.
		clockJump time.Duration
		want      failure.Kind
		requests  int64
	}{
		"result at the deadline":        {resultAfter: defaultDeadline, want: failure.KindDeadlineExceeded, requests: 1},
		"result just before it":         {resultAfter: defaultDeadline - time.Second, requests: 2},
		"final response at it":          {resultAfter: time.Second, answerAfter: defaultDeadline, requests: 2},
		"clock jumps past the deadline": {resultAfter: time.Second, clockJump: time.Hour, requests: 2},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				start := time.Now()
				port := &timedModel{answerAt: start.Add(test.answerAfter)}
				var offset atomic.Int64
				r := startLeasedRun(t, func(deps *run.Deps) {
					deps.Model = port
					deps.Clock = func() time.Time { return time.Now().Add(time.Duration(offset.Load())) }
					deps.CallTimeout = time.Hour
					deps.Lease = 0
					deps.LeaseUntil = nil
					deps.Middleware = []actor.ReceiverMiddleware{dropDeadlineTimer}
				})
				call := <-r.calls
				offset.Store(int64(test.clockJump))
				time.Sleep(time.Until(start.Add(test.resultAfter)))
				r.system.Root.Send(r.actor, &messages.CallDone{CallId: call.GetCallId(), Sent: true, Result: &messages.ToolResult{Text: "paid"}})
				time.Sleep(2 * defaultDeadline)

				log, err := r.store.Read(t.Context(), "run_1", 0)
				testfail.On(t, err)
				finished, ok := log[len(log)-1].Entry.(journal.RunFinished)
				if !ok {
					t.Fatalf("the last record is %+v", log[len(log)-1].Entry)
				}
				var got failure.Kind
				if finished.Error != nil {
					got = finished.Error.Kind
				}
				if requests := port.requests.Load(); got != test.want || requests != test.requests {
					t.Errorf("the Run ended with %q after %d model requests, want %q after %d", got, requests, test.want, test.requests)
				}
				if recorded := outcomes(log); recorded[journal.OutcomeOK] != 1 || len(recorded) != 1 {
					t.Errorf("the call has the outcomes %v", recorded)
				}
			})
		})
	}
}
