package psych

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/turn/offer"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// ProbeTarget is a server to connect to.
type ProbeTarget struct {
	// Name is the server's alias, for the tenant's policy and for messages. Without it, the
	// policy is checked by URL and messages use the host.
	Name string
	// URL is the server's URL, or "stdio:NAME" for a launcher.
	URL string
	// Transport is Streamable HTTP when empty.
	Transport messages.Transport
	// Credential names the secret to send; "" sends none.
	Credential string
	// OAuth holds the server's OAuth settings, as in a Spec; nil disables OAuth.
	OAuth *spec.OAuth
	// ListOnly obtains a token only if the server requires one to list its tools.
	ListOnly bool
	// LogIn specifies that the user wants to log in. If they already have a grant, Probe refreshes it, and
	// asks for a new consent if that fails. With ListOnly, it does so only if it cannot list the tools.
	LogIn bool
	// Settings, if not nil, supplies the server's other settings, such as headers and a
	// client certificate. The fields above replace their counterparts in it.
	Settings *spec.Server
}

func (t ProbeTarget) server() (spec.Server, error) {
	server := *cmp.Or(t.Settings, &spec.Server{})
	server.Name = cmp.Or(t.Name, hostOf(t.URL))
	server.URL = t.URL
	server.Transport = cmp.Or(t.Transport, messages.TransportHTTP)
	server.Credential = t.Credential
	server.OAuth = t.OAuth
	if name, ok := messages.LauncherOf(t.URL); ok {
		if t.Credential != "" || t.OAuth != nil || server.Identity || len(server.Headers) > 0 {
			return server, failure.New(failure.KindSpecInvalid, "a stdio server takes no credential or header; pass secrets in the launcher's env", nil)
		}
		return spec.Server{Name: cmp.Or(t.Name, t.URL), Transport: messages.TransportStdio, Launcher: name, Apps: server.Apps}, nil
	}
	if t.Settings == nil {
		return server, nil
	}
	return server, server.ValidateHTTP()
}

// ProbeReport is the result of [Runtime.Probe].
type ProbeReport struct {
	ProtocolVersion string
	Instructions    string
	Tools           []*messages.Tool
	FetchedAt       time.Time
	// Warnings describes the server's invalid tools, and instructions that are too long for a model.
	Warnings []string
	// AppTools holds the tools that only the server's pages may call, if the target declares MCP Apps.
	AppTools []*messages.Tool
	// Grant is the OAuth grant that was used; nil without one.
	Grant *Grant
}

// Probe connects to a server as a Run in that scope would, and lists its tools. It never returns a
// cached list, and the list that it fetches replaces the cached one. [Options.Pins] do not apply to the report.
//
// Some servers require a token only for calls, so Probe also obtains a missing OAuth grant
// after a successful listing. If that fails, it reports why in the Grant and returns no error.
func (r *Runtime) Probe(ctx context.Context, scope Scope, target ProbeTarget) (ProbeReport, error) {
	if r.isClosed() {
		return ProbeReport{}, errClosed
	}
	server, err := target.server()
	if err != nil {
		return ProbeReport{}, err
	}
	var first, found *messages.Target
	find := func() (*messages.Target, error) {
		var err error
		found, err = r.targets.Target(ctx, scope, server, "")
		first = cmp.Or(first, found)
		return found, err
	}
	list := func(how listOptions) (*messages.Snapshot, error) {
		snapshot, err := r.catalogueAt(ctx, scope, server, how, find)
		justLoggedIn := found.GetGrant().GetConsent() != first.GetGrant().GetConsent()
		if justLoggedIn && errors.Is(err, messages.ErrStaleKey) {
			// Each login changes the pool key. The listing has followed as many changes as it may, and needed yet another.
			return nil, failure.New(failure.KindOf(err), fmt.Sprintf(
				"server %q demands another login after each one; check that the tokens have the audience and scopes that it requires", server.Name), err)
		}
		if !target.LogIn || found.GetGrant() == nil || justLoggedIn {
			return snapshot, err
		}
		if err == nil && !how.authorize {
			return snapshot, nil
		}
		if consented, err := r.logInAgain(ctx, found, err); !consented {
			return snapshot, err
		}
		return r.catalogueAt(ctx, scope, server, how, find)
	}
	how := listOptions{fresh: true, unreviewed: true}
	snapshot, err := list(how)
	if err == nil && target.OAuth != nil && !target.ListOnly {
		// The tools were first listed without requesting a token, so that the server's authentication
		// challenge, if any, selects the OAuth metadata and scopes.
		how.authorize = true
		if authorized, err := list(how); err == nil {
			snapshot = authorized
		} else if ctx.Err() != nil {
			return ProbeReport{}, err
		}
	}
	report := ProbeReport{
		ProtocolVersion: snapshot.GetProtocolVersion(),
		Instructions:    snapshot.GetInstructions(),
		Tools:           snapshot.GetTools(),
		AppTools:        snapshot.GetAppTools(),
		FetchedAt:       time.UnixMilli(snapshot.GetFetchedUnixMs()).UTC(),
		Warnings:        offer.Server{Alias: server.Name, Snapshot: snapshot}.Warnings(),
	}
	if target.OAuth != nil && found != nil {
		report.Grant = r.grantAt(ctx, found)
	}
	if err == nil && report.Grant != nil {
		report.Grant = r.settled(ctx, found, report.Grant)
	}
	return report, err
}

