package pool

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/mcp/connhealth"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/messages"
)

// unusedPool is a machine whose connections all lead to one server.
type unusedPool struct {
	*machine

	t   *testing.T
	now time.Time
}

func newUnusedPool(t *testing.T) *unusedPool { return &unusedPool{newMachine(1, 1), t, begin} }

// open routes a request of a user, such as "acme/ann", a second after the previous one.
func (p *unusedPool) open(user string) messages.PoolKey {
	scope, err := messages.ParseScope(user)
	testfail.On(p.t, err)
	key, err := messages.NewPoolKey(scope, "https://crm/", messages.TransportHTTP, "")
	testfail.On(p.t, err)
	p.now = p.now.Add(time.Second)
	p.onRouted(key, request(user), p.now)
	return key
}

// report gives a connection the evidence of an outage, or of a success if lastError is "".
func (p *unusedPool) report(key messages.PoolKey, lastError string) {
	p.onStatus(&messages.ConnectionStatus{
		Id: key.Digest(), Key: key.Message(), State: "idle", Received: 1,
		LastError: lastError, Outage: lastError != "", CheckedUnixMs: p.now.UnixMilli(),
	})
}

// use opens a connection, gives it evidence, and closes it for being idle.
func (p *unusedPool) use(user, lastError string) {
	key := p.open(user)
	p.report(key, lastError)
	p.onIdle(key.Digest(), 1, p.now)
	p.onEnded(key.Digest(), p.now)
}

func (p *unusedPool) failing(tenant string) (users []string) {
	statuses := p.listing(&messages.ListConnections{Tenant: tenant, WithTargets: true}, p.now)
	for i, isFailing := range connhealth.Failing(statuses) {
		if isFailing {
			users = append(users, statuses[i].GetKey().GetTenant()+"/"+statuses[i].GetKey().GetPrincipal())
		}
	}
	slices.Sort(users)
	return users
}

func (p *unusedPool) expect(when, tenant string, want ...string) {
	p.t.Helper()
	if got := p.failing(tenant); !slices.Equal(got, want) {
		p.t.Errorf("%s, the server is failing for %v, want %v", when, got, want)
	}
}

func TestLastUse_FailureLastsUntilASuccess(t *testing.T) {
	p := newUnusedPool(t)
	p.use("acme/ann", "connection refused")
	p.expect("after the connection has closed", "", "acme/ann")
	if listed := p.listing(&messages.ListConnections{}, p.now); len(listed) != 1 || listed[0].GetTarget() != nil || listed[0].GetCheckedUnixMs() != p.now.UnixMilli() {
		t.Errorf("the ordinary listing is %v", listed)
	}
	key := p.open("acme/ann")
	p.expect("while the next connection dials", "", "acme/ann")
	p.report(key, "")
	p.expect("after its success", "")
	if len(p.lastUses.failures) != 0 {
		t.Errorf("the pool still remembers %v", p.lastUses.failures)
	}
}

func TestLastUse_SuccessOfAnotherOutlastsItsConnection(t *testing.T) {
	p := newUnusedPool(t)
	p.use("acme/ann", "connection refused")
	p.use("globex/bob", "connection refused")
	p.use("acme/cho", "")
	p.expect("for an operator", "")
	p.expect("for acme", "acme")
	p.expect("for globex, which must not learn of acme's use", "globex", "globex/bob")
	if listed := p.listing(&messages.ListConnections{Tenant: "acme"}, p.now); len(listed) != 0 {
		t.Errorf("the ordinary listing of acme is %v", listed)
	}
}

func TestLastUse_EndsWithASuccessAfterANewLogin(t *testing.T) {
	p := newUnusedPool(t)
	use := func(login string, status *messages.ConnectionStatus) {
		key, err := messages.NewPoolKey(messages.Scope{Tenant: "acme", Principal: "ann"}, "https://crm/", messages.TransportHTTP, login)
		testfail.On(t, err)
		incoming := request(login)
		incoming.target.Grant = &messages.Grant{Type: "authorization_code"}
		p.now = p.now.Add(time.Second)
		p.onRouted(key, incoming, p.now)
		status.Id = key.Digest()
		status.Key = key.Message()
		status.CheckedUnixMs = p.now.UnixMilli()
		p.onStatus(status)
		p.onIdle(key.Digest(), 1, p.now)
		p.onEnded(key.Digest(), p.now)
	}
	use("none", &messages.ConnectionStatus{State: "idle", LastError: "the user has not finished logging in"})
	p.expect("after an unfinished login", "")
	use("first", &messages.ConnectionStatus{State: "ready", LastError: "HTTP 403", Unusable: true})
	p.expect("after a rejection", "", "acme/ann")
	use("second", &messages.ConnectionStatus{State: "ready"})
	p.expect("after a success with the next login", "")
}

func TestLastUse_OutlastsAnEviction(t *testing.T) {
	p := newUnusedPool(t)
	key := p.open("acme/ann")
	p.report(key, "connection refused")
	p.open("acme/cho")
	p.onEnded(key.Digest(), p.now)
	p.expect("after the eviction", "", "acme/ann")
}

func TestLastUse_IsForgotten(t *testing.T) {
	for name, forget := range map[string]func(*unusedPool){
		"after a week": func(p *unusedPool) { p.now = p.now.Add(lastUseShownFor) },
		"by an erasure": func(p *unusedPool) {
			p.onDisconnect(supervise.Asked{ID: "1"}, &messages.Disconnect{Tenant: "acme"})
		},
		"if the policy forbids the server": func(p *unusedPool) {
			p.onRecheck(Recheck{Admit: func(messages.PoolKey, *messages.Target) error { return errDisconnected }})
		},
	} {
		p := newUnusedPool(t)
		p.use("acme/cho", "")
		p.use("acme/ann", "connection refused")
		forget(p)
		if listed := p.listing(&messages.ListConnections{WithTargets: true}, p.now); len(listed) != 0 {
			t.Errorf("%s, the listing is %v", name, listed)
		}
	}
}

func TestLastUse_IsLimitedAndFair(t *testing.T) {
	p := newUnusedPool(t)
	for i := range maxLastUses + 10 {
		p.use(fmt.Sprintf("tenant%d/user", i), "")
	}
	p.use("acme/ann", "connection refused")
	for i := range maxLastUses + 10 {
		p.use(fmt.Sprint("globex/user", i), "connection refused")
	}
	p.expect("after another tenant's flood", "acme", "acme/ann")
	if len(p.lastUses.failures) != maxLastUses || len(p.lastUses.successes) != maxLastUses {
		t.Errorf("the pool remembers %d failures and %d successes", len(p.lastUses.failures), len(p.lastUses.successes))
	}
}
