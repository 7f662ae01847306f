package chat

import (
	"time"

	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/journal"
)

// OutageReporter is an [Encoder] whose protocol can show a status outside the text of the answer.
type OutageReporter interface {
	// ReportOutage is called when the Run starts to wait for a server, and again when that wait or the response is over.
	ReportOutage(Outage)
}

// Outage is a Run's wait for an MCP server that is unavailable or rate-limited.
type Outage struct {
	Server string `json:"server"`
	// Message is a line for the user, with the server's name and the reason.
	Message string `json:"message"`
	// Over tells the client to stop showing the message.
	Over bool `json:"over"`
}

// outages reports a Run's waits for MCP servers to its stream, which would otherwise be silent for minutes. The Run records
// each attempt, but the client gets one report for as long as the Run waits for the same server.
type outages struct {
	// reporter is nil if the protocol cannot show a status.
	reporter OutageReporter
	now      func() time.Time
	// shown is the outage that the client shows, or zero.
	shown Outage
}

func newOutages(encoder Encoder, now func() time.Time) *outages {
	reporter, _ := encoder.(OutageReporter)
	return &outages{reporter: reporter, now: now}
}

// apply takes the entry of the Run's next record, or nil for an event that has none.
func (o *outages) apply(entry journal.Entry) {
	switch entry := entry.(type) {
	case journal.RetryScheduled:
		o.start(entry)
	case journal.TurnStarted, journal.ToolCallFinished:
		o.finish()
	}
}

func (o *outages) start(wait journal.RetryScheduled) {
	message := agentrun.DescribeOutage(wait)
	isPast := !wait.RetryAt.After(o.now()) // a client that reconnects gets the Run's records from its start
	if o.reporter == nil || message == "" || isPast || wait.Name == o.shown.Server {
		return
	}
	o.shown = Outage{Server: wait.Name, Message: message}
	o.reporter.ReportOutage(o.shown)
}

// finish tells the client that the outage which it shows is over, if there is one.
func (o *outages) finish() {
	if o.shown == (Outage{}) {
		return
	}
	o.shown.Over = true
	o.reporter.ReportOutage(o.shown)
	o.shown = Outage{}
}
