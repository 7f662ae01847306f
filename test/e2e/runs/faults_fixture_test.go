package runs_test

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/faults"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/sandbox/bubblewrap"
	"github.com/psych-systems/psych-go/spec"
)

const (
	// runDeadline limits each Run. responseTimeout limits each request.
	runDeadline, responseTimeout = 10 * time.Second, time.Minute
	// eventTimeout limits the wait for an event that a fault may prevent.
	eventTimeout = 4 * time.Second
	// payTime keeps a call pending until the pool has forwarded its duplicate, because virtual time passes only after that.
	payTime = time.Microsecond
)

// The principals are in different tenants. Their names are the subjects of their tokens.
var (
	faultAnn = messages.Scope{Tenant: "acme", Principal: "ann"}
	bob      = messages.Scope{Tenant: "globex", Principal: "bob"}
)

// faultFixture is the runtime and the servers of one scenario.
type faultFixture struct {
	testing.TB
	plan      *faults.Plan
	authority *mcptest.AuthorizationServer
	server    *mcptest.Server
	consent   *harness.Consent
	runtime   *psych.Runtime
	options   psych.Options
	closed    bool
	// dropsMessages is set if a fault drops a message, so that a request may time out.
	dropsMessages bool
	// crashesRuns is set if the Runs' supervisor may crash, which stops all Runs.
	crashesRuns bool

	checking sync.WaitGroup

	mu sync.Mutex
	// executed counts tool executions by their arguments.
	executed map[string]int
	calls    int
}

// toolArgs is the arguments of every call.
type toolArgs struct {
	Who string `json:"who"`
	N   int    `json:"n"`
}

func (c toolArgs) text() string { return fmt.Sprintf(`{"who":%q,"n":%d}`, c.Who, c.N) }

// scenarioInput is a Run's input: the tools that the model calls in one turn. The calls are
// numbered from First.
type scenarioInput struct {
	Who   string   `json:"who"`
	First int      `json:"first"`
	Tools []string `json:"tools"`
}

// programs maps names in scenarioInput.Tools to the arguments of run_code.
var programs = map[string]func(toolArgs) string{
	"a program that pays": func(of toolArgs) string {
		return of.inProgram("await crm__pay(who=%q, n=%d)")
	},
	"a program that leaves a slow call behind": func(of toolArgs) string {
		return of.inProgram("asyncio.create_task(crm__slow(who=%q, n=%d))\nawait asyncio.sleep(1)")
	},
}

// inProgram returns the arguments of a run_code call. The code argument is a format string that receives c.Who
// and c.N.
func (c toolArgs) inProgram(code string) string {
	text, _ := json.Marshal(map[string]any{"code": fmt.Sprintf(code, c.Who, c.N)})
	return string(text)
}

var sharedSandbox = bubblewrap.New(bubblewrap.Options{})

// scenarioTurn is a model that follows a scenarioInput.
func scenarioTurn(request model.Request, turn int) (scripted.Turn, error) {
	var given scenarioInput
	if err := json.Unmarshal([]byte(request.Messages[0].Text), &given); err != nil || turn > 1 {
		return scripted.Turn{Text: "done"}, err
	}
	var asked scripted.Turn
	for i, name := range given.Tools {
		arguments := toolArgs{given.Who, given.First + i}.text()
		if calling, is := programs[name]; is {
			name, arguments = "run_code", calling(toolArgs{given.Who, given.First + i})
		}
		if name == "connect_server" {
			arguments = `{"server":"wiki"}`
		}
		if name == "a payment with a file" {
			name = "crm__pay"
			arguments = fmt.Sprintf(`{"who":%q,"n":%d,"file":"base64:/files/notes.txt"}`, given.Who, given.First+i)
		}
		if name == "write_file" {
			arguments = `{"path":"/files/notes.txt","content":"paid"}`
		}
		asked.ToolCalls = append(asked.ToolCalls, scripted.Call{Name: name, Arguments: arguments})
	}
	return asked, nil
}

