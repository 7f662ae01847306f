package run

import (
	"sync"

	"github.com/psych-systems/psych-go/internal/core/gate"
)

// fileReader applies the rules of read_file to a reader that makes no call. Only a worker may use it, because the rules
// may have to be compiled.
type fileReader struct {
	rules        func() gate.Rules
	conversation gate.Call
}

// fileReader returns the reader for the program with the given call ID, or for the model if that is "".
func (r *run) fileReader(program string) fileReader {
	deps, log := r.deps, r.machine.log
	started := log.Started
	return fileReader{
		sync.OnceValue(func() gate.Rules { return deps.rulesFor(started) }),
		gate.Call{Scope: started.Scope, Metadata: started.Metadata, Labels: log.LabelsFor(program), Skills: log.Skills},
	}
}

func (f fileReader) withholds(path string) bool { return f.rules().Withholds(f.conversation, path) }
