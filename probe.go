package psych

import (
	"context"
	"time"

	"github.com/psych-systems/psych-go/internal/engine"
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
	found, err := r.engine.Probe(ctx, scope, engine.ProbeTarget(target))
	if found == nil {
		return ProbeReport{}, err
	}
	snapshot := found.Snapshot
	return ProbeReport{
		ProtocolVersion: snapshot.GetProtocolVersion(),
		Instructions:    snapshot.GetInstructions(),
		Tools:           snapshot.GetTools(),
		AppTools:        snapshot.GetAppTools(),
		FetchedAt:       time.UnixMilli(snapshot.GetFetchedUnixMs()).UTC(),
		Warnings:        found.Warnings,
		Grant:           grantOf(found.Grant),
	}, err
}
