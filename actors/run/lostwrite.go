package run

import (
	"slices"
	"time"

	"github.com/psych-systems/psych-go/journal"
)

// A write is held if its user has recently lost an equal one in another Run, which has left a note in the store. Reading that
// note would cost every write a round trip. So the gate assumes that there is none, and the append of the call's start checks
// that; see [callcheck.Result.AbsentNote].

// assumesNoLostWrite returns the call that an entry starts, if the gate has made that assumption for it. A call that has left
// phaseStarting will not be sent, so its start needs no check.
func (j *journalWriter) assumesNoLostWrite(entry journal.Entry) (*toolCall, bool) {
	started, isStart := entry.(journal.ToolCallStarted)
	if !isStart {
		return nil, false
	}
	call, isStarting := j.table.find(started.CallID, phaseStarting)
	return call, isStarting && call.checked.AbsentNote != ""
}

// absentNotes returns the notes that must not exist when entries are appended.
func (j *journalWriter) absentNotes(entries []journal.Entry) (notes []journal.Note) {
	for _, entry := range entries {
		if call, assumes := j.assumesNoLostWrite(entry); assumes {
			notes = append(notes, journal.Note{Scope: j.log.Started.Scope, Name: call.checked.AbsentNote})
		}
	}
	return notes
}

// onLostWriteFound handles an append that failed because one of those notes exists. It retries the append without the starts
// that have made the assumption, and passes their calls through the gate again. From now on, the gate reads each note itself.
func (j *journalWriter) onLostWriteFound(now time.Time) {
	j.foundLostWrite = true
	var withdrawn []*toolCall
	j.writing = slices.DeleteFunc(slices.Clone(j.writing), func(entry journal.Entry) bool {
		call, assumes := j.assumesNoLostWrite(entry)
		if assumes {
			withdrawn = append(withdrawn, call)
		}
		return assumes
	})
	for _, call := range withdrawn {
		j.table.move(call, phaseIdle)
		call.checked = checked{}
		if program, isNested := j.programs.find(j.calls.parentOf(call.id)); isNested && program.program.done != nil {
			j.calls.refuse(call, call.route.Tool.Public, errProgramEnded)
			continue
		}
		j.calls.prepare(call, phasePreparing)
	}
	j.retryAppend(now)
}
