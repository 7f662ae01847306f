package loopback

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/grant"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
)

const (
	// callbackPath is the path of the redirect URI if the Spec has none.
	callbackPath        = "/callback"
	maxPendingCallbacks = 16
	// closeTimeout limits the listener's shutdown, which waits for the last response to be sent.
	closeTimeout = time.Second
)

// Redirect is a [grant.AuthorizationRedirect] for a terminal.
type Redirect struct {
	// Show displays the confidential authorization URL. It must not block.
	Show func(about grant.Authorization, authorizationURL string) error
	// Told receives each flow's result, which is nil on success. It is optional.
	Told func(about grant.Authorization, outcome error)
	// Patience is an additional timeout for a flow. 0 means none.
	Patience time.Duration
}

var _ grant.AuthorizationRedirect = (*Redirect)(nil)

// Begin implements [grant.AuthorizationRedirect]. It returns failure.AuthorizationRequired
// if the Spec has no loopback redirect URI or listening fails.
func (r *Redirect) Begin(ctx context.Context, about grant.Authorization) (grant.Redirection, error) {
	address, err := addressOf(about)
	if err != nil {
		return nil, err
	}
	listeners, err := listenAll(ctx, address)
	if err != nil {
		return nil, failure.New(failure.KindAuthorizationRequired, fmt.Sprintf(
			"server %q requires user authorization: cannot listen on %s for the OAuth callback", about.Server, address.Host), err)
	}
	address.Host = net.JoinHostPort(address.Hostname(), portOf(listeners[0]))
	f := &flow{redirect: r, about: about, uri: address.String(), callbacks: make(chan url.Values, maxPendingCallbacks)}
	if r.Patience > 0 {
		f.deadline = time.Now().Add(r.Patience)
	}
	pages := http.NewServeMux()
	pages.HandleFunc("GET "+cmp.Or(address.EscapedPath(), "/"), f.handleCallback)
	f.server = &http.Server{
		Handler:        pages,
		ReadTimeout:    10 * time.Second,
		WriteTimeout:   10 * time.Second,
		MaxHeaderBytes: 64 << 10,
	}
	for _, listener := range listeners {
		f.serving.Go(func() { _ = f.server.Serve(listener) })
	}
	return f, nil
}

// addressOf returns the URL that a flow listens on: the first of the Spec's redirect URIs that uses plain http
// and a loopback address, or else the first with the name localhost, which RFC 8252 section 8.3 discourages but some
// providers require. If the Spec has no redirect URIs, it returns a default URL without a port.
func addressOf(about grant.Authorization) (*url.URL, error) {
	if len(about.RedirectURIs) == 0 {
		return &url.URL{Scheme: "http", Host: "127.0.0.1", Path: callbackPath}, nil
	}
	var byName *url.URL
	for _, named := range about.RedirectURIs {
		parsed, err := url.Parse(named)
		if err != nil || parsed.Scheme != "http" || parsed.RawQuery != "" {
			continue
		}
		if byName == nil && isLocalhost(parsed) {
			byName = parsed
		}
		if address, err := netip.ParseAddr(parsed.Hostname()); err != nil || !address.IsLoopback() {
			continue
		}
		parsed.Path = cmp.Or(parsed.Path, "/")
		return parsed, nil
	}
	if byName != nil {
		return byName, nil
	}
	what := fmt.Sprintf("server %q requires user authorization", about.Server)
	return nil, modeltext.Failure(failure.KindAuthorizationRequired, what, ", but its redirect_uris include no loopback address such as http://127.0.0.1/callback", nil)
}

func isLocalhost(address *url.URL) bool { return strings.EqualFold(address.Hostname(), "localhost") }

// listenAll listens on each address at which a browser may look for the URL. All listeners have the same port.
func listenAll(ctx context.Context, address *url.URL) ([]net.Listener, error) {
	host := address.Hostname()
	if isLocalhost(address) {
		host = "127.0.0.1"
	}
	first, err := listen(ctx, host, address.Port())
	if err != nil {
		return nil, err
	}
	if !isLocalhost(address) || !hasIPv6(ctx) {
		return []net.Listener{first}, nil
	}
	// If another program has the port on ::1, a browser may send it the authorization code. So the flow fails.
	second, err := listen(ctx, "::1", portOf(first))
	if err != nil {
		_ = first.Close()
		return nil, err
	}
	return []net.Listener{first, second}, nil
}

// hasIPv6 reports whether this machine has the address ::1.
func hasIPv6(ctx context.Context) bool {
	listener, err := listen(ctx, "::1", "")
	if err != nil {
		return false
	}
	_ = listener.Close()
	return true
}

// listen listens on the port, or on a free one if port is "".
func listen(ctx context.Context, host, port string) (net.Listener, error) {
	return new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort(host, cmp.Or(port, "0")))
}

func portOf(listener net.Listener) string { return strconv.Itoa(listener.Addr().(*net.TCPAddr).Port) }

type flow struct {
	redirect *Redirect
	about    grant.Authorization
	uri      string
	deadline time.Time
	// callbacks holds the queries that Callback has not returned yet.
	callbacks chan url.Values
	server    *http.Server
	serving   sync.WaitGroup
}

// RedirectURI implements [grant.Redirection].
func (f *flow) RedirectURI() string { return f.uri }

// Visit implements [grant.Redirection].
func (f *flow) Visit(_ context.Context, authorizationURL string) error {
	return f.redirect.Show(f.about, authorizationURL)
}

// Callback implements [grant.Redirection].
func (f *flow) Callback(ctx context.Context) (url.Values, error) {
	if !f.deadline.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, f.deadline)
		defer cancel()
	}
	select {
	case query := <-f.callbacks:
		return query, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Finish implements [grant.Redirection].
func (f *flow) Finish(outcome error) {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	if f.server.Shutdown(ctx) != nil {
		_ = f.server.Close()
	}
	f.serving.Wait()
	if f.redirect.Told != nil {
		f.redirect.Told(f.about, outcome)
	}
}

// page is the response to a callback. It does not echo the query, which is untrusted.
const page = `<!doctype html><meta charset="utf-8"><title>Return to the terminal</title>
<p>Authorization response received. You can close this page; the terminal shows the result.</p>
`

func (f *flow) handleCallback(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Referrer-Policy", "no-referrer")
	w.Header().Set("Content-Security-Policy", "default-src 'none'")
	select {
	case f.callbacks <- r.URL.Query():
		_, _ = w.Write([]byte(page))
	default:
		w.WriteHeader(http.StatusTooManyRequests)
	}
}
