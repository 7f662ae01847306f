package runlog

import "github.com/psych-systems/psych-go/journal"

// Instructions returns the instructions of a Run's model: those of the Spec, followed by the Run's own.
func Instructions(ofSpec string, started *journal.RunStarted) string {
	if ofSpec == "" || started.Instructions == "" {
		return ofSpec + started.Instructions
	}
	return ofSpec + "\n\n" + started.Instructions
}
