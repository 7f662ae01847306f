//testenv:race

package runs_test

import (
	"context"
	"fmt"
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
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// tolerated lists the faults that still leave a valid response.
var tolerated = []string{
	"JSON after a byte order mark", "JSON that is no UTF-8", "a reply of no type", "a reply with a charset", "a batch",
	"another JSON-RPC", "a reply after a comment", "a reply after a line without a colon", "a reply after a bare data line",
	"a reply after data that is no JSON", "a reply after an empty object", "a reply after an empty event",
	"a reply after an unknown field", "a reply after a byte order mark", "a reply after a reply to nobody",
	"a reply after a ping of the server", "a reply after a question of the server", "data on two lines", "CRLF line ends",
	"CR line ends", "a batch in an event", "an event of another name",
}

// definite lists, by error kind, the faults with a known result: the server rejected the call, or
// its response is unacceptable.
var definite = map[failure.Kind][]string{
	failure.KindMcpProtocolError: {
		"status 400", "status 403", "status 409", "status 413", "status 418", "status 422",
		"400 with an error that is no JSON-RPC", "400 with a JSON-RPC error", "404 with a null id",
		"result and error", "error -32603", "error -32001",
	},
	failure.KindMcpServerUnreachable: {
		"status 404", "status 405", "status 429", "401", "401 without a challenge", "executed, then 404",
	},
	failure.KindInsufficientScope:               {"403 with a challenge"},
	failure.KindMcpInputRequiredError:           {"input required"},
	failure.KindMcpHeaderMismatchError:          {"error -32020"},
	failure.KindMcpMissingClientCapabilityError: {"error -32021"},
	failure.KindMcpUnsupportedProtocolVersion:   {"error -32022"},
	failure.KindMcpResponseTooLarge: {
		"a huge body", "a huge event", "a gzip bomb", "very many notifications", "a huge text",
	},
}

// expected returns the outcome and error kind of a call under a fault. Any fault that is neither
// tolerated nor definite makes the outcome unknown.
func expected(fault string) (journal.Outcome, failure.Kind) {
	for _, name := range tolerated {
		if name == fault {
			return journal.OutcomeOK, ""
		}
	}
	for kind, names := range definite {
		for _, name := range names {
			if name == fault {
				return journal.OutcomeError, kind
			}
		}
	}
	return journal.OutcomeUnknown, failure.KindOutcomeUnknown
}

// A call with a bad response has the right outcome and is not repeated, and the next call
// succeeds.
func TestBadResponse_FailsOnlyItsCall(t *testing.T) {
	t.Parallel()
	mcptest.RootCAs() // creates the process's certificate on the real clock
	for name, options := range harness.Eras {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if strings.HasPrefix(name, "2024") {
				// With HTTP+SSE, most faults end in a timeout.
				harness.Virtual(t, func(t testing.TB) { testBadResponses(t, name, options) })
			} else {
				testBadResponses(t, name, options) // resets and truncation are tested on real sockets
			}
		})
	}
}

func testBadResponses(t testing.TB, name string, options []mcptest.Option) {
	const allowed = 64 << 10
	server := mcptest.NewServer(t, append(options, mcptest.Tools(harness.Tool("good", nil), harness.Tool("bad", nil)))...)
	streamable := harness.ServerSpec(server).Transport != messages.TransportSSE
	runtime := harness.Start(t, psych.Options{
		MCP: &psych.MCP{MaxResponseBytes: allowed, CallTimeout: 20 * time.Second}, RootCAs: mcptest.RootCAs(),
		Model: psych.UseModel(harness.Play(harness.Ask(harness.Call("bad", "crm__bad", `{}`)), harness.Ask(harness.Call("good", "same__good", `{}`)), harness.Say("done"))),
	})
	// Both aliases share one connection, and only the bad call has the given timeout.
	runWithin := func(timeout time.Duration) harness.Transcript {
		bad, good := harness.ServerSpec(server), harness.ServerSpec(server)
		bad.Timeout, good.Name = timeout, "same"
		return harness.RunAgent(t, runtime, harness.Agent(t, nil, bad, good))
	}
	for _, fault := range mcptest.Faults(allowed) {
		server.Forget()
		server.On(mcptest.CallOf("bad"), fault)
		// With HTTP+SSE, the size limit applies to each event, and the response to a POST is ignored.
		harmless := !streamable && (fault.String() == "very many notifications" || fault.String() == "a reply under a huge header")
		var timeout time.Duration
		if !streamable && !harmless {
			timeout = 200 * time.Millisecond // the response to a POST does not end the call
		}
		got := runWithin(timeout)
		bad, kind := got.Finished["bad"], failure.Kind("")
		if bad.Error != nil {
			kind = bad.Error.Kind
		}
		outcome, want := expected(fault.String())
		switch {
		case fault.String() == "a result of another type" && !strings.HasPrefix(name, "2026"),
			fault.String() == "an event id, then the end, then end" && strings.HasPrefix(name, "2025"):
			outcome, want = journal.OutcomeOK, "" // as these revisions specify
		case harmless:
			outcome, want = journal.OutcomeOK, ""
		case !streamable && bad.Outcome == journal.OutcomeUnknown:
			outcome, want = journal.OutcomeUnknown, failure.KindOutcomeUnknown
		}
		if bad.Outcome != outcome || kind != want {
			t.Errorf("%s: the call ended %s, %s (%q); want %s, %s", fault, bad.Outcome, kind, bad.Result, outcome, want)
		}
		if kind == failure.KindOutcomeUnknown && !strings.Contains(bad.Result, "verify before repeating it") ||
			kind == failure.KindMcpResponseTooLarge && !strings.Contains(bad.Result, fmt.Sprint(allowed)) || len(bad.Result) > 1000 {
			t.Errorf("%s: the model reads %q", fault, bad.Result)
		}
		if good := got.Finished["good"]; good.Outcome != journal.OutcomeOK || got.End.State != journal.StateCompleted {
			t.Errorf("%s: the next call ended %+v and the Run %+v", fault, good, got.End)
		}
		refused := outcome == journal.OutcomeError && want != failure.KindMcpResponseTooLarge
		if sent := len(server.Requests(mcptest.CallOf("bad"))); sent > 1 && !refused {
			t.Errorf("%s: the call was sent %d times", fault, sent)
		}
	}
	oneConnection(t, runtime)
}