// logInAgain asks the user for a new consent if the target's OAuth grant cannot be refreshed, and reports whether they have
// given it. If not, it returns cause, which is the error of the listing before it, or nil.
func (r *Runtime) logInAgain(ctx context.Context, target *messages.Target, cause error) (consented bool, err error) {
	if ctx.Err() != nil || failure.KindOf(cause) == failure.KindAuthorizationRequired {
		return false, cause
	}
	request := &messages.GetCatalogue{
		RequestId: newRequestID(),
		Target:    target,
		Authorize: true,
		Login:     &messages.NeedToken{AfterFailure: true},
	}
	if deadline, ok := ctx.Deadline(); ok {
		request.DeadlineUnixMs = deadline.UnixMilli()
	}
	response, err := ask[*messages.Catalogue](ctx, r, request)
	if err == nil {
		err = response.GetFailure().Err()
	}
	switch {
	case errors.Is(err, messages.ErrStaleKey): // a consent changes the pool key
		return true, nil
	case cause != nil && failure.KindOf(err) == failure.KindAuthorizationRequired:
		return false, failure.New(failure.KindOf(cause), fmt.Sprintf("%v; a new login may help, but %v", cause, err), cause)
	}
	return false, cause
}

const (
	// settleTime limits how long Probe waits for a grant's status, and settlePoll is the polling interval.
	settleTime = time.Second
	settlePoll = 10 * time.Millisecond
)

// settled waits until a grant has left the acquiring state. A server's response can arrive before the status
// update for the token that the request used.
func (r *Runtime) settled(ctx context.Context, target *messages.Target, seen *Grant) *Grant {
	for until := time.Now().Add(settleTime); seen != nil && seen.State == "acquiring" && time.Now().Before(until); seen = r.grantAt(ctx, target) {
		if backoff.Sleep(ctx, settlePoll) != nil {
			return seen
		}
	}
	return seen
}

// grantAt returns the grant that a target's connection reports, or nil.
func (r *Runtime) grantAt(ctx context.Context, target *messages.Target) *Grant {
	key, err := messages.PoolKeyOf(target.GetKey())
	if err != nil {
		return nil
	}
	connections, _ := r.listConnections(ctx, key.Scope().Tenant)
	for _, connection := range connections {
		if connection.ID == key.Digest() {
			return connection.Grant
		}
	}
	return nil
}

// hostOf returns a display name, host:port, for a server that no Spec names. The name omits the URL's query,
// which may be confidential. It always has a port, so that the policy cannot mistake it for a server alias.
func hostOf(raw string) string {
	parsed, err := url.Parse(raw)
	if err != nil {
		return ""
	}
	port := "443"
	if parsed.Scheme == "http" {
		port = "80"
	}
	return net.JoinHostPort(parsed.Hostname(), cmp.Or(parsed.Port(), port))
}
