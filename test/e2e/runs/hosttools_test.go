package runs_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"go.opentelemetry.io/otel/trace"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
	"golang.org/x/oauth2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/faults"
	"github.com/psych-systems/psych-go/internal/core/tracecontext"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
)

func refundTool(fn func(context.Context) (any, error)) psych.HostTool {
	return psych.NewTool("refund", "Refunds.", func(ctx context.Context, _ psych.Scope, _ struct{}) (any, error) { return fn(ctx) })
}

// refundAgent has the tool refund and a deadline of five minutes.
func refundAgent(t testing.TB) spec.Version {
	version, err := psych.ParseSpec("agent.yaml", []byte("{name: agent, model: m, tools: [refund], limits: {deadline: 5m}}"))
	testfail.On(t, err)
	return version
}

// callRefund executes a Run in which the model calls a tool once, with the call ID "a".
func callRefund(t testing.TB, options psych.Options, tool psych.HostTool, start ...psych.StartOption) (runID string, got harness.Transcript) {
	options.Model = psych.UseModel(harness.Play(harness.Ask(harness.Call("a", "refund", `{}`)), harness.Say("done")))
	options.Tools = []psych.HostTool{tool}
	options.Approvals = harness.NoApprovals
	run, err := harness.Start(t, options).Start(t.Context(), harness.Acme, refundAgent(t), "go", start...)
	testfail.On(t, err)
	return run.ID(), harness.Follow(t, run)
}

func TestHostTool_FailureHasTheOutcomeOfAServers(t *testing.T) {
	const unknown, failed = journal.OutcomeUnknown, journal.OutcomeError
	returning := func(err error) func(context.Context) (any, error) {
		return func(context.Context) (any, error) { return nil, err }
	}
	tests := map[string]struct {
		fn              func(context.Context) (any, error)
		write, readOnly journal.Outcome
		takes           time.Duration
	}{
		"error":           {returning(errors.New("no such order")), failed, failed, 0},
		"text of timeout": {returning(errors.New("the timeout field is invalid")), failed, failed, 0},
		"refused request": {returning(&url.Error{Op: "Post", Err: errors.New("connection refused")}), failed, failed, 0},
		"unknown":         {returning(fmt.Errorf("bank: %w", failure.New(failure.KindOutcomeUnknown, "no response", nil))), unknown, unknown, 0},
		"own timeout":     {returning(fmt.Errorf("bank: %w", context.DeadlineExceeded)), unknown, failed, 0},
		"socket timeout":  {returning(&url.Error{Op: "Post", Err: os.ErrDeadlineExceeded}), unknown, failed, 0},
		"panic":           {func(context.Context) (any, error) { panic("planted") }, unknown, failed, 0},
		"invalid result":  {func(context.Context) (any, error) { return make(chan int), nil }, journal.OutcomeOK, failed, 0},
		"plain EOF":       {returning(fmt.Errorf("read the list: %w", io.EOF)), failed, failed, 0},
		"failed lookup":   {returning(&url.Error{Op: "Post", Err: &net.OpError{Op: "dial", Err: &net.DNSError{UnwrapErr: io.EOF}}}), failed, failed, 0},
		"reset in a dial": {returning(&net.OpError{Op: "dial", Err: syscall.ECONNRESET}), failed, failed, 0},
		"reset":           {returning(errors.Join(io.EOF, fmt.Errorf("commit: %w", syscall.ECONNRESET))), unknown, failed, 0},

		"gRPC DeadlineExceeded": {returning(status.Error(codes.DeadlineExceeded, "late")), unknown, failed, 0},
		"gRPC Canceled":         {returning(fmt.Errorf("bank: %w", status.Error(codes.Canceled, "stopped"))), unknown, failed, 0},
		"gRPC Unavailable":      {returning(errors.Join(io.EOF, status.Error(codes.Unavailable, "closing"))), unknown, failed, 0},
		"gRPC large response":   {returning(status.Error(codes.ResourceExhausted, "grpc: received message larger than max (9 vs. 4)")), unknown, failed, 0},
		"gRPC quota":            {returning(status.Error(codes.ResourceExhausted, "over quota")), failed, failed, 0},
		"gRPC rejection":        {returning(status.Error(codes.FailedPrecondition, "the item is Unavailable")), failed, failed, 0},
		"large response":        {returning(failure.New(failure.KindMcpResponseTooLarge, "too large", nil)), unknown, failed, 0},

		"Goexit": {func(context.Context) (any, error) {
			runtime.Goexit()
			return "unreachable", nil
		}, unknown, failed, 0},
		"stall": {func(ctx context.Context) (any, error) {
			<-ctx.Done()
			return nil, errors.New("the driver's own text")
		}, unknown, failed, 4 * time.Minute},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				check := func(tool psych.HostTool, want journal.Outcome) {
					_, got := callRefund(t, psych.Options{}, tool)
					call := got.Finished["a"]
					if got.End.State != journal.StateCompleted || call.Outcome != want || call.DurationMS/1000 != test.takes.Milliseconds()/1000 {
						t.Errorf("the Run is %s, and the call ended %+v; want %s after %s", got.End.State, call, want, test.takes)
					}
					if strings.Contains(call.Result, "verify before repeating") != (want == unknown) || strings.Contains(call.Result, "planted") {
						t.Errorf("the model reads %q for the outcome %s", call.Result, want)
					}
				}
				check(refundTool(test.fn), test.write)
				check(refundTool(test.fn).ReadOnly(), test.readOnly)
			})
		})
	}
}

