package tokenrefresh

import (
	"fmt"
	"slices"
)

// grantState is the status of a grant.
type grantState int

// The states of a grant; see the package's documentation.
const (
	stateNone grantState = iota
	stateAcquiring
	stateValid
	stateRefreshing
	stateBackingOff
	stateNeedsAuthorization
)

func (s grantState) String() string {
	return [...]string{"none", "acquiring", "valid", "refreshing", "backing-off", "needs-authorization"}[s]
}

// stateTransitions maps each state to the other states that may follow it.
//
// A grant usually goes from none through acquiring to valid, and then alternates between valid and refreshing. A consent
// flow runs beside the other flights, and can end in any state. If it succeeds, the grant has a new pool key, and the state
// becomes none. If it fails and the token is missing or has expired, the state may become needs-authorization.
var stateTransitions = map[grantState][]grantState{
	stateNone: {stateAcquiring, stateNeedsAuthorization},
	// This state also covers loading the stored grant. It returns to none if the store has none.
	stateAcquiring: {stateNone, stateValid, stateBackingOff, stateNeedsAuthorization},
	// A grant goes from valid to acquiring to get additional scopes, to replace a token that cannot be refreshed, or to
	// reload the store. It backs off if the server keeps rejecting new tokens; see [machine.rejectedAgain].
	stateValid:      {stateNone, stateAcquiring, stateRefreshing, stateBackingOff, stateNeedsAuthorization},
	stateRefreshing: {stateNone, stateValid, stateBackingOff, stateNeedsAuthorization},
	// No token request starts during a backoff. Afterwards the state is valid if there is a token, and otherwise none.
	stateBackingOff: {stateNone, stateValid, stateNeedsAuthorization},
	// The grant may still be stored, or have an expired token, so a later request may reload or refresh it. And if a consent flow
	// has failed while another flight was running, that flight's result determines the next state.
	stateNeedsAuthorization: {stateNone, stateAcquiring, stateValid, stateRefreshing, stateBackingOff},
}

// become changes the grant's state, unless it is next already. If stateTransitions does not allow the change, become still
// makes it, and sets m.illegal.
func (m *machine) become(next grantState) {
	if next != m.state && !slices.Contains(stateTransitions[m.state], next) {
		m.illegal = fmt.Errorf("the grant moved from state %s to %s", m.state, next)
	}
	m.state = next
}

// takeIllegal returns the latest illegal change of state since it was last called, or nil. Such a change is a bug. The
// actor logs it, and the property tests fail.
func (m *machine) takeIllegal() error {
	err := m.illegal
	m.illegal = nil
	return err
}
