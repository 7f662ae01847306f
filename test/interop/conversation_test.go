package interop_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/spec"
)

// waitTimeout limits each wait in a scenario.
const waitTimeout = testenv.HangTimeout

// manualModel is a model whose responses the test supplies, separately for each Run.
type manualModel struct {
	mu   sync.Mutex
	runs map[string]*conversation // by input
}

// Generate implements model.Port.
func (s *manualModel) Generate(ctx context.Context, request model.Request, _ func(string)) (model.Response, error) {
	s.mu.Lock()
	c := s.runs[request.Messages[0].Text]
	s.mu.Unlock()
	select {
	case c.requests <- request:
	case <-ctx.Done():
		return model.Response{}, ctx.Err()
	}
	select {
	case answer := <-c.responses:
		return answer, nil
	case <-ctx.Done():
		return model.Response{}, ctx.Err()
	}
}

// conversation is one Run in which the test acts as the model. Call its methods only from the test's
// goroutine.
type conversation struct {
	t         testing.TB
	run       *psych.Run
	requests  chan model.Request
	responses chan model.Response
	calls     int
	// batch collects calls to request in one turn.
	batch []model.ToolCall
	// offered holds the tools of the current turn.
	offered []model.Tool
	// open holds the IDs of calls that have no outcome yet.
	open []string

	mu       sync.Mutex
	finished map[string][]journal.ToolCallFinished
	// readOnly holds the public names of the read-only tools that have been called.
	readOnly map[string]bool
	end      *journal.RunFinished
	done     chan struct{}
}

// start starts a Run and waits for its first turn.
func (h *fixture) start(scope messages.Scope, version spec.Version) *conversation {
	h.t.Helper()
	c := &conversation{
		t: h.t, requests: make(chan model.Request), responses: make(chan model.Response),
		finished: map[string][]journal.ToolCallFinished{}, readOnly: map[string]bool{}, done: make(chan struct{}),
	}
	h.model.mu.Lock()
	input := fmt.Sprint("conversation ", len(h.model.runs))
	h.model.runs[input] = c
	h.model.mu.Unlock()
	run, err := h.Start(h.t.Context(), scope, version, input)
	if err != nil {
		h.t.Fatal(err)
	}
	c.run = run
	go c.follow()
	c.turn()
	return c
}

// follow records the outcomes of the Run's calls.
func (c *conversation) follow() {
	defer close(c.done)
	for record := range c.run.Records() {
		c.mu.Lock()
		switch entry := record.Entry.(type) {
		case journal.ToolCallStarted:
			c.readOnly[entry.Name] = entry.Class == string(narrow.ReadOnly)
		case journal.ToolCallFinished:
			c.finished[entry.CallID] = append(c.finished[entry.CallID], entry)
		case journal.RunFinished:
			c.end = &entry
		}
		c.mu.Unlock()
	}
}

// isReadOnly reports whether the peer has marked a tool as read-only. The tool must have been called.
func (c *conversation) isReadOnly(tool string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.readOnly[public(tool)]
}

// turn waits for the next model request.
func (c *conversation) turn() {
	c.t.Helper()
	select {
	case request := <-c.requests:
		c.offered = request.Tools
	case <-c.done:
		c.t.Fatalf("the run ended %+v", c.end)
	case <-time.After(waitTimeout):
		c.t.Fatal("timed out waiting for a model request")
	}
}

// offers reports whether the current turn offers one of the server's tools.
func (c *conversation) offers(tool string) bool {
	for _, one := range c.offered {
		if one.Name == public(tool) {
			return true
		}
	}
	return false
}

// public is the name under which the model knows a tool.
func public(tool string) string { return "peer__" + tool }

// request makes the model request calls, without waiting for them.
func (c *conversation) request(calls ...model.ToolCall) {
	c.t.Helper()
	for i := range calls {
		c.calls++
		calls[i].ID = fmt.Sprint("call", c.calls)
		c.open = append(c.open, calls[i].ID)
	}
	c.responses <- model.Response{ToolCalls: calls}
}

func call(tool, arguments string) model.ToolCall {
	return model.ToolCall{Name: public(tool), Arguments: arguments}
}

// outcomes waits for the next turn and returns the outcome of each call of the previous one.
func (c *conversation) outcomes() []journal.ToolCallFinished {
	c.t.Helper()
	c.turn()
	var outcomes []journal.ToolCallFinished
	for _, id := range c.open {
		eventually(c.t, "the outcome of "+id, func() bool {
			c.mu.Lock()
			defer c.mu.Unlock()
			return len(c.finished[id]) > 0
		})
		c.mu.Lock()
		outcomes = append(outcomes, c.finished[id][0])
		c.mu.Unlock()
	}
	c.open = nil
	return outcomes
}

// call requests one call and returns its outcome.
func (c *conversation) call(tool, arguments string) journal.ToolCallFinished {
	c.t.Helper()
	c.request(call(tool, arguments))
	return c.outcomes()[0]
}

// mustCall requests one call that must succeed, and returns its result.
func (c *conversation) mustCall(tool, arguments string) string {
	c.t.Helper()
	outcome := c.call(tool, arguments)
	if outcome.Outcome != journal.OutcomeOK {
		c.t.Errorf("%s %s ended %s: %s", tool, arguments, outcome.Outcome, outcome.Result)
	}
	return outcome.Result
}

// finish sends the model's final response and checks that every call has exactly one outcome.
func (c *conversation) finish() {
	c.t.Helper()
	c.responses <- model.Response{Text: "done"}
	select {
	case <-c.done:
	case <-time.After(waitTimeout):
		c.t.Fatal("the run does not end")
	}
	if c.end == nil || c.end.State != journal.StateCompleted {
		c.t.Errorf("the run ended %+v", c.end)
	}
	for id, outcomes := range c.finished {
		if len(outcomes) != 1 {
			c.t.Errorf("call %s has the outcomes %+v", id, outcomes)
		}
	}
	if len(c.finished) != c.calls {
		c.t.Errorf("%d calls have %d outcomes", c.calls, len(c.finished))
	}
}

// eventually polls until holds returns true.
func eventually(t testing.TB, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(waitTimeout); !holds(); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}
