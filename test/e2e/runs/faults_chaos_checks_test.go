package runs_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
)

// maxReported limits the errors that the test prints.
const maxReported = 30

// stats collects the observations of the chaos test.
type stats struct {
	mu        sync.Mutex
	counts    map[string]int
	errors    []string
	executed  map[string]int   // by callArgs.ID
	sessions  map[string]owner // by session id
	calls     []finishedCall
	succeeded map[string]bool // the tenants with a successful call
}

// finishedCall is a call of a server's tool, as its Run recorded it.
type finishedCall struct {
	callArgs callArgs
	tool     string
	deferred bool
	started  bool
	finished journal.ToolCallFinished
}

func newStats() *stats {
	return &stats{
		counts: map[string]int{}, executed: map[string]int{}, sessions: map[string]owner{}, succeeded: map[string]bool{},
	}
}

func (s *stats) count(what string) { s.add(what, 1) }

func (s *stats) add(what string, n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.counts[what] += n
}

func (s *stats) errorf(format string, values ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.errors = append(s.errors, fmt.Sprintf(format, values...))
}

func (s *stats) recordExecution(callArgs string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.executed[callArgs]++
}

func (s *stats) addSession(id, token string) {
	holder, _, ok := ownerOf(token)
	if id == "" || !ok {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sessions[id] = holder
	s.counts["sessions"]++
}

// report fails the test with the collected errors and logs the counts.
func (s *stats) report(t testing.TB) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, message := range s.errors[:min(len(s.errors), maxReported)] {
		t.Error(message)
	}
	if more := len(s.errors) - maxReported; more > 0 {
		t.Errorf("and %d more", more)
	}
	for _, what := range slices.Sorted(maps.Keys(s.counts)) {
		t.Logf("%6d %s", s.counts[what], what)
	}
}

// checkRun waits for a Run and checks its records.
func (w *chaos) checkRun(run *psych.Run, in runInput) {
	fail := func(format string, values ...any) {
		w.errorf("run %d of %s/%s: %s", in.Run, in.Tenant, in.Principal, fmt.Sprintf(format, values...))
	}
	type entry struct {
		requested journal.RequestedCall
		started   bool
		finished  *journal.ToolCallFinished
	}
	calls := map[string]*entry{}
	var last journal.Record
	var start time.Time
	for record := range run.Records() {
		if record.Seq != last.Seq+1 || record.RunID != run.ID() {
			fail("record %d of %s follows record %d", record.Seq, record.RunID, last.Seq)
		}
		if last.Entry != nil && last.Entry.Type() == journal.TypeRunFinished {
			fail("a %s follows its end", record.Entry.Type())
		}
		last = record
		switch e := record.Entry.(type) {
		case journal.RunStarted:
			start = record.At
			if e.Scope.Tenant != in.Tenant || e.Scope.Principal != in.Principal || record.Seq != 1 {
				fail("started with the scope %+v", e.Scope)
			}
		case journal.TurnStarted:
			for _, tool := range e.Tools {
				if strings.HasPrefix(tool.Tool, "mine_") && tool.Tool != "mine_"+in.Tenant || tool.Tool == "sealed" {
					fail("it was offered %s", tool.Name)
				}
			}
		case journal.ModelCallFinished:
			for _, requested := range e.ToolCalls {
				if calls[requested.CallID] != nil {
					fail("duplicate call ID %s", requested.CallID)
				}
				calls[requested.CallID] = &entry{requested: requested}
			}
		case journal.ToolCallStarted:
			if one := calls[e.CallID]; one == nil || one.started || one.finished != nil {
				fail("call %s is started and was not requested, or has a duplicate record", e.CallID)
			} else {
				one.started = true
			}
		case journal.ToolCallFinished:
			if one := calls[e.CallID]; one == nil || one.finished != nil {
				fail("call %s is finished and was not requested, or has a duplicate record", e.CallID)
			} else {
				one.finished = &e
			}
		}
	}
	end, ended := journal.RunFinished{}, false
	if last.Entry != nil {
		end, ended = last.Entry.(journal.RunFinished)
	}
	_, err := run.Wait(context.Background())
	switch {
	case !ended:
		fail("it has no final record (%v)", err)
		return
	case (end.Error == nil) != (err == nil) || end.Error != nil && failure.KindOf(err) != end.Error.Kind:
		fail("it ended %+v in its records and %v to its caller", end.Error, err)
	case last.At.Sub(start) > harness.ChaosDeadline+harness.ChaosGrace:
		fail("it ended after %v", last.At.Sub(start))
	}
	w.count("runs " + string(end.State))
	if end.Error != nil {
		w.count("runs ended by " + string(end.Error.Kind))
	}
	for id, one := range calls {
		switch {
		case one.finished == nil:
			fail("call %s has no outcome", id)
			continue
		case one.finished.Outcome == journal.OutcomeRefused && one.finished.NewSession != "": // the loss may show only after the start
		case one.started == (one.finished.Outcome == journal.OutcomeRefused):
			fail("call %s ended %s; started = %t", id, one.finished.Outcome, one.started)
		}
		w.recordCall(one.requested, one.started, *one.finished)
	}
}

