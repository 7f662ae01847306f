package run

import (
	"cmp"
	"sync"

	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/filetree"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/memories"
	"github.com/psych-systems/psych-go/internal/runs/runjournal"
)

func init() {
	registerRoot(filename.Memory, func(r *run) filetree.Root {
		if memory, ok := r.ownMemory(); ok {
			return memory.Root()
		}
		return nil
	})
}

// ownMemory returns access to the directory /memory of the Run's Scope and agent. It reports false if the Run's memory
// is not enabled, or if the store does not support it.
func (r *run) ownMemory() (memories.Memory, bool) {
	definition := &r.machine.spec
	if definition.Memory == nil || r.deps.MemoryFiles == nil {
		return memories.Memory{}, false
	}
	own := memories.Memory{
		Store:      r.store.RetryingMemory(r.deps.MemoryFiles),
		CheckQuota: r.deps.CheckMemoryQuota,
		Scope:      r.drive.Scope,
		Name:       cmp.Or(definition.Memory.Name, definition.Name),
	}
	if r.draftMemory != nil {
		checkFileQuota := r.machine.rules.checkFileQuota
		own.Store = r.store.RetryingMemory(r.draftMemory)
		own.CheckQuota = func(string) error { return checkFileQuota() }
	}
	return own, true
}

// memoryAppender returns the appender for the Run's next append, or nil if the Run has no directory /memory.
func (r *run) memoryAppender() *runjournal.MemoryAppender {
	memory, ok := r.ownMemory()
	if !ok {
		return nil
	}
	appender := &runjournal.MemoryAppender{Memory: memory, Temporary: r.draftMemory != nil}
	if log := r.machine.log; log.Turn == 0 {
		appender.Seen = memories.SeenIn(log)
		appender.Reader = r.fileReader("")
	}
	return appender
}

// fileReader returns a [gate.FileReader] that checks reads by the program whose run_code call has the ID program, or by the
// model if program is "".
func (r *run) fileReader(program string) gate.FileReader {
	deps := r.deps
	log := r.machine.log
	started := log.Started
	return gate.FileReader{
		Rules:        sync.OnceValue(func() gate.Rules { return deps.rulesFor(started) }),
		Conversation: gate.NewCall(log, "", log.LabelsFor(program)),
		Policy:       deps.Policy,
		RunID:        r.drive.RunID,
		CallID:       program,
	}
}
