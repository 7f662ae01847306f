package egress

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/base/sockerr"
	"github.com/psych-systems/psych-go/internal/net/httppool"
	"github.com/psych-systems/psych-go/secret"
)

// Proxy configures a forward proxy. Every connection, including plain http, is tunneled
// with CONNECT. The policy applies to destinations; the proxy's own address is exempt.
type Proxy struct {
	// URL is http://HOST:PORT or https://HOST:PORT. A user name and password in it are
	// sent with Basic authentication.
	URL string
	// NoProxy lists destinations that are dialed directly. An entry is a domain, which
	// includes its subdomains; ".DOMAIN" or "*.DOMAIN" for the subdomains only; an IP
	// address; a CIDR; or "*". A domain or address may have a port.
	NoProxy []string
	// ResolvesNames makes the proxy resolve host names: a CONNECT request then names the host, instead of an address
	// that this process has resolved and checked. The policy cannot check the addresses of such a host, so the proxy
	// must block private networks itself.
	ResolvesNames bool
}

// Validate fails with [failure.SpecInvalid] if the settings are invalid.
func (p *Proxy) Validate() error {
	_, err := p.parse()
	return err
}

// proxySettings is a validated [Proxy].
type proxySettings struct {
	origin        origin
	authorization secret.Text
	bypass        []bypassRule
	resolvesNames bool
}

// parse validates p and returns its parsed form, or nil if p is nil. Its errors omit the URL, which may hold a
// password.
func (p *Proxy) parse() (*proxySettings, error) {
	if p == nil {
		return nil, nil //nolint:nilnil // no proxy is a valid setting
	}
	malformed := invalid("egress.proxy must be a URL such as http://proxy.example.com:3128, with the scheme http or https and no path")
	parsed, err := url.Parse(p.URL)
	if err != nil || strings.Trim(parsed.Path, "/")+parsed.RawQuery+parsed.Fragment != "" || !validPort(parsed.Port()) {
		return nil, malformed
	}
	settings := &proxySettings{resolvesNames: p.ResolvesNames}
	if user := parsed.User; user != nil {
		password, _ := user.Password()
		settings.authorization = secret.NewText("Basic " + base64.StdEncoding.EncodeToString([]byte(user.Username()+":"+password)))
		parsed.User = nil
	}
	if settings.origin, err = originOf(parsed); err != nil {
		return nil, malformed
	}
	for _, entry := range p.NoProxy {
		rule, ok := parseBypassRule(entry)
		if !ok {
			return nil, invalid(`egress.no_proxy contains %.80q, which is not a domain, an IP address, a CIDR or "*"`, entry)
		}
		settings.bypass = append(settings.bypass, rule)
	}
	return settings, nil
}

// validPort reports whether a port is absent or from 1 to 65535.
func validPort(port string) bool {
	number, err := strconv.ParseUint(cmp.Or(port, "1"), 10, 16)
	return err == nil && number > 0
}

// bypassRule is one NoProxy entry.
type bypassRule struct {
	all     bool
	network netip.Prefix
	hosts   hostSet
	port    string
}

func parseBypassRule(entry string) (bypassRule, bool) {
	if entry == "*" {
		return bypassRule{all: true}, true
	}
	if network, err := netip.ParsePrefix(entry); err == nil {
		return bypassRule{network: network}, true
	}
	var rule bypassRule
	if name, port, err := net.SplitHostPort(entry); err == nil {
		entry = name
		rule.port = port
	}
	if strings.HasPrefix(entry, ".") {
		entry = "*" + entry
	}
	pattern, err := patternOf(entry)
	rule.hosts = hostSet{pattern: {}}
	if pattern.Name != "" && pattern.Name[0] != '.' {
		rule.hosts[host{Name: "." + pattern.Name}] = struct{}{}
	}
	return rule, err == nil && validPort(rule.port)
}

func (p *proxySettings) bypasses(destination host, port string) bool {
	return slices.ContainsFunc(p.bypass, func(rule bypassRule) bool {
		portMatches := rule.port == "" || rule.port == port
		return rule.all || rule.network.Contains(destination.Addr) || (portMatches && rule.hosts.matches(destination))
	})
}

// adviseProxy is called with the error of a request that got no response. Most programs use HTTPS_PROXY, so an operator
// who has set only that variable would not know why this one cannot connect. The first such failure logs the remedy. It
// is not part of the error, which tenants and models read.
func (e *Egress) adviseProxy(ctx context.Context, err error, destination origin) {
	_, blocked := errors.AsType[*blockedAddressError](err)
	cancelled := errors.Is(ctx.Err(), context.Canceled)
	if e.proxy != nil || blocked || cancelled {
		return
	}
	e.proxyAdvice.Do(func() {
		if advice := httppool.ProxyAdvice(); advice != "" {
			e.options.Logger.Warn("a connection failed. "+advice, zap.Stringer("to", destination), zap.String("reason", sockerr.Reason(err)))
		}
	})
}