func (s *stats) recordCall(requested journal.RequestedCall, started bool, finished journal.ToolCallFinished) {
	e, tool, deferred, ok := parseCall(requested.Name, requested.Arguments)
	if !ok {
		s.count("calls of built-in tools")
		return
	}
	name := "calls " + string(finished.Outcome)
	s.count(name)
	if deferred {
		s.count(name + ", deferred")
	}
	if finished.Error != nil {
		s.count(name + " by " + string(finished.Error.Kind))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls = append(s.calls, finishedCall{callArgs: e, tool: tool, deferred: deferred, started: started, finished: finished})
	if finished.Outcome == journal.OutcomeOK && !s.succeeded[e.Tenant] {
		s.succeeded[e.Tenant] = true
		s.counts["tenants with a successful call"]++
	}
}

// checkRequests checks every request that reached a server.
func (w *chaos) checkRequests(servers ...*mcptest.Server) {
	requested := map[string]int{}
	for _, server := range servers {
		seen := map[string]string{}
		for _, r := range server.Requests(mcptest.Any) {
			what := strings.TrimSpace(r.HTTPMethod + " " + r.Method)
			w.count("requests: " + what)
			holder, number, ok := ownerOf(r.Token())
			if !ok {
				w.errorf("a %s has the token %q", what, r.Token())
				continue
			}
			w.checkHeaders(r, holder)
			if !w.tokens.resolvedBeforeRotation(holder, number) {
				w.errorf("a %s has the token %q, which was rotated before it was resolved", what, r.Token())
			}
			// The HTTP client may repeat a GET. Every other request must carry a newly resolved token.
			if before, used := seen[r.Token()]; used && (before != what || r.HTTPMethod != mcptest.Get) {
				w.errorf("a %s has the token %q, which a %s had", what, r.Token(), before)
			}
			seen[r.Token()] = what
			if id := r.Session(); id != "" {
				if creator, known := w.sessions[id]; !known || creator != holder {
					w.errorf("a %s of %+v is in the session %s, which is bound to %+v", what, holder, id, creator)
				}
				w.count("requests in a session")
			}
			if r.Method == "tools/call" {
				requested[w.checkCallRequest(r, holder)]++
			}
		}
	}
	for _, one := range w.calls {
		if n := requested[one.callArgs.ID]; n > 0 && !one.started {
			w.errorf("call %s of %s ended %s and reached a server %d times", one.callArgs.ID, one.tool, one.finished.Outcome, n)
		}
	}
}

func (w *chaos) checkCallRequest(r mcptest.Request, holder owner) (id string) {
	var params struct {
		Arguments callArgs `json:"arguments"`
	}
	if err := json.Unmarshal(r.Params, &params); err != nil {
		w.errorf("a call has the params %s", r.Params)
	}
	e := params.Arguments
	foreign := strings.HasPrefix(r.Tool, "mine_") && r.Tool != "mine_"+holder.tenant
	if e.Tenant != holder.tenant || e.Principal != holder.principal || foreign || r.Tool == "sealed" {
		w.errorf("a call of %s by %s has the token %q", r.Tool, e.echo(), r.Token())
	}
	return e.ID
}

// unsent lists the error kinds which imply that the call was not executed.
var unsent = []failure.Kind{
	failure.KindMcpServerUnreachable, failure.KindBusy, failure.KindCancelled, failure.KindDeadlineExceeded,
	failure.KindCredentialNotFound, failure.KindEgressDenied,
}

// lostSessionNotice precedes a result after the server has dropped a Run's own session.
var lostSessionNotice = regexp.MustCompile(`^\[The session with server "own" was lost.*\]\n`)

// checkCalls compares the recorded outcomes with what the servers executed.
func (w *chaos) checkCalls() {
	recorded := map[string]bool{}
	for _, one := range w.calls {
		id, times, end := one.callArgs.ID, w.executed[one.callArgs.ID], one.finished
		fail := func(why string) {
			w.errorf("call %s of %s ended %s (%+v), executed %d times: %s", id, one.tool, end.Outcome, end.Error, times, why)
		}
		if recorded[id] {
			fail("it is recorded twice")
		}
		recorded[id] = true
		end.Result = lostSessionNotice.ReplaceAllString(end.Result, "")
		// The connection may repeat a call once, and so may a restarted Run actor.
		maxExecutions := 1 + 2*oneIf(repeatable(one.tool))
		switch {
		case !one.started && times > 0:
			fail("it was never started")
		case end.Outcome == journal.OutcomeRefused && times > 0:
			fail("it is reported as refused")
		case times > maxExecutions:
			fail("it was repeated")
		case end.Outcome == journal.OutcomeOK && (times == 0 || end.Result != one.callArgs.echo()):
			fail("unexpected result: " + end.Result)
		case end.Outcome == journal.OutcomeError && end.Error.Kind == failure.KindMcpToolError && (times == 0 || end.Result != one.callArgs.echo()):
			fail("unexpected error text: " + end.Result)
		case end.Outcome == journal.OutcomeError && times > 0 && slices.Contains(unsent, end.Error.Kind):
			fail("it is reported as not sent")
		}
	}
	for id, times := range w.executed {
		if !recorded[id] {
			w.errorf("call %s was executed %d times and is in no record", id, times)
		}
	}
}

// minCounts lists how often each event must occur for the checks to be meaningful.
var minCounts = map[string]int{
	"calls ok": 300, "calls ok, deferred": 50, "calls error by McpToolError": 5, "calls unknown": 20,
	"calls refused by AccessDenied": 20, "calls refused by ApprovalDenied": 5, "calls refused by InvalidArguments": 5,
	"calls refused by UnknownTool": 10, "calls of built-in tools": 5,
	"runs completed": 50, "runs aborted": 10, "cancelled runs": 10,
	"panics of a pool": 3, "panics of a connection": 10, "panics of a catalog": 5, "panics of a run": 10,
	"restarts of the modern server": 3, "restarts of the legacy server": 3,
	"rotations": 10, "policy changes": 10, "list_changed": 10, "idle connections closed": 5,
	"streams broken": 5, "streams closed": 5, "sessions dropped": 5, "sessions": 50,
	"DPoP calls":    20,
	"bad responses": 100, "tenants with a successful call": 45,
}

// missing lists the events that have not yet occurred often enough.
func (w *chaos) missing() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	var missing []string
	wanted := maps.Clone(minCounts)
	for _, response := range badResponses {
		wanted["bad responses: "+response.String()] = 1
	}
	counts := maps.Clone(w.counts)
	for _, hit := range w.plan.Hits() {
		counts["panics of a "+hit.Fault.Where]++
	}
	for what, times := range wanted {
		if counts[what] < times {
			missing = append(missing, fmt.Sprintf("%d of %d %s", counts[what], times, what))
		}
	}
	return missing
}

// checkCoverage verifies that enough happened.
func (w *chaos) checkCoverage() {
	for _, what := range w.missing() {
		w.errorf("too little happened: %s", what)
	}
	for _, what := range []string{
		"requests with a cookie", "requests with a secret header", "DPoP keys",
		"requests: GET", "requests: DELETE", "requests: POST subscriptions/listen", "requests in a session",
	} {
		if w.counts[what] == 0 {
			w.errorf("there were no %s", what)
		}
	}
}
