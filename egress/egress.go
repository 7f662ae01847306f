package egress

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/base/cache"
	"github.com/psych-systems/psych-go/internal/base/hostname"
)

// The range and default of the maximum response size, in bytes.
const (
	MinCeiling     = 1 << 10
	DefaultCeiling = 16 << 20
	MaxCeiling     = 1 << 30
)

// sessionHosts is the number of hosts whose TLS sessions a client caches.
const sessionHosts = 4

// originCacheLimit is the size limit of the Egress.origins cache, in bytes. Each entry counts as the length of its URL
// plus originOverhead.
const originCacheLimit, originOverhead = 4 << 20, 128

// Options configures an [Egress]. The zero value allows every tenant to reach public hosts
// over https.
type Options struct {
	// Policy is the process-wide policy, which no tenant can exceed.
	Policy Policy
	// Tenants maps a tenant's name to a policy that restricts the process-wide one further. Such a policy may set only
	// AllowHosts and DenyHosts. An unlisted tenant uses the entry "*" if there is one.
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
	// Logger records blocked requests, and the first failed connection if HTTPS_PROXY is set but Proxy is not;
	// nil disables logging.
	Logger *zap.Logger
	// Around, if not nil, wraps the transport of all but model clients. It sees only allowed
	// requests, and its responses are subject to the size limit.
	Around func(http.RoundTripper) http.RoundTripper
	// FromFile means that the policies come from a configuration file. An error then names only that file's settings,
	// and not the fields of Go.
	FromFile bool
}

// Egress creates HTTP clients that enforce a policy. It is safe for concurrent use.
type Egress struct {
	options       Options
	proxy         *proxySettings
	responseLimit atomic.Int64
	// proxyAdvice limits [Egress.adviseProxy] to one log entry.
	proxyAdvice sync.Once
	// identities is the set of open *Identity values.
	identities sync.Map
	// origins caches the origins that Judge parses from URLs. The policy decisions are not cached.
	origins *cache.Cache[string, origin]
	// routes holds the current route of each tenant. It is nil once the Egress is closed.
	routes atomic.Pointer[routes]

	// mu must be held to replace the process and routes fields, and to access models.
	mu      sync.Mutex
	process *rules
	models  map[origin]*route
}

// routes holds the [route], that is, the policy and connection pool, of the process and of each tenant. It is
// immutable; a policy change replaces it.
type routes struct {
	process *route
	tenants map[string]*route
	// byKey holds one route for each distinct policy, so that tenants with equivalent policies share connections. The
	// key is [hostRules.key], because the host rules are the only part of a policy that can differ between tenants.
	byKey map[string]*route
}

// New returns an Egress. It fails with [failure.SpecInvalid] if an option is invalid.
func New(options Options) (*Egress, error) {
	options.Logger = cmp.Or(options.Logger, zap.NewNop())
	options.MaxResponseBytes = cmp.Or(options.MaxResponseBytes, DefaultCeiling)
	process, err := newRules("egress", options.Policy, options.FromFile)
	if err != nil {
		return nil, err
	}
	e := &Egress{
		options: options,
		process: process,
		models:  map[origin]*route{},
		origins: cache.New[string, origin](originCacheLimit),
	}
	if e.proxy, err = options.Proxy.parse(); err != nil {
		return nil, err
	}
	if err := e.SetMaxResponseBytes(options.MaxResponseBytes); err != nil {
		return nil, err
	}
	planned, err := e.buildRoutes(process, options.Tenants, nil)
	if err != nil {
		return nil, err
	}
	e.routes.Store(planned)
	return e, nil
}

