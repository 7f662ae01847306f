package interop_test

import (
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"
)

// maxAttempts limits one client's requests in the second and third token lifetimes of an outage. The backoff
// doubles, so even the shortest delays allow only nine refreshes of four attempts each, however many calls
// fail. Without backoff there would be more.
const maxAttempts = 4 * 9

// metadata is the key that counts metadata requests, which identify no client.
const metadata = "metadata requests"

// standIn responds with 503 in place of a stopped provider, as a load balancer would. It counts the requests
// of each client.
type standIn struct {
	http     http.Server
	mu       sync.Mutex
	requests map[string]int
}

func (b *oauthFixture) standIn() *standIn {
	b.Helper()
	at, err := url.Parse(b.provider.Origin())
	if err != nil {
		b.Fatal(err)
	}
	listener, err := net.Listen("tcp", at.Host)
	if err != nil {
		b.Fatal(err)
	}
	s := &standIn{requests: map[string]int{}}
	s.http = http.Server{Handler: s, ReadHeaderTimeout: time.Minute}
	go func() { _ = s.http.Serve(listener) }() // returns on Close
	return s
}

// ServeHTTP implements [http.Handler].
func (s *standIn) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	client := r.FormValue("client_id")
	if id, _, basic := r.BasicAuth(); basic {
		client, _ = url.QueryUnescape(id)
	}
	if r.URL.Path != "/token" {
		client = metadata
	}
	s.mu.Lock()
	s.requests[client]++
	s.mu.Unlock()
	w.WriteHeader(http.StatusServiceUnavailable)
}

// checkOutageErrors checks that each error names the token endpoint or the wait for a token.
func (b *oauthFixture) checkOutageErrors() {
	b.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	for why, times := range b.failed {
		b.Logf("%d failed with: %s", times, why)
		if !strings.Contains(why, b.provider.Origin()+"/token") && !strings.Contains(why, "waiting for a token for server") {
			b.Errorf("the error does not explain the outage: %q", why)
		}
	}
	clear(b.failed)
}

// maxRecovery covers a grant's backoff after the provider returns, at most a minute, plus time for a slow
// machine.
const maxRecovery = 2 * time.Minute

// awaitRecovery waits until the calls of every tenant succeed.
func (b *oauthFixture) awaitRecovery() {
	b.Helper()
	deadline := time.Now().Add(maxRecovery)
	for tenant := range b.tenants {
		for before := b.calls.Load(); ; before = b.calls.Load() {
			if b.run(tenant); b.calls.Load()-before == 4 {
				break
			}
			if time.Now().After(deadline) {
				b.Fatalf("the calls of %s keep failing: %v", tenantName(tenant), b.failed)
			}
			time.Sleep(20 * time.Millisecond)
		}
	}
	b.Logf("all tenants recovered after %s", time.Since(deadline.Add(-maxRecovery)))
	b.checkOutageErrors()
}

// During the outage, calls wait or fail with an error that explains it, and few requests reach the provider.
// Afterwards calls continue with the existing grants, and no user consents again.
func TestOIDCProvider_GrantsSurviveOutage(t *testing.T) {
	t.Parallel()
	b, start := newOAuthFixture(t, tenants), time.Now()
	for tenant := range tenants { // every grant exists before the outage, however slow the machine is
		b.run(tenant)
	}
	var outage *standIn
	b.busy(6*lifetime, func() {
		time.Sleep(lifetime)
		b.provider.Drain()
		time.Sleep(lifetime) // all tokens expire
		outage = b.standIn()
		time.Sleep(2 * lifetime)
		_ = outage.http.Close()
		b.provider.Start()
	})
	b.checkOutageErrors()
	b.awaitRecovery()
	lookups := outage.requests[metadata]
	if delete(outage.requests, metadata); lookups > 2*tenants*maxAttempts {
		t.Errorf("metadata was requested %d times in %s", lookups, 2*lifetime)
	}
	if clients := len(outage.requests); clients < tenants || clients > 2*tenants { // some may be in a longer backoff
		t.Errorf("%d clients sent requests during the outage, want two of each tenant or a few less", clients)
	}
	peak := 0
	for client, times := range outage.requests {
		if peak = max(peak, times); times > maxAttempts {
			t.Errorf("%s asked for a token %d times in %s of outage", client, times, 2*lifetime)
		}
	}
	t.Logf("during the outage: at most %d requests per client, and %d metadata requests", peak, lookups)
	if asked := b.consents.Load(); asked != tenants {
		t.Errorf("%d consents, want one of each tenant", asked)
	}
	b.checkTokenOwners()
	for client, each := range b.provider.TokenRequests() {
		if limit := int(time.Since(start)/(lifetime/2)) + 4; len(each) > limit {
			t.Errorf("%s asked for a token %d times, more than %d", client, len(each), limit)
		}
	}
	for token, times := range b.refreshTokens() {
		if times != 1 {
			t.Errorf("the refresh token %s was taken %d times", token, times)
		}
	}
}

// The provider is killed after it rotates refresh tokens but before it responds. Reusing the old tokens
// revokes the grants (RFC 9700 section 4.14.2), so each user consents once more and the waiting calls
// continue. Client credentials grants are unaffected.
func TestOIDCProvider_LostRotationRequiresOneConsent(t *testing.T) {
	t.Parallel()
	const few = 3
	b := newOAuthFixture(t, few)
	b.grantsLost = true
	b.busy(2*lifetime, func() {
		eventually(t, "a first call of each", func() bool { return b.calls.Load() >= 4*few && b.consents.Load() == few })
		b.provider.Hold()
		b.provider.Held(2 * few)
		b.provider.Stop()
		b.provider.Start()
	})
	b.checkOutageErrors()
	b.awaitRecovery()
	if asked := b.consents.Load(); asked != 2*few {
		t.Errorf("%d consents, want two of each tenant", asked)
	}
	b.checkTokenOwners()
	twice := 0
	for token, times := range b.refreshTokens() {
		if times > 2 {
			t.Errorf("the refresh token %s was sent %d times", token, times)
		}
		twice += times - 1
	}
	// This is only an upper limit: the provider withholds the responses to arbitrary requests, which may not
	// include a given user's refresh.
	if twice > few {
		t.Errorf("%d refresh tokens were sent once more, want one of each person at most", twice)
	}
}
