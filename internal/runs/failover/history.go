package failover

import (
	"slices"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/narrow"
)

const (
	// maxAge and maxWeight limit the history, and so the replication lag up to which losses are detected. An append weighs 1
	// plus its number of writes: one that starts two write calls weighs 3.
	maxAge    = 15 * time.Minute
	maxWeight = 1 << 17
	// maxIDBytes limits a remembered call ID, which the model chooses.
	maxIDBytes = 128
)

// mark identifies a record by type and time, to distinguish it from a replacement with the same sequence number.
type mark struct {
	kind journal.Type
	// at is in microseconds of Unix time.
	at int64
}

func markOf(record journal.Record) mark { return mark{record.Entry.Type(), record.At.UnixMicro()} }

// ack describes an acknowledged append. It holds no input, arguments or results.
type ack struct {
	runID string
	// scope has a principal only if the append started the Run.
	scope       messages.Scope
	first, last int64
	// mark identifies the last record.
	mark mark
	// follows is the number of appends that had been acknowledged when this one started.
	follows int64
	at      time.Time
	// writes holds the starts of the calls that may change something.
	writes []journal.ToolCallStarted
	// byOwner means that the append claimed or executed the Run. stops means that it cancelled the Run, or ended it
	// without completing it.
	byOwner, startsTurn, stops bool
}

func newAck(tenant string, records []journal.Record, follows int64) ack {
	last := records[len(records)-1]
	a := ack{
		runID:   last.RunID,
		scope:   messages.Scope{Tenant: tenant},
		first:   records[0].Seq,
		last:    last.Seq,
		mark:    markOf(last),
		follows: follows,
		at:      time.Now(),
	}
	for _, record := range records {
		a.byOwner = a.byOwner || isByOwner(record.Entry.Type())
		switch entry := record.Entry.(type) {
		case journal.RunStarted:
			a.scope = entry.Scope
		case journal.TurnStarted:
			a.startsTurn = true
		case journal.CancelRequested:
			a.stops = true
		case journal.RunFinished:
			a.stops = entry.State != journal.StateCompleted
		case journal.ToolCallStarted:
			if isWrite(entry) {
				a.writes = append(a.writes, withoutArguments(entry))
			}
		}
	}
	return a
}

// isByOwner reports whether only a Run's owner writes records of a type.
func isByOwner(kind journal.Type) bool {
	return kind != journal.TypeHistoryJoined && !slices.Contains(runlog.External, kind)
}

// isWrite reports whether a call may change something. Sub-agents and programs do not: their own calls are recorded.
func isWrite(call journal.ToolCallStarted) bool {
	return call.Class != "" && call.Class != string(narrow.ReadOnly)
}

// withoutArguments drops a call's arguments and clones its strings, which could otherwise keep a large response in memory.
func withoutArguments(call journal.ToolCallStarted) journal.ToolCallStarted {
	call.CallID = strings.Clone(truncate.Bytes(call.CallID, maxIDBytes))
	call.ParentCallID = strings.Clone(truncate.Bytes(call.ParentCallID, maxIDBytes))
	call.Name = strings.Clone(call.Name)
	call.Tool = strings.Clone(call.Tool)
	call.Arguments = nil
	return call
}

// history holds the latest appends, in the order of their acknowledgement. All tenants share it without quotas, because
// a failover also loses only the latest commits.
type history struct {
	acks []ack
	// start is the number of appends before acks[0].
	start  int64
	weight int
	// overflowed means that the append before acks[0] was dropped for lack of space.
	overflowed bool
}

// end returns the number of appends that have been acknowledged.
func (h *history) end() int64 { return h.start + int64(len(h.acks)) }

func (h *history) add(a ack) {
	h.acks = append(h.acks, a)
	h.weight += 1 + len(a.writes)
	for h.weight > maxWeight {
		h.dropOldest()
		h.overflowed = true
	}
}

func (h *history) expire(now time.Time) {
	for len(h.acks) > 0 && now.Sub(h.acks[0].at) > maxAge {
		h.dropOldest()
		h.overflowed = false
	}
	if len(h.acks) == 0 {
		h.acks = nil
	}
}

func (h *history) dropOldest() {
	h.weight -= 1 + len(h.acks[0].writes)
	h.acks[0] = ack{}
	h.acks = h.acks[1:]
	h.start++
}

// without returns the history without the appends at the given indexes.
func (h *history) without(lost map[int]bool) history {
	// The kept appends are numbered so that the next one gets h.end().
	kept := history{start: h.start + int64(len(lost)), overflowed: h.overflowed}
	for i, a := range h.acks {
		if !lost[i] {
			kept.add(a)
		}
	}
	return kept
}
