package tokenrefresh

import (
	"slices"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/actors/supervision"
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
				effects = m.onNeed(supervision.Asked{ID: "call"}, tokenRequest{have: e.version, refusal: Refusal{Status: unauthorized}}, now)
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

// The server rejects each token in turn, and an operation may end before it has tried its replacement.
func TestMachine_GivesANewOperationOneExtraRefresh(t *testing.T) {
	const first, repeated = true, false
	for name, test := range map[string]struct {
		rejections []bool
		// accepted is a token that the server accepts before it rejects it, adopted is another process's, and last cannot be refreshed.
		accepted, adopted, last uint64
		want                    []flightKind
	}{
		"the same operation reports the replacement": {
			rejections: []bool{first, repeated, first}, want: []flightKind{renew, restore, requestConsent},
		},
		"another operation reports it": {
			rejections: []bool{first, first, repeated, first}, want: []flightKind{renew, renew, restore, requestConsent},
		},
		"every operation ends during its refresh": {
			rejections: []bool{first, first, first, first}, want: []flightKind{renew, renew, restore, requestConsent},
		},
		"an accepted token allows another extra refresh": {
			rejections: []bool{first, first, first, first, first}, accepted: 3, want: []flightKind{renew, renew, renew, renew, restore},
		},
		"another process's token allows none": {
			rejections: []bool{first, first, first, first}, adopted: 3, want: []flightKind{renew, renew, renew, restore},
		},
		"there is no refresh token": {
			rejections: []bool{first, first}, last: 2, want: []flightKind{renew, restore},
		},
	} {
		m := newMachine(rules{
			server:      "crm",
			interactive: true,
			reachable:   true,
			scopes:      func([]string) []string { return nil },
			accepted:    func(version uint64) bool { return version == test.accepted },
		})
		now := time.Unix(1_000_000, 0)
		next := m.onStart()[0].(startFlight).flight

		var got []flightKind
		var version uint64
		for _, isFirst := range test.rejections {
			version++
			token := Token{Version: version, Renewable: version != test.last, Adopted: version == test.adopted}
			m.onFlightDone(next.number, token, nil, now)
			rejection := tokenRequest{have: version, refusal: Refusal{Status: unauthorized}, firstRejection: isFirst}
			next = m.onNeed(supervision.Asked{ID: "call"}, rejection, now)[0].(startFlight).flight
			got = append(got, next.kind)
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: flights %v, want %v", name, got, test.want)
		}
	}
}
