package tokenrefresh

import (
	"slices"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/core/supervise"
)

// Each case lists the results of successive flights, after the server has rejected every token so far.
func TestMachine_RequestsConsentOnlyIfItsOwnRefreshDoesNotHelp(t *testing.T) {
	refreshed := func(version uint64) Token { return Token{Version: version, Renewable: true} }
	adopted := func(version uint64) Token { return Token{Version: version, Renewable: true, Adopted: true} }
	for name, test := range map[string]struct {
		results []Token
		want    []flightKind
	}{
		"an adopted token is refreshed": {
			[]Token{adopted(2), adopted(3)}, []flightKind{renew, renew, renew},
		},
		"a refreshed token is not refreshed again": {
			[]Token{adopted(2), refreshed(3), refreshed(3)}, []flightKind{renew, renew, restore, requestConsent},
		},
		"another process's later token is tried, but not refreshed": {
			[]Token{refreshed(2), refreshed(3)}, []flightKind{renew, restore, requestConsent},
		},
		"the grant was deleted meanwhile": {
			[]Token{refreshed(2), {}}, []flightKind{renew, restore, requestConsent},
		},
	} {
		m := newMachine(rules{
			server: "crm", interactive: true, reachable: true, scopes: func([]string) []string { return nil },
			accepted: func(uint64) bool { return false }, used: func(uint64) bool { return true },
		})
		now := time.Unix(1_000_000, 0)
		started := m.onStart()[0].(startFlight).flight
		m.onFlightDone(started.number, refreshed(1), nil, now)

		var got []flightKind
		effects := []effect{respondReady{version: 1}}
		for len(effects) == 1 {
			switch e := effects[0].(type) {
			case respondReady:
				effects = m.onNeed(supervise.Asked{ID: "call"}, tokenRequest{have: e.version, refusal: Refusal{Status: unauthorized}}, now)
			case startFlight:
				if got, effects = append(got, e.flight.kind), nil; len(got) <= len(test.results) {
					result := test.results[len(got)-1]
					if effects = m.onFlightDone(e.flight.number, result, nil, now); m.token.Version != result.Version {
						t.Errorf("%s: the token is version %d, want %d", name, m.token.Version, result.Version)
					}
				}
			default:
				t.Fatalf("%s: unexpected effect %+v after %v", name, e, got)
			}
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: flights %v, want %v", name, got, test.want)
		}
	}
}