// runScenario runs a scenario with the injected faults and checks the guarantees.
func runScenario(t testing.TB, one scenario, injected ...faults.Fault) *faults.Plan {
	t.Helper()
	s := &faultFixture{TB: t, executed: map[string]int{}, consent: &harness.Consent{Network: nettest.NetworkOf(t)}}
	var parts []faults.Option
	for _, fault := range append(injected, one.faults...) {
		parts = append(parts, fault)
		s.crashesRuns = s.crashesRuns || fault.Where == "runs"
		s.dropsMessages = s.dropsMessages || fault.What == faults.Drop
	}
	for _, kind := range testedActors {
		// This fault never triggers, but makes the plan count every message.
		parts = append(parts, faults.Fault{What: faults.PanicBefore, Where: kind, On: faults.Any, When: faults.Nth(1 << 60)})
	}
	s.plan = faults.New(t, parts...)
	s.authority = mcptest.NewAuthorizationServer(t, one.authority)
	s.server = mcptest.NewServer(t, append([]mcptest.Option{
		mcptest.Tools(s.tool("pay", payTime), s.tool("slow", runDeadline)), mcptest.Protected(s.authority, mcptest.Protection{}),
	}, one.server...)...)
	note := psych.NewTool("note", "Notes it.", func(context.Context, messages.Scope, toolArgs) (string, error) { return "noted", nil })
	s.options = psych.Options{
		Faults:    s.plan,
		Approvals: harness.NoApprovals,
		Model:     psych.UseModel(scripted.Func(scenarioTurn)),
		Tools:     []psych.HostTool{note},
		MCP:       &psych.MCP{Redirect: s.consent},
	}
	if one.durable {
		s.options.Store, s.options.Lease = harness.NewStore(t), time.Second
	}
	if one.sandboxed {
		s.options.Sandbox = sharedSandbox
	}
	if one.options != nil {
		one.options(&s.options)
	}
	s.runtime = harness.Start(t, s.options)
	one.play(s)
	s.checking.Wait()
	if !s.closed {
		s.checkRecovery()
		s.close()
	}
	s.server.Stop()
	s.mu.Lock()
	defer s.mu.Unlock()
	for arguments, times := range s.executed {
		if times != 1 {
			s.Errorf("the call %s was executed %d times", arguments, times)
		}
	}
	return s.plan
}

// tool returns a tool that counts its executions and checks that the token belongs to the caller.
func (s *faultFixture) tool(name string, takes time.Duration) mcptest.Tool {
	return mcptest.Tool{Name: name, Call: func(ctx context.Context, c mcptest.Call) mcptest.Result {
		var asked toolArgs
		owner, known := s.authority.Owner(c.Token)
		if err := json.Unmarshal(c.Arguments, &asked); err != nil || !known || owner.Subject != asked.Who {
			s.Errorf("the call %s came with the token of %q (%v)", c.Arguments, owner.Subject, err)
		}
		s.mu.Lock()
		s.executed[asked.text()]++
		s.mu.Unlock()
		select {
		case <-time.After(takes):
		case <-ctx.Done():
		}
		return mcptest.Text("did " + asked.text())
	}}
}

func (s *faultFixture) executions(arguments string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.executed[arguments]
}

// await waits for a condition. A timeout is not an error, because a fault may prevent it.
func (s *faultFixture) await(holds func() bool) {
	for deadline := time.Now().Add(eventTimeout); !holds() && time.Now().Before(deadline); {
		time.Sleep(5 * time.Millisecond)
	}
}

// request checks that send returns in time, with or without an error.
func (s *faultFixture) request(what string, send func(ctx context.Context) error) error {
	s.Helper()
	timeout := responseTimeout
	if s.dropsMessages {
		timeout = eventTimeout
	}
	ctx, cancel := context.WithTimeout(s.Context(), timeout)
	defer cancel()
	sentAt := time.Now()
	err := send(ctx)
	if ctx.Err() != nil && !s.dropsMessages || time.Since(sentAt) > responseTimeout {
		s.Errorf("%s had no response after %s: %v", what, time.Since(sentAt), err)
	}
	return err
}

// connections sends a request to the pool.
func (s *faultFixture) connections() {
	_ = s.request("the list of connections", func(ctx context.Context) error {
		_, err := s.runtime.Connections(ctx, "")
		return err
	})
}

// probe lists a principal's tools with a timeout.
func (s *faultFixture) probe(scope messages.Scope, timeout time.Duration) {
	_ = s.request("a probe", func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		_, err := s.runtime.Probe(ctx, scope, psych.ProbeTarget{URL: s.server.URL(), OAuth: harness.UserGrant})
		return err
	})
}

// start starts a Run whose model calls tools, and checks it in the background.
func (s *faultFixture) start(scope messages.Scope, change func(*spec.Spec), tools ...string) *psych.Run {
	s.Helper()
	return s.startWith(nil, scope, change, tools...)
}

