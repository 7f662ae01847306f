package scheduler

import (
	"errors"
	"fmt"
	"time"

	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/journal"
)

// checkListed fails if this process must leave a Run to the others, because it has never listed the Run's Spec; see
// [gate.ErrSpecNeverListed]. The Run's actor would fail it. Perhaps no process lists the name, so that does happen once the Run
// has been left for limit, which is the time limit in its Spec.
func (s *Scheduler) checkListed(e inspect, run *runlog.Summary, limit time.Duration) error {
	if s.deps.Gate == nil || run.Cancelled != nil || run.Started.RootSpec() == "" { // an older sub-agent lacks its root's name
		return nil
	}
	err := s.deps.Gate(run.Started.Scope.Tenant).CheckSpec(run.Started)
	if !errors.Is(err, gate.ErrSpecNeverListed) {
		return nil
	}
	now := time.Now()
	// A Run's own clock stands still until a process has continued it after a queue or a decision. So count from its last record.
	deadline := run.ChangedAt.Add(limit)
	switch {
	case run.Expired(now) != nil:
		return nil
	case run.Queued, run.Standing.Status == journal.StatusSuspended:
		if !e.forCaller { // nothing would be executed
			return nil
		}
	case !now.Before(deadline):
		return nil
	}
	return fmt.Errorf("%w; the Run is left to a process that lists it, and fails after its limits.deadline if there is none", err)
}
