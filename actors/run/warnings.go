package run

import (
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/internal/turn/history"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// listingWarnings returns a warning for each server that was removed from the published Spec, or whose tools in this turn
// are those of an earlier list.
func (t *turnRunner) listingWarnings() (warnings []model.Warning) {
	for _, found := range t.listings.results {
		switch server := found.server.Name; {
		case found.isRemoved:
			warnings = append(warnings, warning.ServerUnavailable.New(server,
				"a turn ran without the server %s, because the published Spec lacks it and gives its secret to another host", server))
		case found.snapshot.GetStale():
			warnings = append(warnings, warning.ToolListStale.New(server,
				"the server %s sent a malformed tool list, so the model was offered the tools of its previous list", server))
		}
	}
	return warnings
}

// withheldTools returns a warning for each call of the previous turn that the model may not make again, because it has
// failed too often.
func (t *turnRunner) withheldTools() (warnings []model.Warning) {
	for _, call := range t.log.Calls {
		name := call.Finished.Name
		if why, withheld := t.guards.Ledger.WithheldCall(name, history.GuardedArguments(call)); withheld {
			warnings = append(warnings, warning.ToolWithheld.New(name, "a tool was withheld, and the model was told: %s", why))
		}
	}
	return warnings
}

// missingProtections returns a warning for each protection, such as bind, under which the Run started and which this process
// lacks. The Run continues, because the operator may have removed it on purpose.
func (m *machine) missingProtections() []model.Warning {
	protections := gate.ProtectionsIn(m.log.Started.Requires)
	if len(protections) == 0 {
		return nil
	}
	return protections.MissingFrom(m.rules.gate(), m.rules.hasPolicy).Warnings()
}

// withValidationWarning adds a warning to the outcome of a call that was sent although its schema could not check all of its
// arguments.
func withValidationWarning(call *toolCall, finished journal.ToolCallFinished) journal.ToolCallFinished {
	if !call.checked.Unvalidated || finished.Outcome == journal.OutcomeRefused {
		return finished
	}
	return journal.WithWarnings(finished, unvalidatedArguments(finished.Name))
}

func unvalidatedArguments(tool string) model.Warning {
	return warning.ArgumentsUnvalidated.New(tool,
		"the input schema of %s is malformed or too large, so some or all of its arguments were not validated", tool)
}