// startWith is like start, but passes options to the runtime.
func (s *faultFixture) startWith(options []psych.StartOption, scope messages.Scope, change func(*spec.Spec), tools ...string) *psych.Run {
	s.Helper()
	s.mu.Lock()
	given := scenarioInput{Who: scope.Principal, First: s.calls, Tools: tools}
	s.calls += len(tools)
	s.mu.Unlock()
	input, err := json.Marshal(given)
	if err != nil {
		s.Fatal(err)
	}
	served := harness.ServerSpec(s.server)
	served.OAuth = harness.UserGrant
	version := harness.Agent(s, func(agent *spec.Spec) {
		agent.Tools, agent.Limits.Deadline = []string{"note"}, runDeadline
		if change != nil {
			change(agent)
		}
	}, served)
	run, err := s.runtime.Start(s.Context(), scope, version, string(input), options...)
	if err != nil {
		s.Fatalf("cannot start a run: %v", err)
	}
	s.checking.Go(func() { s.checkRun(run, given) })
	return run
}

// checkRun waits for a Run and checks its records.
func (s *faultFixture) checkRun(run *psych.Run, given scenarioInput) {
	ctx, cancel := context.WithTimeout(context.Background(), responseTimeout)
	defer cancel()
	_, err := run.Wait(ctx)
	if ctx.Err() != nil {
		s.Errorf("the run of %v did not end", given)
		run.Cancel()
		return
	}
	requested, started, finished := map[string]toolArgs{}, map[string]bool{}, map[string]journal.ToolCallFinished{}
	names, ended := map[string]string{}, false
	for record := range run.Records() {
		if ended {
			s.Errorf("a %s follows the end of a run", record.Entry.Type())
		}
		switch entry := record.Entry.(type) {
		case journal.ModelCallFinished:
			for _, asked := range entry.ToolCalls {
				var about toolArgs
				if err := json.Unmarshal([]byte(asked.Arguments), &about); err != nil {
					s.Errorf("a call's arguments are %s", asked.Arguments)
				}
				requested[asked.CallID], names[asked.CallID] = about, asked.Name
			}
		case journal.ToolCallStarted:
			started[entry.CallID] = true
			if entry.ParentCallID != "" {
				var about toolArgs
				if err := json.Unmarshal(entry.Arguments, &about); err != nil {
					s.Errorf("a program's arguments are %s", entry.Arguments)
				}
				requested[entry.CallID], names[entry.CallID] = about, entry.Name
			}
		case journal.ToolCallFinished:
			if _, twice := finished[entry.CallID]; twice {
				s.Errorf("call %s is finished twice", entry.CallID)
			}
			finished[entry.CallID] = entry
		case journal.RunFinished:
			ended = true
		}
	}
	isDurable := s.options.Store != nil && s.options.Store.Durable()
	if !ended && !s.crashesRuns && !isDurable {
		s.Errorf("the run of %v has no final record (%v)", given, err)
	}
	for id, about := range requested {
		outcome, done := finished[id]
		times := s.executions(about.text())
		switch {
		case !done:
			if ended {
				s.Errorf("call %s has no outcome", id)
			}
		case names[id] == "write_file":
			if outcome.Outcome == journal.OutcomeUnknown || (outcome.Outcome == journal.OutcomeOK) != (len(outcome.Files) == 1) {
				s.Errorf("call %s ended %s with the changes %v", id, outcome.Outcome, outcome.Files)
			}
		case names[id] == "note" || names[id] == "run_code" || names[id] == "read_tool_output":
		case outcome.Outcome == journal.OutcomeOK && times != 1, times > 0 && !started[id], outcome.Outcome == journal.OutcomeRefused && times > 0:
			s.Errorf("call %s ended %s and was executed %d times", id, outcome.Outcome, times)
		}
	}
}

// checkRecovery verifies that a call of each principal eventually succeeds.
func (s *faultFixture) checkRecovery() {
	for _, scope := range []messages.Scope{faultAnn, bob} {
		deadline := time.Now().Add(responseTimeout)
		for {
			run := s.start(scope, nil, "crm__pay")
			ctx, cancel := context.WithTimeout(s.Context(), responseTimeout)
			result, err := run.Wait(ctx)
			cancel()
			if ctx.Err() != nil {
				break // checkRun reports this
			}
			ok := 0
			for record := range run.Records() {
				if finished, is := record.Entry.(journal.ToolCallFinished); is && finished.Outcome == journal.OutcomeOK {
					ok++
				}
			}
			if ok == 1 && result.State == journal.StateCompleted {
				break
			}
			if time.Now().After(deadline) {
				s.Errorf("%s did not recover: %+v, %v", scope, result, err)
				break
			}
			time.Sleep(50 * time.Millisecond)
		}
	}
	s.checking.Wait()
}

func (s *faultFixture) close() {
	s.closed = true
	if err := s.request("Close", s.runtime.Close); err != nil {
		s.Errorf("Close: %v", err)
	}
}
