// Package wakeup tells schedulers about writes that they would otherwise find by polling, such as an approval.
//
// A [Hint] can be lost, repeated, late or wrong. Its receiver reads the store and acts only on what it finds there, and
// polling still finds every change.
package wakeup

import (
	"time"

	"github.com/psych-systems/psych-go/journal"
)

// Hint reports that a Run has records which its owner did not write. It holds identifiers only.
type Hint struct {
	RunID  string `json:"run"`
	Tenant string `json:"tenant"`
	Kind   Kind   `json:"kind"`
	// MayResume is set by [ExpectResume]. It is not sent to other processes.
	MayResume bool `json:"-"`
	// Watched is set by [ExpectWatch]. It is not sent to other processes.
	Watched bool `json:"-"`
}

// Kind indicates which process has to act on a [Hint].
type Kind string

const (
	// Owned is for the process that executes the Run, for example after a cancellation request.
	Owned Kind = "owned"
	// Claimable is for a process with a free slot, for example after an approval of a suspended Run's call.
	Claimable Kind = "claimable"
	// Idle is only for callers that watch the Run, for example after a suspended Run was cancelled.
	Idle Kind = "idle"
)

// For returns the hint for a Run that has the given scheduling state.
func For(id string, started *journal.RunStarted, standing journal.Standing) Hint {
	hint := Hint{RunID: id, Tenant: started.Scope.Tenant, Kind: Claimable}
	switch {
	case standing.Owner != "":
		hint.Kind = Owned
	case standing.Status.Rests(), time.Now().Before(standing.RetryAt):
		hint.Kind = Idle
	case started.Client != "": // the gateway's client resumes its own call
		hint.Kind = Idle
	}
	return hint
}
