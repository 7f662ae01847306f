package run

import "github.com/psych-systems/psych-go/internal/turn/modelcall"

// suspectsWrongHost reports whether a Run should fail instead of waiting for a model, because the model's host name does not
// exist and is probably mistyped. That holds only if a user at the terminal can correct it, and only in the first turn. In a
// later turn the name has worked, and the Run has results to lose.
func (t *turnRunner) suspectsWrongHost(down *modelcall.Outage) bool {
	return down.HostMissing && t.rules.atTerminal && t.log.Turn <= 1
}
