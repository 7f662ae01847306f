package connhealth

import (
	"testing"

	"github.com/psych-systems/psych-go/messages"
)

func TestFailing_FollowsTheLatestEvidence(t *testing.T) {
	type status = messages.ConnectionStatus
	newStatus := func(principal string, at int64) *status {
		return &status{
			Key:           &messages.Key{Tenant: "acme", Principal: principal, Url: "https://crm.example/", Transport: "http", CredentialIdentity: "shared"},
			State:         "ready",
			Breaker:       "closed",
			CheckedUnixMs: at,
			Target:        &messages.Target{Credential: "crm-token"},
		}
	}
	// Unless a case changes that, Ann's connection has met an outage, and Bob's has succeeded since.
	for name, test := range map[string]struct {
		change func(ann, bob *status)
		want   bool
	}{
		"a later success":          {func(_, _ *status) {}, false},
		"one of another tenant":    {func(_, bob *status) { bob.Key.Tenant = "globex" }, false},
		"one despite the breaker":  {func(ann, _ *status) { ann.Breaker = "open" }, false},
		"an earlier success":       {func(_, bob *status) { bob.CheckedUnixMs = 1 }, true},
		"a later failed call":      {func(_, bob *status) { bob.LastError = "HTTP 502" }, true},
		"another server":           {func(_, bob *status) { bob.Key.Url = "https://shop.example/" }, true},
		"a crash or an older node": {func(ann, _ *status) { ann.CheckedUnixMs = 0 }, true},
		"no token":                 {func(ann, _ *status) { ann.Grant = &messages.GrantStatus{State: "backing-off"}; ann.Target = nil }, true},
		"stdio":                    {func(ann, bob *status) { ann.Key.Transport = "stdio"; bob.Key.Transport = "stdio" }, true},

		"a rejected secret works for Bob": {func(ann, _ *status) { ann.Outage = false }, false},
		"Bob has another secret":          {func(ann, bob *status) { ann.Outage = false; bob.Key.CredentialIdentity = "own" }, true},
		"Ann's own login is rejected": {func(ann, _ *status) {
			ann.Outage = false
			ann.Target.Grant = &messages.Grant{Type: "authorization_code"}
		}, true},

		"only a call failed": {func(ann, bob *status) { ann.State = "ready"; bob.CheckedUnixMs = 1 }, false},
		"a listing failed":   {func(ann, bob *status) { ann.State = "ready"; ann.Unusable = true; bob.CheckedUnixMs = 1 }, true},
		"a login is required": {func(ann, bob *status) {
			ann.Grant = &messages.GrantStatus{State: "needs-authorization"}
			bob.CheckedUnixMs = 1
		}, false},
	} {
		ann := newStatus("ann", 2)
		ann.State = "idle"
		ann.LastError = "connection refused"
		ann.Outage = true
		bob := newStatus("bob", 3)
		test.change(ann, bob)
		if got := Failing([]*status{ann, bob}); got[0] != test.want || got[1] {
			t.Errorf("%s: Failing = %v, want [%v false]", name, got, test.want)
		}
	}
}