func TestHostTool_Timeouts(t *testing.T) {
	slow := refundTool(func(ctx context.Context) (any, error) {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(270 * time.Second):
			return "refunded", nil
		}
	})
	tests := map[string]struct {
		tool    psych.HostTool
		outcome journal.Outcome
		seconds int64
	}{
		"own":                         {slow.WithTimeout(10 * time.Second), journal.OutcomeUnknown, 10},
		"longer than the Run":         {slow.WithTimeout(time.Hour), journal.OutcomeUnknown, 240},
		"uninterruptible":             {slow.Uninterruptible(), journal.OutcomeOK, 270},
		"uninterruptible with an own": {slow.Uninterruptible().WithTimeout(10 * time.Second), journal.OutcomeUnknown, 10},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				_, got := callRefund(t, psych.Options{MCP: &psych.MCP{CallTimeout: time.Second, Secrets: harness.Secrets{}}}, test.tool)
				if call := got.Finished["a"]; got.End.State != journal.StateCompleted || call.Outcome != test.outcome || call.DurationMS/1000 != test.seconds {
					t.Errorf("the Run is %s, and the call ended %+v", got.End.State, call)
				}
			})
		})
	}
	if _, err := psych.New(psych.Options{Tools: []psych.HostTool{slow.WithTimeout(-1)}}); err == nil || !strings.Contains(err.Error(), "negative timeout") {
		t.Errorf("a negative timeout gave %v", err)
	}
}

// The Run is suspended for an approval before each call, so the rejection has to outlive the Run's actor.
func TestHostTool_IsRejectedInItsRunUntilTheFunctionReturns(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		var calls atomic.Int32
		release := make(chan struct{})
		refund := refundTool(func(context.Context) (any, error) {
			if calls.Add(1) == 1 {
				<-release
			}
			return "refunded", nil
		}).WithTimeout(time.Second)
		note := psych.NewTool("note", "Notes.", func(context.Context, psych.Scope, struct{}) (string, error) { return "noted", nil })
		turns := []string{"refund", "note", "refund", "note", "refund"}
		port := scripted.Func(func(request model.Request, _ int) (scripted.Turn, error) {
			turn := len(request.Messages) / 2
			if turn == len(turns) {
				return scripted.Turn{Text: "done"}, nil
			}
			return scripted.Turn{ToolCalls: []scripted.Call{{Name: turns[turn], Arguments: "{}"}}}, nil
		})
		store := harness.NewStore(t)
		r := harness.Start(t, psych.Options{Model: psych.UseModel(port), Tools: []psych.HostTool{refund, note}, Store: store})
		agent := harness.Agent(t, func(s *spec.Spec) { s.Tools = []string{"refund", "note"} })
		wait := func(run *psych.Run, err error) psych.Result {
			testfail.On(t, err)
			result, err := run.Wait(t.Context())
			testfail.On(t, err)
			return result
		}
		approve := func(id string, result psych.Result) psych.Result {
			testfail.On(t, r.Runs().Approve(t.Context(), id, result.Waits[0].CallID, "bob"))
			return wait(r.Resume(t.Context(), id))
		}
		run, err := r.Start(t.Context(), harness.Acme, agent, "go")
		result := wait(run, err)
		result = approve(run.ID(), result) // refund stalls
		result = approve(run.ID(), result) // note, after which refund is rejected

		other, err := r.Start(t.Context(), harness.Acme, agent, "go")
		otherResult := wait(other, err)
		approve(other.ID(), otherResult)
		if calls.Load() != 2 {
			t.Errorf("the function was called %d times, want once by each Run", calls.Load())
		}

		close(release)
		time.Sleep(time.Second)
		result = approve(run.ID(), result) // note
		approve(run.ID(), result)          // refund
		records, err := store.Read(t.Context(), run.ID(), 0)
		testfail.On(t, err)
		var outcomes []journal.Outcome
		for _, record := range records {
			if finished, ok := record.Entry.(journal.ToolCallFinished); ok && finished.Name == "refund" {
				outcomes = append(outcomes, finished.Outcome)
			}
		}
		if !slices.Equal(outcomes, []journal.Outcome{journal.OutcomeUnknown, journal.OutcomeRefused, journal.OutcomeOK}) {
			t.Errorf("the outcomes of refund are %v", outcomes)
		}
	})
}

