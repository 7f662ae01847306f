package run

import (
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/base/memory"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/sandbox"
	"github.com/psych-systems/psych-go/spec"
)

// Drive has the supervisor drive a Run that is in the journal.
type Drive struct {
	RunID   string
	Version spec.Version
	Scope   messages.Scope
	// Log is the Run's records, abridged if the store is a [journal.Pager]. The owner that they
	// name is this process or is known to be dead.
	Log []journal.Record
	// Begun says that this process has just written them; else the Run is taken up.
	Begun bool
	// Client stands in the place of the model; nil where the model does.
	Client   *Client
	Follower Follower
	// Store, if not nil, replaces [Deps.Store] for the records of this execution. It must apply
	// its own timeout to Append and Read.
	Store journal.Store
}

// Cancel ends a Run as aborted.
type Cancel struct{ RunID string }

// CancelRequested says that somebody else wrote into the journal that a Run is to end.
type CancelRequested struct{ RunID string }

// CancelAll ends every Run as aborted.
type CancelAll struct{}

// HandOverAll stops every Run where another process can go on with it: what is on its
// way is waited for, and nothing more sets out.
type HandOverAll struct{}

// The results of a Run's own work.
type (
	loadDone struct {
		records []journal.Record
		err     error
	}
	appendDone struct {
		records []journal.Record
		err     error
	}
	othersDone struct {
		records []journal.Record
		err     error
	}
	targetDone struct {
		purpose purpose
		target  *messages.Target
		verdict approval.Verdict
		err     error
	}
	modelDone struct {
		request int
		entries []journal.Entry
		err     error
		// account holds the memory of the response until it is recorded.
		account *memory.Account
	}
	hostToolDone struct {
		callID string
		result HostResult
		err    error
	}
	sandboxChecked struct {
		callID string
		err    error
	}
	// programAsked says that a program makes a call.
	programAsked struct {
		callID string
		call   sandbox.Call
	}
	programDone struct {
		callID string
		result sandbox.Result
		err    error
	}
)

// The alarms of a Run.
type (
	deadlinePassed struct{}
	retryDue       struct{}
	// findAgain says that a server whose tools were kept from the Run by a fault of the
	// runtime's own is to be asked for them again.
	findAgain struct{ turn, index int }
	// catalogueOverdue says that a connection did not even report a failure.
	catalogueOverdue struct{ requestID string }
	// callOverdue says the same of a call.
	callOverdue struct{ callID string }
	// programOverdue says that calls which a program left behind are waited for no longer.
	programOverdue struct{ callID string }
)
