package egress

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/base/cache"
)

// The range and default of the maximum response size, in bytes.
const (
	MinCeiling     = 1 << 10
	DefaultCeiling = 16 << 20
	MaxCeiling     = 1 << 30
)

// sessionHosts is the number of hosts whose TLS sessions a client caches.
const sessionHosts = 4

// The size limit of Egress.origins and the overhead of an entry, in bytes.
const originCacheLimit, originOverhead = 4 << 20, 128

// Options configures an [Egress]. The zero value allows every tenant to reach public hosts
// over https.
type Options struct {
	// Policy is the process-wide policy, which no tenant can exceed.
	Policy Policy
	// Tenants narrows the policy with AllowHosts and DenyHosts. An unlisted tenant uses the
	// entry "*" if there is one.
	Tenants map[string]Policy
	// MaxResponseBytes limits one response after decompression; 0 means DefaultCeiling.
	MaxResponseBytes int64
	// RootCAs are the trusted certificate authorities; nil uses the system's.
	RootCAs *x509.CertPool
	// Proxy is the forward proxy for all clients; nil connects directly.
	Proxy *Proxy
	// Resolver looks up host names; nil is the system's.
	Resolver *net.Resolver
	// Dial, if not nil, replaces the system's dialer for direct connections, for example with an
	// in-memory network. Only IP addresses can then be reached, and the policy still applies to them.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Logger records blocked requests; nil disables logging.
	Logger *zap.Logger
	// Around, if not nil, wraps the transport of all but model clients. It sees only allowed
	// requests, and its responses are subject to the size limit.
	Around func(http.RoundTripper) http.RoundTripper
}

// Egress creates HTTP clients that enforce a policy. It is safe for concurrent use.
type Egress struct {
	options Options
	proxy   *proxySettings
	ceiling atomic.Int64
	// identities is the set of open *Identity values.
	identities sync.Map
	// origins caches the parsed URLs of Judge, but not its verdicts.
	origins *cache.Cache[string, origin]
	// routes is nil once the egress is closed.
	routes atomic.Pointer[routes]

	// mu is held to replace process and routes, and to use models.
	mu      sync.Mutex
	process *rules
	models  map[origin]*route
}

// routes is the way of each tenant. It is never changed, only replaced.
type routes struct {
	process *route
	tenants map[string]*route
	// byKey has one route for each effective policy. The rest of a policy is the
	// process's and the same for all, so the host rules are the key.
	byKey map[string]*route
}

// New returns an Egress. It fails with [failure.SpecInvalid] if an option is invalid.
func New(options Options) (*Egress, error) {
	if options.Logger == nil {
		options.Logger = zap.NewNop()
	}
	if options.MaxResponseBytes == 0 {
		options.MaxResponseBytes = DefaultCeiling
	}
	process, err := newRules("egress", options.Policy)
	if err != nil {
		return nil, err
	}
	e := &Egress{options: options, process: process, models: map[origin]*route{}, origins: cache.New[string, origin](originCacheLimit)}
	if e.proxy, err = options.Proxy.parse(); err != nil {
		return nil, err
	}
	if err := e.SetMaxResponseBytes(options.MaxResponseBytes); err != nil {
		return nil, err
	}
	planned, err := e.plan(process, options.Tenants, nil)
	if err != nil {
		return nil, err
	}
	e.routes.Store(planned)
	return e, nil
}

// plan makes the routes of all tenants. It keeps the connections of a route that
// stays the same.
func (e *Egress) plan(process *rules, tenants map[string]Policy, kept map[string]*route) (*routes, error) {
	planned := &routes{tenants: make(map[string]*route, len(tenants)), byKey: map[string]*route{}}
	add := func(by *rules) *route {
		key := by.hosts.key()
		found, known := planned.byKey[key]
		if !known {
			if found, known = kept[key]; !known {
				found = e.newRoute(by, nil)
			}
			planned.byKey[key] = found
		}
		return found
	}
	planned.process = add(process)
	for tenant, policy := range tenants {
		narrowed, err := process.narrow(tenant, policy)
		if err != nil {
			return nil, err
		}
		planned.tenants[tenant] = add(narrowed)
	}
	return planned, nil
}

// SetTenants replaces all tenant policies for subsequent requests; requests in flight
// continue. If a policy is invalid, it fails with [failure.SpecInvalid] and changes
// nothing. After Close it fails with [failure.Cancelled].
func (e *Egress) SetTenants(tenants map[string]Policy) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.replace(e.process, tenants)
}