func TestHostTool_ContextCarriesTheSpanOfItsCall(t *testing.T) {
	const caller = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
	harness.Virtual(t, func(t testing.TB) {
		var span trace.SpanContext
		tool := refundTool(func(ctx context.Context) (any, error) {
			span = trace.SpanContextFromContext(ctx)
			return "refunded", nil
		})
		traced := psych.Options{TraceParent: func(runID, callID string) string { // as package telemetry sets it
			traceparent, _ := tracecontext.Format(tracecontext.Run{ID: runID}.Call(callID, 1))
			return traceparent
		}}
		callerSpan := tracecontext.Parse(caller, "")

		id, _ := callRefund(t, traced, tool)
		if want := (tracecontext.Run{ID: id}).Call("a", 1); !span.Equal(want) {
			t.Errorf("the span is %v, want %v", span, want)
		}
		id, _ = callRefund(t, traced, tool, psych.TracedBy(caller, ""))
		if span.TraceID() != callerSpan.TraceID() || span.SpanID() != (tracecontext.Run{ID: id}).CallSpanID("a") {
			t.Errorf("in a caller's trace, the span is %v", span)
		}
		callRefund(t, psych.Options{}, tool, psych.TracedBy(caller, ""))
		if !span.Equal(callerSpan) {
			t.Errorf("without tracing, the span is %v, want the caller's", span)
		}
		callRefund(t, psych.Options{}, tool)
		if span.IsValid() {
			t.Errorf("without tracing or a caller, the span is %v", span)
		}
	})
}

// explode is the function that the stack of a logged panic must show.
func explode() { panic("planted") }

type explodingPolicy struct{}

func (explodingPolicy) Decide(context.Context, approval.Call) (approval.Verdict, error) {
	explode()
	return approval.Verdict{}, nil
}

type explodingSource struct{}

func (explodingSource) Token() (*oauth2.Token, error) {
	explode()
	return &oauth2.Token{}, nil
}

