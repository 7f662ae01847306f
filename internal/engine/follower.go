package engine

import (
	"github.com/psych-systems/psych-go/actors/run"
	"github.com/psych-systems/psych-go/journal"
)

// This file holds the methods through which the scheduler and the Run's actor report to a [Handle].

// Progressed implements run.ProgressFollower.
func (h *Handle) Progressed(progress run.Progress) {
	h.events.Progress(progress)
	h.notify.Progress(progress)
}

// Said implements [scheduler.Handle].
func (h *Handle) Said(text string) {
	h.events.Text(text)
	h.deliverText(text)
}

// deliverText passes text to the psych.OnText function.
func (h *Handle) deliverText(text string) {
	if text != "" {
		h.partial.Store(true)
		h.notify.Text(text)
	}
}

// Reasoned implements [scheduler.Handle].
func (h *Handle) Reasoned(delta string) {
	h.events.Reasoning(delta)
	h.deliverReasoning(delta)
}

// deliverReasoning passes reasoning to the psych.OnReasoning function.
func (h *Handle) deliverReasoning(delta string) {
	if delta != "" && h.notify.OnReasoning != nil {
		h.partial.Store(true)
		h.notify.OnReasoning(delta)
	}
}

// TextReset implements [scheduler.Handle].
func (h *Handle) TextReset() {
	h.events.Reset()
	h.deliverReset()
}

// deliverReset reports a reset if part of a response was delivered.
func (h *Handle) deliverReset() {
	if h.partial.Swap(false) {
		h.notify.Reset()
	}
}

// Recorded implements [scheduler.Handle].
func (h *Handle) Recorded(record journal.Record) {
	if record.Seq != int64(len(h.Log()))+1 {
		return
	}
	switch record.Entry.(type) {
	case journal.ModelCallFinished:
		h.partial.Store(false)
	case journal.RunContinued: // an interrupted model request is repeated
		h.deliverReset()
	}
	h.add(record)
	h.events.Recorded(h.Log())
}

// add appends a record to the log if it is the next one.
func (h *Handle) add(record journal.Record) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if record.Seq != int64(len(h.records))+1 {
		return
	}
	h.records = append(h.records, record)
	h.announce()
}

// Observed implements [scheduler.Handle].
func (h *Handle) Observed(record journal.Record) {
	if response, ok := record.Entry.(journal.ModelCallFinished); ok && record.Seq > int64(len(h.Log())) {
		h.deliverReset()
		h.deliverReasoning(response.Reasoning)
		h.deliverText(response.Text)
	}
	h.Recorded(record)
}

// Log implements [scheduler.Handle].
func (h *Handle) Log() []journal.Record {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.records
}

// Ended implements [scheduler.Handle].
func (h *Handle) Ended(err error) {
	h.events.Close()
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.unbind != nil {
		h.unbind()
	}
	if !h.ended {
		close(h.done)
	}
	h.ended = true
	h.err = err
	h.announce()
}