// SetPolicies is like SetTenants, but also replaces the process-wide policy. A model
// client keeps the DenyHosts that it was created with.
func (e *Egress) SetPolicies(process Policy, tenants map[string]Policy) error {
	by, err := newRules("egress", process)
	if err != nil {
		return err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.replace(by, tenants)
}

// replace makes all routes anew; mu is held.
func (e *Egress) replace(process *rules, tenants map[string]Policy) error {
	before := e.routes.Load()
	if before == nil {
		return errClosed
	}
	kept := before.byKey
	if process != e.process {
		kept = nil // their connections were judged by other rules
	}
	planned, err := e.plan(process, tenants, kept)
	if err != nil {
		return err
	}
	e.process = process
	e.routes.Store(planned)
	for key, old := range before.byKey {
		if planned.byKey[key] != old {
			old.transport.CloseIdleConnections()
		}
	}
	return nil
}

// tenant is the route of a tenant as it is now; nil when closed.
func (e *Egress) tenant(name string) *route {
	now := e.routes.Load()
	if now == nil {
		return nil
	}
	if found, known := now.tenants[name]; known {
		return found
	}
	if unlisted, known := now.tenants["*"]; known && name != "" {
		return unlisted
	}
	return now.process
}

// Client returns a client that applies the tenant's current policy to each request. The
// tenant "" uses the process-wide policy. The client has no timeout; set a deadline on
// each request.
func (e *Egress) Client(tenant string) *http.Client {
	return &http.Client{Transport: &guard{egress: e, tenant: tenant, sessions: tls.NewLRUClientSessionCache(sessionHosts)}}
}

// CallClient is equivalent to [Egress.Client].
func (e *Egress) CallClient(tenant string) *http.Client { return e.Client(tenant) }

// ModelClient returns a client that can reach only the origin of baseURL, even if that is
// private or plain http. It fails with [failure.SpecInvalid] for an invalid URL, and with
// [failure.EgressDenied] if the process-wide DenyHosts lists the host.
func (e *Egress) ModelClient(baseURL string) (*http.Client, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	by, err := newEndpoint(baseURL, e.process.hosts.denied)
	if err != nil {
		return nil, err
	}
	opened, known := e.models[by.origin]
	if !known {
		opened = e.newRoute(by, nil)
		e.models[by.origin] = opened
	}
	return &http.Client{Transport: &guard{egress: e, model: opened, sessions: tls.NewLRUClientSessionCache(1)}}, nil
}

// Judge checks a URL's scheme, host and literal address against a tenant's policy, without
// a DNS lookup. It fails with [failure.EgressDenied].
func (e *Egress) Judge(tenant, rawURL string) error {
	to, cached := e.origins.Get(rawURL)
	if !cached {
		target, err := url.Parse(rawURL)
		if err != nil {
			return denied(nil, "the URL is invalid")
		}
		if to, err = originOf(target); err != nil {
			return err
		}
		e.origins.Put(rawURL, to, originOverhead+len(rawURL))
	}
	route := e.tenant(tenant)
	if route == nil {
		return errClosed
	}
	return route.judge.open(to)
}

// MaxResponseBytes returns the maximum response size.
func (e *Egress) MaxResponseBytes() int64 { return e.ceiling.Load() }

// SetMaxResponseBytes sets the maximum size of subsequent responses. It fails with
// [failure.SpecInvalid] unless the limit is from MinCeiling to MaxCeiling.
func (e *Egress) SetMaxResponseBytes(limit int64) error {
	if limit < MinCeiling || limit > MaxCeiling {
		return invalid("catalogue.max_response_bytes is %d, which is outside %d to %d", limit, MinCeiling, MaxCeiling)
	}
	e.ceiling.Store(limit)
	return nil
}

// Close rejects further requests, and closes idle connections and every [Identity]. Other
// requests in flight continue, and their connections close when they finish.
func (e *Egress) Close() {
	e.mu.Lock()
	defer e.mu.Unlock()
	before := e.routes.Swap(nil)
	if before == nil {
		return
	}
	for _, opened := range before.byKey {
		opened.transport.CloseIdleConnections()
	}
	for id := range e.identities.Range {
		id.(*Identity).Close()
	}
	for _, opened := range e.models {
		opened.transport.CloseIdleConnections()
	}
}
