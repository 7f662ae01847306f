package runstore

import (
	"context"

	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/journal"
)

// RootMessages is what a Run knows of the messages that the root of its tree has received. Only the root's journal has them,
// and the root's model cannot read them until all of its calls and sub-agents have finished.
type RootMessages struct {
	Root string
	// ReadTo is the sequence number of the root's last record that is accounted for.
	ReadTo int64
	// Latest is the sequence number of the latest message that the root's model has not read, or 0.
	Latest int64
}

// Update returns m with the records that the root has gained since. After an error, the result is still valid, but may lack some.
func (m RootMessages) Update(ctx context.Context, store journal.Store) (RootMessages, error) {
	err := runlog.ObserveAfter(ctx, store, m.Root, m.ReadTo, func(record journal.Record) {
		m.ReadTo = record.Seq
		switch record.Entry.Type() {
		case journal.TypeMessageReceived:
			m.Latest = record.Seq
		case journal.TypeTurnStarted:
			m.Latest = 0
		}
	})
	return m, err
}

// rootSeq returns the [journal.Parent.RootSeq] of a sub-agent that parent starts now.
func rootSeq(parent *journal.State) int64 {
	switch {
	case parent.Started.Parent != nil:
		return parent.Started.Parent.RootSeq
	case parent.UnreadSeq > 0:
		return parent.UnreadSeq - 1
	default:
		return parent.Seq
	}
}
