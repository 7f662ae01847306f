package policy_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/spec"
)

const (
	debit  = `crm__pay {"q":"debit"}`
	credit = `crm__pay {"q":"credit"}`
)

func (n *auditedNode) admit(input string) string {
	n.t.Helper()
	return must(n.runtime.Admit(n.t.Context(), harness.Acme, n.version, input))(n.t)
}

// wantSteps checks the starts and the outcomes of a Run's calls, in the order of their records.
func (n *auditedNode) wantSteps(id string, want ...string) {
	n.t.Helper()
	var got []string
	for _, entry := range entries[journal.Entry](n.node, id) {
		switch entry := entry.(type) {
		case journal.ToolCallStarted:
			got = append(got, string(entry.Arguments))
		case journal.ToolCallFinished:
			got = append(got, strings.TrimSpace(string(entry.Outcome)+" "+entry.Rule))
		}
	}
	if !slices.Equal(got, want) {
		n.t.Errorf("the Run has %q, want %q", got, want)
	}
}

func (n *auditedNode) wantWaitForFeed(id string) {
	n.t.Helper()
	retries := entries[journal.RetryScheduled](n.node, id)
	if len(retries) == 0 || retries[0].Dependency != journal.DependencyAuditFeed || strings.Contains(retries[0].Because, "private") {
		n.t.Errorf("the Run's retries are %+v", retries)
	}
}

func TestAuditOutage_StopsOnlyWrites(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		const reason = "the audit feed cannot be written (no space left on device), so only read-only tools are called"
		var notes atomic.Int32
		note := psych.NewTool("note", "Writes.", func(context.Context, psych.Scope, struct{}) (string, error) {
			return fmt.Sprint("note ", notes.Add(1)), nil
		})
		n := startAudited(t, psych.Options{Approvals: withoutApprovals, Tools: []psych.HostTool{note}}, func(s *spec.Spec) { s.Tools = append(s.Tools, "note") })
		n.feed.isFull.Store(true)

		start := time.Now()
		unaffected := n.chat("crm__find {}", harness.WriteFile("/files/a", "a"), helperCall("crm__find {}"))
		if strings.Contains(unaffected.Text, "audit") || strings.Count(unaffected.Text, "found") != 2 || time.Since(start) >= time.Second {
			t.Errorf("after %v, a chat without writes has %q", time.Since(start), unaffected.Text)
		}
		n.send(200, "ann", "GET /v1/runs/"+unaffected.RunID, "")
		wantContains(t, n.call(client{token: "ann", spec: "agent"}, "crm__pay", `{}`).Raw, "the call was not sent, because the audit feed cannot be written")
		ofServer := n.admit(harness.Steps(payCall))
		ofHelper := n.admit(harness.Steps(helperCall(payCall)))
		ofHost := n.admit(harness.Steps("note {}"))
		ofFunction := n.send(202, "ann", "POST /v1/runs", fmt.Sprintf(
			`{"spec":"agent","input":%q,"tools":[{"name":"book"}]}`, harness.Steps("client__book {}"))).Get("run_id").Str
		time.Sleep(3 * time.Minute)
		for _, id := range []string{ofServer, ofHelper + "-1", ofHost, ofFunction} {
			n.wantWaitForFeed(id)
		}
		if got := n.send(503, "", "GET /readyz", "").Get(`checks.#(what=="audit").why`).Str; got != reason {
			t.Errorf("the reason is %q", got)
		}
		wantContains(t, n.send(200, "", "GET /readyz?exclude=model", "").Get("warnings").Raw, reason)
		if offered := entries[journal.Suspended](n.node, ofFunction); n.writes.Load()+notes.Load() != 0 || len(offered) > 0 {
			t.Errorf("%d writes were sent, and %d functions offered", n.writes.Load()+notes.Load(), len(offered))
		}

		n.feed.isFull.Store(false)
		wantContains(t, n.result(ofServer).Text, "paid")
		wantContains(t, n.result(ofHelper).Text, "paid")
		wantContains(t, n.result(ofHost).Text, "note 1")
		if waits := n.result(ofFunction).Waits; len(waits) != 1 || n.writes.Load() != 2 {
			t.Errorf("after %d writes, the function's Run waits for %+v", n.writes.Load(), waits)
		}
		time.Sleep(3 * time.Second)
		n.send(200, "", "GET /readyz", "")
	})
}

