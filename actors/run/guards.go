package run

import (
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/offer"
)

// checkGuards returns an error if a call or its tool is withheld because it has failed repeatedly.
func (t *turnRunner) checkGuards(route offer.Route, logged journal.Call) error {
	arguments := logged.Arguments // as the guards saw them, before any repair
	if logged.CallID == "" || logged.ParentCallID != "" {
		arguments = string(route.Arguments)
	}
	why, withheld := t.guards.Ledger.WithheldCall(route.Tool.Public, arguments)
	if !withheld {
		return nil
	}
	return failure.New(failure.KindAccessDenied, why, nil)
}
