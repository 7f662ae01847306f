package simulation

import (
	"fmt"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/journal"
)

func (d *deployment) hasFinished(runID string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.histories[runID].Finished != nil
}

// checkRunsFinish requires that every Run finishes within recoveryTime. Each user waits for their own Run, but a sub-agent
// may finish after its parent.
func (d *deployment) checkRunsFinish(users *sync.WaitGroup) {
	deadline := time.AfterFunc(recoveryTime, func() { d.violate(runStranded, "%s", d.unfinishedRuns()) })
	defer deadline.Stop()
	users.Wait()
	for len(d.unfinishedRuns()) > 0 && !d.hasFailed() {
		time.Sleep(time.Second)
	}
}

func (d *deployment) unfinishedRuns() (ids []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for id, h := range d.histories {
		if h.Finished == nil {
			ids = append(ids, shortID(id))
		}
	}
	return ids
}

// checkNodesLeakNothing requires that unused connections close. With a long idle time, the wait for that would take most of the
// case's CPU, so such a case skips this check.
func (d *deployment) checkNodesLeakNothing() {
	if d.idleClose >= time.Minute {
		return
	}
	for _, n := range d.nodes {
		d.processes = append(d.processes, n.process)
	}
	d.checkLeaks()
}

// checkOutcomes requires an outcome for every call, and counts what is only best effort.
func (d *deployment) checkOutcomes() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, call := range d.calls {
		switch {
		case call.run == nil: // its Run has ended earlier
		case call.outcome == nil:
			d.violate(outcomeMissing, "%s", call.id)
		case call.outcome.Outcome == journal.OutcomeUnknown && call.executions == 0:
			d.count("calls that are unknown although they never ran")
		default:
			d.count(fmt.Sprintf("calls that are %s", call.outcome.Outcome))
		}
		if call.tool == toolSet && call.executions > 1 {
			d.count(fmt.Sprintf("idempotent writes that ran %d times", call.executions))
		}
	}
}
