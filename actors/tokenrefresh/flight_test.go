package tokenrefresh

import (
	"slices"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/mcp/oauth"
	"github.com/psych-systems/psych-go/internal/mcp/oauthgrant"
	"github.com/psych-systems/psych-go/messages"
)

// A background refresh fails after the token has expired, and a request then arrives.
func TestMachine_FailedBackgroundRefreshLeavesNextRequestItsAttempts(t *testing.T) {
	for name, test := range map[string]struct {
		err          error
		timedOut     bool
		wantAttempts int
	}{
		"a temporary error":         {err: errUnavailable, wantAttempts: maxAttempts},
		"a permanent error":         {err: errDenied},
		"a request timed out on it": {err: errUnavailable, timedOut: true},
	} {
		t.Run(name, func(t *testing.T) {
			obtained := time.Unix(1_000_000, 0)
			expiry := obtained.Add(time.Hour)
			m := newMachine(rules{server: "crm", used: func(uint64) bool { return true }})
			m.onStart()
			m.onFlightDone(1, Token{Version: 1, Obtained: obtained, Expires: expiry, Renewable: true}, nil, obtained)
			m.onRefreshDue(1, expiry.Add(-time.Second))
			wanted := tokenRequest{have: 1}
			if test.timedOut {
				m.onNeed(supervise.Asked{ID: "earlier"}, wanted, expiry)
				m.onOverdue(supervise.Asked{ID: "earlier"})
			}
			m.onFlightDone(2, Token{}, test.err, expiry)

			m.onNeed(supervise.Asked{ID: "next"}, wanted, expiry)
			attempts := 0
			for m.flight != nil {
				attempts++
				m.onFlightDone(m.flight.number, Token{}, errUnavailable, expiry)
			}
			if attempts != test.wantAttempts || m.state != stateBackingOff {
				t.Errorf("the grant is %s after %d attempts, want backing-off after %d", m.state, attempts, test.wantAttempts)
			}
		})
	}
}

// Each attempt at a refresh fails, a second after the previous one.
func TestMachine_OnlyFirstRefreshOfOutageOutlastsItsAttempts(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	m := newMachine(rules{server: "crm", used: func(uint64) bool { return true }})
	m.onStart()
	m.onFlightDone(1, Token{Version: 1, Expires: now, Renewable: true}, nil, now)
	refresh := func() { m.onNeed(supervise.Asked{ID: now.String()}, tokenRequest{have: m.token.Version}, now) }
	attemptsInOutage := func() (attempts int) {
		for refresh(); m.flight != nil; now = now.Add(time.Second) {
			attempts++
			m.onFlightDone(m.flight.number, Token{}, errIssuerDown, now)
		}
		m.onBackoffEnded(m.backoff.number, now)
		return attempts
	}
	first := attemptsInOutage()
	second := attemptsInOutage()
	refresh()
	m.onFlightDone(m.flight.number, Token{Version: 2, Expires: now, Renewable: true}, nil, now)
	inNextOutage := attemptsInOutage()
	if first != 6 || second != maxAttempts || inNextOutage != 6 {
		t.Errorf("the refreshes had %d, %d and %d attempts, want 6, %d and 6", first, second, inNextOutage, maxAttempts)
	}
}

// The JWT names another account during one token request, and the grant's own account during the next.
func TestMachine_OtherAccountFailsOnlyWaitingRequests(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	for wantState, stored := range map[grantState]Token{
		stateNone:  {},
		stateValid: {Version: 1, Expires: now, Renewable: true},
	} {
		t.Run(wantState.String(), func(t *testing.T) {
			m := newMachine(rules{server: "crm", scopes: func([]string) []string { return nil }})
			m.onStart()
			m.onFlightDone(1, stored, nil, now)
			wanted := tokenRequest{have: stored.Version}

			waiting := supervise.Asked{ID: "waiting"}
			m.onNeed(waiting, wanted, now)
			effects := m.onFlightDone(2, Token{}, oauthgrant.ErrOtherAccount, now)
			if !slices.Equal(effects, []effect{respondFailure{waiting, messages.ErrStaleKey}}) || m.state != wantState {
				t.Fatalf("the grant is %s after %+v, want only a stale key", m.state, effects)
			}

			next := supervise.Asked{ID: "next"}
			m.onNeed(next, wanted, now)
			effects = m.onFlightDone(3, Token{Version: 2}, nil, now)
			if !slices.Equal(effects, []effect{respondReady{next, 2}}) {
				t.Errorf("the next request led to %+v, want the new token", effects)
			}
		})
	}
}

// A connection loads a token five seconds before it expires, and the refresh timer fires before the first request is sent.
func TestMachine_RefreshesTokenThatIsFirstUsedShortlyBeforeExpiry(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	stored := Token{Version: 1, Obtained: now.Add(-time.Hour), Expires: now.Add(5 * time.Second), Renewable: true}
	isUsed := false
	m := newMachine(rules{server: "crm", used: func(uint64) bool { return isUsed }})
	m.onStart()
	m.onFlightDone(1, stored, nil, now)
	effects := m.onRefreshDue(1, now)
	if len(effects) != 1 || m.flight != nil {
		t.Fatalf("the unused token led to %+v, want only a timer", effects)
	}

	isUsed = true
	due := effects[0].(refreshAt).at
	m.onRefreshDue(1, due)
	if m.state != stateRefreshing || !due.Before(stored.Expires) {
		t.Errorf("the grant is %s after %s, want refreshing before the token expires", m.state, due.Sub(now))
	}
}

// The actor restarts during a refresh and loads version 1. That refresh then stores version 2, which the server rejects.
func TestMachine_ReloadsGrantIfCallerHasNewerToken(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	token := func(version uint64) Token { return Token{Version: version, Renewable: true} }
	caller := supervise.Asked{ID: "caller"}
	reload := func(t *testing.T) *machine {
		m := newMachine(rules{server: "crm", interactive: true})
		m.onStart()
		m.onFlightDone(1, token(1), nil, now)
		effects := m.onNeed(caller, tokenRequest{have: 2, refusal: Refusal{Status: unauthorized}}, now)
		if m.flight == nil || m.flight.kind != restore {
			t.Fatalf("the request led to %+v, want a reload", effects)
		}
		return m
	}

	t.Run("the store has that token", func(t *testing.T) {
		m := reload(t)
		effects := m.onFlightDone(2, token(2), nil, now)
		if m.flight == nil || m.flight.kind != renew || m.flight.have != 2 {
			t.Fatalf("the reload led to %+v, want a refresh of version 2", effects)
		}
		effects = m.onFlightDone(3, token(3), nil, now)
		if !slices.Equal(effects, []effect{respondReady{caller, 3}}) {
			t.Errorf("the refresh led to %+v, want the new token", effects)
		}
	})
	t.Run("the token comes from another store", func(t *testing.T) {
		effects := reload(t).onFlightDone(2, token(1), nil, now)
		if !slices.Equal(effects, []effect{respondReady{caller, 1}}) {
			t.Errorf("the reload led to %+v, want the stored token", effects)
		}
	})
}

var errIssuerDown = failure.New(failure.KindMcpServerUnreachable, "status 503", &oauth.Temporary{Status: 503})
