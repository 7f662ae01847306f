package servers_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval/elicitation"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/spec"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// peerOptions has a model that gives the Run's input to every tool it is offered. A nil store is in-memory.
func peerOptions(store journal.Store) psych.Options {
	delegate := scripted.Func(func(request model.Request, turn int) (next scripted.Turn, _ error) {
		for _, tool := range request.Tools {
			next.ToolCalls = append(next.ToolCalls, scripted.Call{Name: tool.Name, Arguments: fmt.Sprintf(`{"task":%q}`, request.Messages[0].Text)})
		}
		if turn > 1 || len(next.ToolCalls) == 0 {
			return scripted.Turn{Text: request.Messages[len(request.Messages)-1].Text}, nil
		}
		return next, nil
	})
	return psych.Options{Model: psych.UseModel(delegate), Store: store, MCP: &psych.MCP{}, Approvals: harness.NoHolds}
}

func withPeers(t *testing.T, peers ...spec.Peer) spec.Version {
	return harness.Agent(t, func(s *spec.Spec) { s.Peers = peers })
}

func peerStart(t *testing.T, runtime *psych.Runtime, peer spec.Peer, task string) *psych.Run {
	t.Helper()
	run, err := runtime.Start(harness.Timeout(t, time.Minute), harness.Acme, withPeers(t, peer), task)
	check(t, err)
	return run
}

func peerResume(t *testing.T, runtime *psych.Runtime, id string) *psych.Run {
	t.Helper()
	run, err := runtime.Resume(harness.Timeout(t, time.Minute), id)
	check(t, err)
	return run
}

// peerFirst waits for a Run's first entry of a type.
func peerFirst[E journal.Entry](t *testing.T, run *psych.Run) (entry E) {
	t.Helper()
	var last journal.Entry
	for record := range run.Records() {
		if found, ok := record.Entry.(E); ok {
			return found
		}
		last = record.Entry
	}
	t.Fatalf("no %T before %+v", entry, last)
	return entry
}

// expect waits for the Run, whose first call must have the outcome and a result that contains text.
func expect(t *testing.T, run *psych.Run, outcome journal.Outcome, text string) journal.ToolCallFinished {
	t.Helper()
	got := peerFirst[journal.ToolCallFinished](t, run)
	if got.Outcome != outcome || !strings.Contains(got.Result, text) {
		t.Errorf("got %s %q, want %s %q", got.Outcome, got.Result, outcome, text)
	}
	harness.Follow(t, run)
	return got
}

// question waits until the Run is suspended, and returns its latest wait with the request in it.
func question(t *testing.T, run *psych.Run) (wait journal.Suspended, request elicitation.Request) {
	t.Helper()
	for record := range run.Records() {
		if suspended, ok := record.Entry.(journal.Suspended); ok {
			wait = suspended
		}
	}
	if wait.Input == nil {
		t.Fatalf("the Run does not wait for input: %+v", peerFirst[journal.ToolCallFinished](t, run))
	}
	requests, err := elicitation.Parse(wait.Input.Requests)
	check(t, err)
	return wait, requests[0]
}

// peerAnswer checks that the Run's question contains text, accepts it with the given content and resumes the Run.
func peerAnswer(t *testing.T, runtime *psych.Runtime, run *psych.Run, text, content string) *psych.Run {
	t.Helper()
	wait, request := question(t, run)
	if !strings.Contains(request.Message, text) {
		t.Fatalf("the question is %q, want %q", request.Message, text)
	}
	response := fmt.Sprintf(`{%q:{"action":"accept","content":%s}}`, request.Key, content)
	check(t, runtime.Runs().Answer(t.Context(), run.ID(), wait.CallID, "ann", json.RawMessage(response)))
	return peerResume(t, runtime, run.ID())
}
