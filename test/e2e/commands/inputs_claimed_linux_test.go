package commands_test

import (
	"fmt"
	"testing"

	"github.com/psych-systems/psych-go/mcptest"
)

func TestRun_FollowsRunThatServeClaims(t *testing.T) {
	t.Parallel()
	p := newDesk(t)
	release := make(chan struct{})
	model := p.useModel(call("desk__visit", "{}"), call("desk__visit", "{}").Held(release), mcptest.Say("all done"))
	p.serve()
	s := p.onTerminal("run", "--input", "go")
	id := s.expect(`(run_\w+).*` + approvePrompt + "$")[1]

	// Deciding in a third process lets serve claim the Run before the prompt is answered.
	p.run(0, "runs", "approve", id, "--by", "bob")
	model.WaitFor(2)
	s.press("y\r")
	s.expect("another process continues this run")
	close(release)

	// The late "y" must not count for the second call.
	s.answer("by bob.*"+approvePrompt, "n not again")
	contains(t, s.exit(0), "all done")
	requests := model.Requests()
	if len(requests) != 3 {
		t.Fatalf("the model received %d requests, want 3", len(requests))
	}
	contains(t, fmt.Sprint(requests[2].Messages), "visit number 1", "not again")
}