// buildRoutes builds the route of each tenant from the process-wide rules and the tenants' policies. kept holds the
// routes that were in use until now, keyed like routes.byKey. A route whose policy is unchanged is reused, so that its
// open connections survive a reload.
func (e *Egress) buildRoutes(process *rules, tenants map[string]Policy, kept map[string]*route) (*routes, error) {
	planned := &routes{tenants: make(map[string]*route, len(tenants)), byKey: map[string]*route{}}
	add := func(policy *rules) *route {
		key := policy.hosts.key()
		found, known := planned.byKey[key]
		if !known {
			if found, known = kept[key]; !known {
				found = e.newRoute(policy, nil)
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
	policy, err := newRules("egress", process, e.options.FromFile)
	if err != nil {
		return err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.replace(policy, tenants)
}

// replace installs the given process-wide rules and tenant policies, and closes the idle connections of the routes that
// are no longer used. It changes nothing if a policy is invalid. The caller holds mu.
func (e *Egress) replace(process *rules, tenants map[string]Policy) error {
	before := e.routes.Load()
	if before == nil {
		return errClosed
	}
	kept := before.byKey
	if process != e.process {
		// The process-wide policy has changed, and the open connections were checked against the old one, so reuse none
		// of the routes.
		kept = nil
	}
	planned, err := e.buildRoutes(process, tenants, kept)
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

// tenant returns a tenant's current route, or nil after Close.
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
	policy, err := newEndpoint(baseURL, e.process.hosts.denied)
	if err != nil {
		return nil, err
	}
	r, known := e.models[policy.origin]
	if !known {
		r = e.newRoute(policy, nil)
		e.models[policy.origin] = r
	}
	return &http.Client{Transport: &guard{egress: e, model: r, sessions: tls.NewLRUClientSessionCache(1)}}, nil
}

// Judge checks whether a tenant's policy allows a URL's scheme and host. It checks the address only if the host is an
// IP address, because it does no DNS lookup. It fails with [failure.EgressDenied] if the URL is blocked or invalid.
func (e *Egress) Judge(tenant, rawURL string) error {
	destination, cached := e.origins.Get(rawURL)
	if !cached {
		target, err := url.Parse(rawURL)
		if err != nil {
			return denied(nil, "the URL is invalid")
		}
		if destination, err = originOf(target); err != nil {
			return err
		}
		e.origins.Put(rawURL, destination, originOverhead+len(rawURL))
	}
	route := e.tenant(tenant)
	if route == nil {
		return errClosed
	}
	return route.checker.checkOrigin(destination)
}

// MaxResponseBytes returns the maximum response size.
func (e *Egress) MaxResponseBytes() int64 { return e.responseLimit.Load() }

// SetMaxResponseBytes sets the maximum size of subsequent responses. It fails with
// [failure.SpecInvalid] unless the limit is from MinCeiling to MaxCeiling.
func (e *Egress) SetMaxResponseBytes(limit int64) error {
	if limit < MinCeiling || limit > MaxCeiling {
		return invalid("catalogue.max_response_bytes is %d, which is outside %d to %d", limit, MinCeiling, MaxCeiling)
	}
	e.responseLimit.Store(limit)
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
	for _, r := range before.byKey {
		r.transport.CloseIdleConnections()
	}
	for id := range e.identities.Range {
		id.(*Identity).Close()
	}
	for _, r := range e.models {
		r.transport.CloseIdleConnections()
	}
}

// endpoint is the checker of a model client. It allows only the model's origin, even at a private address.
type endpoint struct {
	origin origin
	// denied is the process-wide DenyHosts, which still applies.
	denied hostSet
}

// ValidEndpoint reports whether a model's base URL has a valid http or https origin.
func ValidEndpoint(baseURL string) bool {
	_, err := newEndpoint(baseURL, nil)
	return err == nil
}

func newEndpoint(baseURL string, denials hostSet) (*endpoint, error) {
	parsed, err := url.Parse(baseURL)
	if err != nil {
		return nil, invalid("the model's base URL is invalid")
	}
	at, err := originOf(parsed)
	if err != nil {
		return nil, invalid("the model's base URL cannot be used: %s", err)
	}
	if denials.matches(at.host) {
		return nil, deniedHost(at.host, nil, "the model's host %s is blocked by egress.deny_hosts", at.host)
	}
	return &endpoint{origin: at, denied: denials}, nil
}

// checkOrigin implements [checker].
func (e *endpoint) checkOrigin(destination origin) error {
	if destination == e.origin {
		return nil
	}
	return denied(nil, "%s is not %s, the only origin that this model client may use", destination, e.origin)
}

// blockReason implements [checker].
func (e *endpoint) blockReason(address netip.Addr) string {
	if e.denied.matches(hostname.FromAddr(address)) {
		return deniedAddress
	}
	return ""
}
