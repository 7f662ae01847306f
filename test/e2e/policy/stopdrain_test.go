package policy_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/engine/conversation"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// closeInBackground starts to close the runtime, as SIGTERM does. The result waits for the end.
func (n *node) closeInBackground() (wait func()) {
	var closing sync.WaitGroup
	closing.Go(func() {
		ctx, cancel := context.WithTimeout(n.t.Context(), time.Minute)
		defer cancel()
		_ = n.runtime.Close(ctx) // the tests check the calls
	})
	time.Sleep(100 * time.Millisecond)
	return closing.Wait
}

// Each of five refunds takes a second. The process starts to drain during the first, and the user's "Stop" arrives during the second.
func TestDrain_AcceptsOnlyAMessageThatStopsARun(t *testing.T) {
	testenv.Gate(t, "takes seconds")
	input := harness.Script([]string{refundOf(1), refundOf(2), refundOf(3), refundOf(4), refundOf(5)})
	type request struct{ path, body string }
	inChat := func(route chatRoute, text, later string) request {
		return request{route.path, fmt.Sprintf(route.format, text, later, "")}
	}
	start := request{"/v1/runs", fmt.Sprintf(`{"spec":"agent","input":%q,"wait":true}`, input)}
	message := func(fields string) request {
		return request{"/v1/conversations/RUN/messages", `{"input":"Stop",` + fields + `}`}
	}
	overA2A := func(text, fields string) request {
		return request{"/a2a/agent", fmt.Sprintf(`{"jsonrpc":"2.0","id":1,"method":"SendMessage","params":{"message":`+
			`{"messageId":"m%d","role":"ROLE_USER","parts":[{"text":%q}]%s}}}`, len(text), text, fields)}
	}
	const aiSDKStop = `,{"id":"n","role":"user","parts":[{"type":"text","text":"Stop"}]}`
	for name, test := range map[string]struct {
		first, second request
		stops         bool
	}{
		"steer":     {start, message(`"mode":"steer"`), true},
		"interrupt": {start, message(`"mode":"interrupt"`), true},
		"edit":      {start, message(`"replaces":"RUN"`), true},
		"AI SDK":    {inChat(viaAISDK, input, ""), inChat(viaAISDK, input, aiSDKStop), true},
		"AG-UI": {
			inChat(viaAGUI, input, ""),
			request{viaAGUI.path, strings.Replace(inChat(viaAGUI, input, `,{"id":"n","role":"user","content":"Stop"}`).body, `"r"`, `"s"`, 1)},
			true,
		},
		"OpenAI":            {inChat(viaOpenAI, input, ""), inChat(viaOpenAI, input, `,{"role":"user","content":"Stop"}`), true},
		"an edit in a chat": {inChat(viaAISDK, input, ""), inChat(viaAISDK, "Stop", ""), true},
		"A2A":               {overA2A(input, ""), overA2A("Stop", `,"taskId":"RUN"`), true},

		"queue":               {start, message(`"mode":"queue"`), false},
		"another thread":      {start, inChat(viaAISDK, "Stop", ""), false},
		"a reconnecting chat": {inChat(viaAISDK, input, ""), inChat(viaAISDK, input, ""), false},
		"another A2A task":    {overA2A(input, ""), overA2A("Stop", ""), false},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				s := newTill(t, false).declareWrites()
				s.server.On(mcptest.CallOf("refund"), mcptest.Delay(time.Second))
				n := s.start(psych.Options{Store: harness.NewStore(t), DrainTime: 30 * time.Second}).serve()
				// The response to an interrupt ends only when the HTTP server shuts down.
				ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
				defer cancel()
				send := func(r request, run string) response {
					path, body := strings.ReplaceAll(r.path, "RUN", run), strings.ReplaceAll(r.body, "RUN", run)
					got, _ := n.postContext(ctx, "ann", path, body, "Psych-Thread", "t", "Psych-History", "full", "Psych-Disconnect", "continue", "A2A-Version", "1.0")
					return got
				}
				var first sync.WaitGroup
				first.Go(func() { send(test.first, "") })
				time.Sleep(500 * time.Millisecond)
				run := n.newestRoot()
				awaitClose := n.closeInBackground()
				time.Sleep(time.Second)
				got := send(test.second, run)
				first.Wait()
				awaitClose()

				if isRefused := strings.Contains(got.body, "runtime is closed"); isRefused == test.stops {
					t.Errorf("the message got %d %s", got.status, got.body)
				}
				want := 5
				if test.stops {
					want = 2
				}
				if got := len(s.server.Requests("tools/call")); got != want {
					t.Errorf("the server got %d refunds, want %d", got, want)
				}
			})
		})
	}
}