// reportedConnections waits until each of the tenant's connections has reported its first session.
func reportedConnections(t testing.TB, runtime *psych.Runtime) (connections []psych.Connection, err error) {
	t.Helper()
	harness.WaitFor(t, func() bool {
		connections, err = runtime.Connections(t.Context(), "acme")
		return !slices.ContainsFunc(connections, func(c psych.Connection) bool { return c.Revision == "" })
	})
	return connections, err
}

// oneConnection checks that the test's only connection has never been restarted.
func oneConnection(t testing.TB, runtime *psych.Runtime) {
	t.Helper()
	connections, err := reportedConnections(t, runtime)
	if err != nil || len(connections) != 1 || connections[0].Restarts != 0 || connections[0].State != "ready" {
		t.Errorf("the connections are %+v (%v)", connections, err)
	}
}

// A timeout ends only its own call. Other calls on the connection get their responses, and late
// responses are dropped.
func TestTimeout_EndsOnlyItsCall(t *testing.T) {
	t.Parallel()
	mcptest.RootCAs() // creates the process's certificate on the real clock
	for name, options := range harness.Eras {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if strings.Contains(name, "HTTP/2") {
				testTimeouts(t, options) // see harness.Virtual
			} else {
				harness.Virtual(t, func(t testing.TB) { testTimeouts(t, options) })
			}
		})
	}
}

func testTimeouts(t testing.TB, options []mcptest.Option) {
	const many = 8
	release, late := make(chan struct{}), make(chan struct{})
	stalls := append(mcptest.Stalls(),
		mcptest.Execute().Then(mcptest.Until(late)).Named("a late reply"),
		mcptest.Headers(500, "text/plain").Then(mcptest.Drip("", time.Millisecond)).Named("an error's drip"))
	tools := []mcptest.Tool{{Name: "slow", Annotations: `{"readOnlyHint":true}`, Call: func(ctx context.Context, c mcptest.Call) mcptest.Result {
		select {
		case <-release:
		case <-ctx.Done():
		}
		return mcptest.Text(string(c.Arguments))
	}}}
	for i := range stalls {
		tools = append(tools, harness.Tool(fmt.Sprint("stall", i), nil))
	}
	server := mcptest.NewServer(t, append(options, mcptest.Tools(tools...))...)
	for i, stall := range stalls {
		server.On(mcptest.CallOf(fmt.Sprint("stall", i)), stall)
	}
	runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}, RootCAs: mcptest.RootCAs(), Model: psych.UseModel(harness.ToolCaller(func(input string) []string {
		return strings.Split(input, " ")
	}))})
	neighbours, err := runtime.Start(t.Context(), harness.Acme, harness.Agent(t, nil, harness.ServerSpec(server)), strings.TrimSpace(strings.Repeat("crm__slow ", many)))
	if err != nil {
		t.Fatal(err)
	}
	server.WaitFor(mcptest.CallOf("slow"), many)
	shortDeadline := harness.Agent(t, func(s *spec.Spec) { s.Limits.Deadline = time.Second }, harness.ServerSpec(server))
	var waiting sync.WaitGroup
	for i, stall := range stalls {
		run, err := runtime.Start(t.Context(), harness.Acme, shortDeadline, fmt.Sprint("crm__stall", i))
		if err != nil {
			t.Fatal(err)
		}
		waiting.Go(func() {
			got, sent := harness.Follow(t, run), len(server.Requests(mcptest.CallOf(fmt.Sprint("stall", i))))
			for _, one := range got.Finished {
				if one.Outcome != journal.OutcomeUnknown && sent > 0 || sent > 1 {
					t.Errorf("%s: the call was sent %d times and ended %+v", stall, sent, one)
				}
			}
		})
	}
	waiting.Wait()
	close(late)
	close(release)
	answers := map[string]bool{}
	for _, one := range harness.Follow(t, neighbours).Finished {
		if one.Outcome != journal.OutcomeOK {
			t.Errorf("a neighbour's call ended %+v", one)
		}
		answers[one.Result] = true
	}
	if len(answers) != many {
		t.Errorf("the other calls returned %v", answers)
	}
	oneConnection(t, runtime)
	if opened := len(server.Requests("initialize")); opened > 1 {
		t.Errorf("%d sessions were opened", opened)
	}
}