func TestAuditOutage_KeepsTheOrderAndTheApprovals(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		n := startAudited(t, psych.Options{Approvals: approval.Rules{Always: []string{"crm__pay"}}}, nil)
		waiting := n.result(n.admit(harness.Script([]string{debit, credit})))
		n.feed.isFull.Store(true)
		for _, wait := range waiting.Waits {
			n.send(200, "cho", "POST /v1/runs/"+waiting.RunID+"/approve", fmt.Sprintf(`{"call_id":%q}`, wait.CallID))
		}
		time.Sleep(2 * time.Minute)
		n.wantSteps(waiting.RunID, `{"q":"debit"}`)

		n.feed.isFull.Store(false)
		n.result(waiting.RunID)
		n.wantSteps(waiting.RunID, `{"q":"debit"}`, "ok", `{"q":"credit"}`, "ok")
		n.wantLines("call", "event by outcome", "call.start cho", "call.end cho ok", "call.start cho", "call.end cho ok")
	})
}

func TestAuditOutage_FunctionIsNotOfferedBeforeAnEarlierOne(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		n := startAudited(t, psych.Options{Approvals: withoutApprovals}, nil)
		n.feed.isFull.Store(true)
		id := n.send(202, "ann", "POST /v1/runs", fmt.Sprintf(`{"spec":"agent","input":%q,"tools":[{"name":"book"}]}`,
			harness.Script([]string{`client__book {"n":1}`, `client__book {"n":2}`}))).Get("run_id").Str
		time.Sleep(time.Minute)
		n.wantSteps(id, `{"n":1}`)
		n.feed.isFull.Store(false)
		if waits := n.result(id).Waits; len(waits) != 2 {
			t.Errorf("the Run waits for %+v", waits)
		}
	})
}

func TestAuditOutage_RunThatCannotWaitRefusesTheLaterWrites(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		n := startAudited(t, psych.Options{Approvals: withoutApprovals, Store: memory.New(10)}, nil)
		n.feed.failsOnce.Store(true)
		run := must(n.runtime.Start(t.Context(), harness.Acme, n.version, harness.Script([]string{debit, "crm__find {}", credit})))(t)
		wantContains(t, n.result(run.ID()).Text, "the audit feed could not be written for the earlier call of crm__pay")
		n.wantSteps(run.ID(), `{"q":"debit"}`, "refused @audit", "refused", "{}", "ok")
	})
}

func TestAuditOutage_AnotherProcessSendsTheWrite(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		n := startAudited(t, psych.Options{Approvals: withoutApprovals}, nil)
		n.feed.isFull.Store(true)
		options := n.options
		options.Audit = otherDisk{n.feed}
		go harness.Start(t, options).Serve(t.Context())
		for range 10 {
			run := must(n.runtime.Start(t.Context(), harness.Acme, n.version, harness.Steps(payCall)))(t)
			wantContains(t, n.result(run.ID()).Text, "paid")
			released := slices.DeleteFunc(entries[journal.RetryScheduled](n.node, run.ID()), func(retry journal.RetryScheduled) bool { return retry.Owner != "" })
			if len(released) != 1 {
				t.Errorf("the Run was released %d times before the other process claimed it", len(released))
			}
		}
		n.feed.isFull.Store(false)
	})
}

func TestAuditOutage_OfTwoProcessesSendsEachWriteOnce(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		n := startAudited(t, psych.Options{Approvals: withoutApprovals}, nil)
		n.feed.isFull.Store(true)
		go harness.Start(t, n.options).Serve(t.Context())
		cancelled := n.admit(harness.Steps(payCall))
		resumed := n.admit(harness.Script([]string{debit, credit}))
		time.Sleep(time.Minute)
		check(t, n.runtime.As(harness.Acme).Cancel(t.Context(), cancelled))
		n.result(cancelled)
		n.wantSteps(resumed, `{"q":"debit"}`)

		n.feed.isFull.Store(false)
		n.result(resumed)
		n.wantSteps(resumed, `{"q":"debit"}`, "ok", `{"q":"credit"}`, "ok")
		if finished := only[journal.ToolCallFinished](n.node, cancelled); !finished.Unsent || n.writes.Load() != 2 {
			t.Errorf("after %d writes, the cancelled one has the outcome %+v", n.writes.Load(), finished)
		}
	})
}