func TestDrain_StartsNoRunForASteeringMessageToAnIdleConversation(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		n := s.start(psych.Options{Store: harness.NewStore(t)})
		id := n.run(s.version, "Hello")
		check(t, bridge.Engine(n.runtime).Drain(t.Context()))
		for _, mode := range []string{"steer", "interrupt"} {
			got := n.post("ann", "/v1/conversations/"+id+"/messages", fmt.Sprintf(`{"input":"Stop","mode":%q}`, mode))
			if got.status != http.StatusServiceUnavailable || n.newestRoot() != id {
				t.Errorf("%s got %d %s", mode, got.status, got.body)
			}
		}
	})
}

func TestStop_RetryAndFollowUpWaitForTheWrite(t *testing.T) {
	for route, body := range map[string]string{"retry": "{}", "follow-up": `{"input":"Hello"}`} {
		for isStopped, want := range map[bool]int{true: http.StatusAccepted, false: http.StatusConflict} {
			harness.Virtual(t, func(t testing.TB) {
				s := newTill(t, false).declareWrites()
				s.server.On(mcptest.CallOf("refund"), mcptest.Delay(4*time.Second))
				n := s.start(psych.Options{Store: harness.NewStore(t)})
				run := must(n.runtime.Start(t.Context(), harness.Acme, s.version, inTurns(refundOf(7))))(t)
				time.Sleep(time.Second)
				if isStopped {
					check(t, n.runtime.As(harness.Acme).Cancel(t.Context(), run.ID()))
				}
				time.Sleep(time.Second)
				sentAt := time.Now()
				got := n.post("ann", "/v1/runs/"+run.ID()+"/"+route, body)
				if hasWaited := time.Since(sentAt) > time.Second; got.status != want || hasWaited != isStopped {
					t.Fatalf("after %v, %s got %d %s", time.Since(sentAt), route, got.status, got.body)
				}
				n.wantNoUnknown(n.newestRoot())
				_, _ = run.Wait(t.Context()) // it may have been aborted
			})
		}
	}
}

// The user regenerates while the backend pays, and the new model requests the payment again.
func TestRegenerate_CountsTheRealOutcomeOfAFunction(t *testing.T) {
	for name, test := range map[string]struct {
		// takes is the time from the Regenerate to the function's result, which never arrives if it is zero.
		takes   time.Duration
		outcome journal.Outcome
		// amount is that of the new call, and warning is what its wait says, or "" if it is not held.
		amount  int64
		warning string
	}{
		"a quick success": {time.Millisecond, journal.OutcomeOK, 1, "This has already run."},
		"a slow success":  {15 * time.Second, journal.OutcomeOK, 1, "This has already run."},
		"a slow failure":  {15 * time.Second, journal.OutcomeError, 1, ""},
		"no result":       {amount: 1, warning: "This may already have run."},
		"another payment": {amount: 2},
	} {
		t.Run(name, func(t *testing.T) {
			withBackend(t, spec.CallOrderStrict, []string{payOf("1")}, func(t testing.TB, s *till, old functionRun) {
				old.wantClaim(1, nil)
				started := only[journal.RunStarted](old.node, old.id)
				engine := bridge.Engine(old.runtime)
				definition := s.version.Spec()
				definition.ClientTools = true
				message := conversation.Message{Conversation: old.id, Branch: true}
				message.Scope = harness.Acme
				message.Version = must(spec.New(definition))(t)
				message.Input = harness.Script([]string{payOf(fmt.Sprint(test.amount))})
				message.ClientTools = started.ClientTools
				message.Supersede = func(ctx context.Context) error { return old.runtime.As(harness.Acme).Cancel(ctx, old.id) }
				repeat := functionRun{old.node, must(engine.Conversations.Send(t.Context(), message))(t).RunID}
				if len(only[journal.RunStarted](old.node, repeat.id).Unknown) == 0 {
					t.Fatal("the new Run has not inherited the call in flight")
				}
				if test.takes > 0 {
					time.AfterFunc(test.takes, func() {
						old.report(1, test.outcome)
						_, _ = old.runtime.Resume(t.Context(), old.id) // as a serving process would
					})
				}
				resumedAt := time.Now()
				repeat.resume()
				if took := time.Since(resumedAt); test.amount != 1 && took > time.Second {
					t.Errorf("a call that repeats nothing has waited %v", took)
				}
				if test.warning != "" {
					repeat.wantOffered()
					if got := gate.RepeatWarning(only[journal.Suspended](old.node, repeat.id)); got != test.warning {
						t.Errorf("the wait says %q", got)
					}
					check(t, old.runtime.Runs().Approve(t.Context(), repeat.id, "", "ann"))
					repeat.resume()
				}
				repeat.wantOffered(test.amount)
				repeat.execute(test.amount)
			})
		})
	}
}