func TestPanic_IsLoggedOnceWithRunValueAndStack(t *testing.T) {
	fine := refundTool(func(context.Context) (any, error) { return "refunded", nil })
	start := func(t testing.TB, options psych.Options, agent spec.Version, start ...psych.StartOption) (string, harness.Transcript) {
		run, err := harness.Start(t, options).Start(t.Context(), harness.Acme, agent, "go", start...)
		testfail.On(t, err)
		return run.ID(), harness.Follow(t, run)
	}
	tests := map[string]func(testing.TB, psych.Options) (string, harness.Transcript){
		"tool": func(t testing.TB, options psych.Options) (string, harness.Transcript) {
			return callRefund(t, options, refundTool(func(context.Context) (any, error) {
				explode()
				return "unreachable", nil
			}))
		},
		"policy": func(t testing.TB, options psych.Options) (string, harness.Transcript) {
			options.Policy = explodingPolicy{}
			return callRefund(t, options, fine)
		},
		"TraceParent": func(t testing.TB, options psych.Options) (string, harness.Transcript) {
			options.TraceParent = func(string, string) string {
				explode()
				return ""
			}
			return callRefund(t, options, fine)
		},
		"model": func(t testing.TB, options psych.Options) (string, harness.Transcript) {
			options.Model = psych.UseModel(scripted.Func(func(model.Request, int) (scripted.Turn, error) {
				explode()
				return scripted.Turn{}, nil
			}))
			return start(t, options, harness.Agent(t, nil))
		},
		"OnText": func(t testing.TB, options psych.Options) (string, harness.Transcript) {
			options.Model = psych.UseModel(scripted.New(scripted.Turn{Text: "done"}))
			return start(t, options, harness.Agent(t, nil), psych.OnText(func(string) { explode() }))
		},
		"token source": func(t testing.TB, options psych.Options) (string, harness.Transcript) {
			sources := &secret.TokenSources{}
			sources.Set(harness.Acme, "token", "ann", explodingSource{})
			options.MCP = &psych.MCP{Secrets: sources}
			options.Model = psych.UseModel(scripted.New(scripted.Turn{Text: "done"}))
			server := harness.ServerSpec(mcptest.NewServer(t))
			server.Credential = "token"
			return start(t, options, harness.Agent(t, nil, server))
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				core, logs := observer.New(zap.ErrorLevel)
				id, got := test(t, psych.Options{Logger: zap.New(core)})
				entries := logs.FilterMessageSnippet("panicked").All()
				if len(entries) != 1 {
					t.Fatalf("logged %v", logs.All())
				}
				fields := entries[0].ContextMap()
				reason := "planted"
				if name == "token source" {
					reason = "a value of type string, which is omitted because it may contain a secret"
				}
				if fields["run"] != id || fields["reason"] != reason || !strings.Contains(fmt.Sprint(fields["stack"]), "runs_test.explode") {
					t.Errorf("logged %v", fields)
				}
				if (name == "tool" || name == "policy") && fields["tool"] != "refund" {
					t.Errorf("the entry does not name the tool: %v", fields)
				}
				if recorded := fmt.Sprint(got.Finished["a"].Result, got.Finished["a"].Error, got.End.Error); strings.Contains(recorded, "planted") {
					t.Errorf("the records have the value: %s", recorded)
				}
			})
		})
	}
}

func TestModel_GoexitFailsTheRunImmediately(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		port := scripted.Func(func(model.Request, int) (scripted.Turn, error) {
			runtime.Goexit()
			return scripted.Turn{}, nil
		})
		started := time.Now()
		got := harness.RunAgent(t, harness.Start(t, psych.Options{Model: psych.UseModel(port)}), harness.Agent(t, nil))
		if got.End.State != journal.StateFailed || got.End.Error.Kind != failure.KindInternal || time.Since(started) > time.Second {
			t.Errorf("the Run ended %+v after %s", got.End, time.Since(started))
		}
	})
}

func TestKillChild_ReachesOnSupervision(t *testing.T) {
	for line, want := range map[string][]string{
		"kill-child runs Drive #1 run":              {"run stopped"},
		"kill-child pool CallTool #1 connection":    {"connection stopped"},
		"kill-child connection CallTool #1 catalog": {"catalog stopped"},
		"kill-child connection CallTool #2 catalog": nil, // never injected, so actors stop only at shutdown
	} {
		t.Run(line, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				var mu sync.Mutex
				var events []string
				r := harness.Start(t, psych.Options{
					Model:  psych.UseModel(harness.Play(harness.Ask(harness.Call("a", "crm__find", `{}`)), harness.Say("done"))),
					MCP:    &psych.MCP{Secrets: harness.Secrets{}},
					Faults: faults.New(t, faults.Replay("seed 1\n"+line)),
					OnSupervision: func(event psych.Supervision) {
						mu.Lock()
						defer mu.Unlock()
						events = append(events, event.Actor+" "+string(event.Decision))
					},
				})
				server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", nil)))
				server.On("tools/call", mcptest.Delay(time.Second)) // so that the Run cannot finish before it is killed
				harness.RunAgent(t, r, harness.Agent(t, nil, harness.ServerSpec(server)))
				time.Sleep(time.Hour) // the pool closes the idle connection
				testfail.On(t, r.Close(t.Context()))
				mu.Lock()
				defer mu.Unlock()
				if !slices.Equal(events, want) {
					t.Errorf("the events are %q, want %q", events, want)
				}
			})
		})
	}
}