// otherDisk is the feed of a second process, whose lines appear in the same output even while that is full.
type otherDisk struct{ merged *auditOutput }

func (d otherDisk) Write(lines []byte) (int, error) {
	d.merged.mu.Lock()
	defer d.merged.mu.Unlock()
	return d.merged.text.Write(lines)
}

func TestAuditOutage_LeavesTimeForTheReport(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		n := startAudited(t, psych.Options{Approvals: withoutApprovals}, func(s *spec.Spec) {
			s.Limits.Deadline = 5 * time.Minute
			s.Limits.WrapUp = true
		})
		n.feed.isFull.Store(true)
		id := n.admit(harness.Script([]string{debit, credit}))
		n.result(id)
		wantContains(t, only[journal.RunFinished](n.node, id).Text, "The call was not sent")
		n.feed.isFull.Store(false)
	})
}

func TestAuditOutage_DoesNotDelayTheEndOfARun(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		n := startAudited(t, psych.Options{Approvals: withoutApprovals}, func(s *spec.Spec) { s.Limits.Deadline = 5 * time.Minute })
		n.feed.isFull.Store(true)
		start := time.Now()
		cancelled := n.admit(harness.Steps(payCall))
		steered := n.admit(harness.Steps(payCall))
		expired := n.admit(harness.Steps(payCall))
		time.Sleep(time.Minute)
		check(t, n.runtime.As(harness.Acme).Cancel(t.Context(), cancelled))
		n.send(202, "ann", "POST /v1/conversations/"+steered+"/messages", `{"input":"Wait.","mode":"steer"}`)
		n.result(cancelled)
		n.result(steered)
		if waited := time.Since(start); waited > 90*time.Second {
			t.Errorf("the Runs ended after %v", waited)
		}
		n.wantSteps(steered, `{"q":"MARKER_argument"}`, "refused @message")

		n.result(expired)
		wantContains(t, only[journal.RunFinished](n.node, expired).Error.Message, "the audit feed cannot be written")
		for _, id := range []string{cancelled, expired} {
			if finished := only[journal.ToolCallFinished](n.node, id); !finished.Unsent || time.Since(start) > 5*time.Minute+5*time.Second {
				t.Errorf("after %v, the outcome is %+v", time.Since(start), finished)
			}
		}
		n.feed.isFull.Store(false)
	})
}

func TestAuditOutage_CancelWaitsForAnUninterruptibleToolOnlyIfItRuns(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		var executions atomic.Int32
		entered := make(chan struct{}, 2)
		note := psych.NewTool("note", "Writes.", func(context.Context, psych.Scope, struct{}) (string, error) {
			executions.Add(1)
			entered <- struct{}{}
			time.Sleep(10 * time.Second)
			return "noted", nil
		}).Uninterruptible()
		n := startAudited(t, psych.Options{Approvals: withoutApprovals, Tools: []psych.HostTool{note}}, func(s *spec.Spec) {
			s.Tools = append(s.Tools, "note")
			s.Limits.Deadline = time.Minute
		})
		cancel := func(id string) (journal.ToolCallFinished, time.Duration) {
			start := time.Now()
			check(t, n.runtime.As(harness.Acme).Cancel(t.Context(), id))
			n.result(id)
			return only[journal.ToolCallFinished](n.node, id), time.Since(start)
		}

		// The first attempt is postponed. The second one is still waiting for the disk when the Run is cancelled.
		stall := make(chan struct{})
		n.feed.failsOnce.Store(true)
		n.feed.stall.Store(&stall)
		waiting := n.admit(harness.Steps("note {}"))
		time.Sleep(3 * time.Second)
		n.wantWaitForFeed(waiting)
		if finished, waited := cancel(waiting); !finished.Unsent || waited > 2*time.Second {
			t.Errorf("after %v, the postponed call has the outcome %+v", waited, finished)
		}
		close(stall)
		time.Sleep(time.Second) // the feed finishes the attempt that the cancelled Run has requested

		n.feed.failsOnce.Store(true)
		running := n.admit(harness.Steps("note {}"))
		<-entered
		n.wantWaitForFeed(running)
		if finished, _ := cancel(running); finished.Result != "noted" || executions.Load() != 1 {
			t.Errorf("after %d executions, the running call has the outcome %+v", executions.Load(), finished)
		}
	})
}
