package engine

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
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/turn/offer"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// ProbeTarget is a server to connect to. psych.ProbeTarget, which converts to it, documents the fields.
type ProbeTarget struct {
	Name       string
	URL        string
	Transport  messages.Transport
	Credential string
	OAuth      *spec.OAuth
	ListOnly   bool
	LogIn      bool
	Settings   *spec.Server
}

// ProbeTargetOf returns the target that probes a server with the settings of its Spec.
func ProbeTargetOf(server spec.Server) ProbeTarget {
	return ProbeTarget{
		Name:       server.Name,
		URL:        server.Address(),
		Transport:  server.Transport,
		Credential: server.Credential,
		OAuth:      server.OAuth,
		Settings:   &server,
	}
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

// Probed is the result of [Engine.Probe].
type Probed struct {
	// Snapshot is nil if the tools could not be listed.
	Snapshot *messages.Snapshot
	// Warnings describes the server's invalid tools, and instructions that are too long for a model.
	Warnings []string
	// Grant is the OAuth grant that was used; nil without one.
	Grant *messages.GrantStatus

	// target is the connection that has listed the tools.
	target *messages.Target
}

// Probe connects to a server as a Run in that scope would, fetches its tool list, and obtains a missing OAuth grant. If
// the listing fails, Probe returns the error together with the grant's status. After any other error, the result is nil.
func (e *Engine) Probe(ctx context.Context, scope messages.Scope, target ProbeTarget) (*Probed, error) {
	if e.isClosed() {
		return nil, runstore.ErrClosed
	}
	server, err := target.server()
	if err != nil {
		return nil, err
	}
	var first, found *messages.Target
	find := func() (*messages.Target, error) {
		var err error
		found, err = e.Targets.Target(ctx, scope, server, "")
		first = cmp.Or(first, found)
		return found, err
	}
	list := func(how listOptions) (*messages.Snapshot, error) {
		snapshot, err := e.catalogueAt(ctx, scope, server, how, find)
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
		if consented, err := e.logInAgain(ctx, found, err); !consented {
			return snapshot, err
		}
		return e.catalogueAt(ctx, scope, server, how, find)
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
			return nil, err
		}
	}
	report := &Probed{
		Snapshot: snapshot,
		Warnings: offer.Server{Alias: server.Name, Snapshot: snapshot}.Warnings(),
		target:   found,
	}
	if target.OAuth != nil && found != nil {
		report.Grant = e.grantAt(ctx, found)
	}
	if err == nil && report.Grant != nil {
		report.Grant = e.settled(ctx, found, report.Grant)
	}
	return report, err
}

// logInAgain asks the user for a new consent if the target's OAuth grant cannot be refreshed, and reports whether they have
// given it. If not, it returns cause, which is the error of the listing before it, or nil.
func (e *Engine) logInAgain(ctx context.Context, target *messages.Target, cause error) (consented bool, err error) {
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
	response, err := ask[*messages.Catalogue](ctx, e, request)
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
func (e *Engine) settled(ctx context.Context, target *messages.Target, seen *messages.GrantStatus) *messages.GrantStatus {
	for until := time.Now().Add(settleTime); seen.GetState() == "acquiring" && time.Now().Before(until); seen = e.grantAt(ctx, target) {
		if backoff.Sleep(ctx, settlePoll) != nil {
			return seen
		}
	}
	return seen
}

// grantAt returns the grant that a target's connection reports, or nil.
func (e *Engine) grantAt(ctx context.Context, target *messages.Target) *messages.GrantStatus {
	key, err := messages.PoolKeyOf(target.GetKey())
	if err != nil {
		return nil
	}
	connections, _ := e.listConnections(ctx, key.Scope().Tenant)
	for _, connection := range connections {
		if connection.GetId() == key.Digest() && !isRemembered(connection) {
			return connection.GetGrant()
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
