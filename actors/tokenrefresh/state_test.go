package tokenrefresh

import (
	"slices"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/core/supervise"
)

// A transition that is missing from the table is reported once, and must not keep the grant from working.
func TestMachine_MakesAndReportsUnlistedTransition(t *testing.T) {
	m := newMachine(rules{})
	m.become(stateRefreshing)
	if err := m.takeIllegal(); err == nil || m.state != stateRefreshing {
		t.Errorf("the state is %s and the error is %v, want refreshing and an error", m.state, err)
	}
	m.become(stateValid)
	if err := m.takeIllegal(); err != nil {
		t.Errorf("after a listed transition: %v", err)
	}
}

// The token expires while the user is prompted for more scopes, and the user then declines. Random events rarely reach
// these transitions.
func TestMachine_ListsTransitionsAroundFailedConsent(t *testing.T) {
	start := time.Unix(1_000_000, 0)
	expiry := start.Add(time.Hour)
	decline := func(m *machine) { m.onFlightDone(m.consent.number, Token{}, errRevoked, expiry) }
	request := func(m *machine) { m.onNeed(supervise.Asked{ID: "call"}, tokenRequest{have: 1}, expiry) }
	reload := func(m *machine) { m.onNeed(supervise.Asked{ID: "later"}, tokenRequest{}, m.stored.reloadAt) }
	succeed := func(m *machine) { m.onFlightDone(m.flight.number, Token{Version: 2}, nil, expiry) }
	failWith := func(err error) func(*machine) {
		return func(m *machine) { m.onFlightDone(m.flight.number, Token{}, err, expiry) }
	}
	for _, test := range []struct {
		events []func(*machine)
		want   []grantState
	}{
		{[]func(*machine){decline, request}, []grantState{stateNeedsAuthorization, stateRefreshing}},
		{[]func(*machine){request, decline, succeed}, []grantState{stateRefreshing, stateNeedsAuthorization, stateValid}},
		{
			[]func(*machine){request, failWith(errRevoked), reload, failWith(errDenied), decline},
			[]grantState{stateRefreshing, stateNeedsAuthorization, stateAcquiring, stateBackingOff, stateNeedsAuthorization},
		},
	} {
		m := newMachine(rules{interactive: true, reachable: true, scopes: func(challenge []string) []string { return challenge }})
		m.onStart()
		m.onFlightDone(1, Token{Version: 1, Obtained: start, Expires: expiry, Renewable: true}, nil, start)
		stepUp := tokenRequest{have: 1, refusal: Refusal{Status: forbidden, Challenge: []string{"write"}}}
		m.onNeed(supervise.Asked{ID: "step-up"}, stepUp, start)
		var got []grantState
		for _, event := range test.events {
			event(m)
			got = append(got, m.state)
		}
		if err := m.takeIllegal(); err != nil || !slices.Equal(got, test.want) {
			t.Errorf("the states are %v and the error is %v, want %v and no error", got, err, test.want)
		}
	}
}
