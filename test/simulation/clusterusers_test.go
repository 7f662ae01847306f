package simulation

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

const subAgent = "helper"

// defineAgent returns a Spec whose sub-agent has the same servers. A deadline would finish a stranded Run and hide it, so the
// deadline is later than the end of any case.
func (d *deployment) defineAgent() spec.Version {
	var servers []spec.Server
	for _, s := range d.servers {
		entry := s.definition()
		entry.Timeout = pick(d.world, 0, 0, 20*time.Second)
		servers = append(servers, entry)
	}
	limits := spec.Limits{Deadline: time.Hour}
	helper := &spec.Spec{Model: spec.Model{Model: "m"}, MCPServers: servers, Limits: limits}
	return harness.Agent(d.t, func(root *spec.Spec) {
		root.Limits = limits
		root.Agents = []spec.Agent{{Name: subAgent, Description: "Helps.", Spec: helper}}
	}, servers...)
}

// writeScript returns the input of a Run, from which the model reads its calls. The model never repeats a call. The caller
// holds the lock.
func (d *deployment) writeScript(u *user, mayDelegate bool) string {
	session := d.unique("script")
	turns := make([][]string, 1+d.rng.IntN(3))
	for i := range turns {
		for range pick(d.world, 1, 1, 2, 3) {
			if mayDelegate && d.oneIn(7) {
				task, _ := json.Marshal(object{"task": d.writeScript(u, false)})
				turns[i] = append(turns[i], fmt.Sprintf("%s %s", subAgent, task))
				continue
			}
			turns[i] = append(turns[i], d.writeCall(u, session))
		}
	}
	return harness.Script(turns...)
}

// writeCall returns a script's line for a new call. The caller holds the lock.
func (d *deployment) writeCall(u *user, session string) string {
	s := pick(d.world, d.servers...)
	tools := []string{toolRead, toolWrite, toolWrite, toolSet, toolSet, toolSet, toolRefund}
	if s.revision == revisionSessionless {
		tools = append(tools, toolTransfer)
	}
	tool := pick(d.world, tools...)
	call := &scriptedCall{id: d.unique(tool), tool: tool}
	call.willBeDenied = tool == toolRefund && d.oneIn(4)
	d.calls[call.id] = call
	arguments := callArguments{ID: call.id, User: u.String()}
	if s.sessionMode == spec.SessionRun {
		arguments.Session = session
	}
	encoded, _ := json.Marshal(arguments)
	return fmt.Sprintf("%s__%s %s", s.name, tool, encoded)
}

// converse starts a Run, and decides its waits until it has finished. Each request goes to a random node, and is repeated
// after an error.
func (d *deployment) converse(u *user) {
	runID := d.admit(u)
	if d.sometimes(withdrawals, 2) {
		d.operations.Go(func() { d.cancelLater(u, runID) })
	}
	for !d.hasFailed() && !d.hasFinished(runID) {
		var result psych.Result
		d.request(func(ctx context.Context, n *node) error {
			result, _ = n.runtime.As(u.Scope).Wait(ctx, runID) // a Run that has failed, or is still executing, has an error too
			return nil
		})
		time.Sleep(d.upTo(2 * time.Second))
		for _, wait := range result.Waits {
			d.request(func(ctx context.Context, n *node) error { return d.decide(ctx, n, u, runID, wait, result.Seq) })
		}
	}
}

// admit queues a Run with a new script, and returns its ID. It returns "" only if the case has failed.
func (d *deployment) admit(u *user) string {
	var script string
	d.locked(func() { script = d.writeScript(u, true) })
	key := psych.Key(d.unique("key")) // a failed request may have stored the Run, so its retry must not start another
	var runID string
	for runID == "" && !d.hasFailed() {
		d.request(func(ctx context.Context, n *node) (err error) {
			runID, err = n.runtime.As(u.Scope).Admit(ctx, d.agent, script, key)
			return err
		})
	}
	return runID
}

func (d *deployment) cancelLater(u *user, runID string) {
	time.Sleep(d.upTo(pick(d.world, time.Second, 5*time.Second, 15*time.Second)))
	d.request(func(ctx context.Context, n *node) error { return n.runtime.As(u.Scope).Cancel(ctx, runID) })
}

// request sends a user's request to any node.
func (d *deployment) request(send func(context.Context, *node) error) {
	n := d.anyNode()
	n.awaitRunning()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if err := send(ctx, n); err != nil {
		d.log("%s: a user's request fails: %v", n, err)
		time.Sleep(time.Second)
	}
}

// decide resumes a Run that waits for a login, or decides a call as its script specifies. It approves any call that is
// held after an unknown outcome, except for a refund that is to be denied.
func (d *deployment) decide(ctx context.Context, n *node, u *user, runID string, wait journal.Suspended, seen int64) error {
	if wait.Reason == journal.ReasonAuthorization {
		_, err := n.runtime.Resume(context.WithoutCancel(ctx), runID) // the connection then starts another login
		return err
	}
	var call *scriptedCall
	d.locked(func() {
		call = d.callWith(wait.Arguments)
		if call != nil { // the call of a sub-agent is held too, if an earlier one is lost
			call.wasApproved = !call.willBeDenied
		}
	})
	if call != nil && call.willBeDenied {
		return n.runtime.As(u.Scope).Deny(ctx, runID, wait.CallID, "no")
	}
	return n.runtime.AsApprover(u.Scope).Approve(ctx, runID, wait.CallID, psych.Seen(seen))
}
