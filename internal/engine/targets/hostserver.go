package targets

import (
	"context"
	"errors"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/mcp/inprocess"
	"github.com/psych-systems/psych-go/internal/mcp/mcpwire"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// hostServer returns the in-process server at an address, or nil if there is none.
func (t *Targets) hostServer(address string) inprocess.Server {
	name, ok := messages.LauncherOf(address)
	if !ok {
		return nil
	}
	return t.HostServers[name]
}

func (t *Targets) hostTarget(scope messages.Scope, use policy.Use, server spec.Server) (*messages.Target, error) {
	if err := t.Planes.Admit(use); err != nil {
		return nil, err
	}
	return localTarget(scope, use.URL, inprocess.Identity, server)
}

// connectHost opens an MCP session with a server that runs in this process. The tenant's policy is checked again before
// each request.
func (t *Targets) connectHost(ctx context.Context, server inprocess.Server, key messages.PoolKey, target *messages.Target) (*mcpwire.Session, error) {
	base, apps := cutAppsTag(key)
	if base.CredentialIdentity() != inprocess.Identity {
		return nil, messages.ErrStaleKey // the node that derived the key has a launcher of this name
	}
	use := policy.UseOfTarget(key, target)
	recheck := func(context.Context, string) (mcpwire.Token, error) {
		return mcpwire.Token{}, t.Planes.Admit(use)
	}
	start := func(context.Context) (mcpwire.Process, error) {
		if err := t.Planes.Admit(use); err != nil {
			return nil, err
		}
		return inprocess.Start(server, key, t.Logger), nil
	}
	return mcpwire.ConnectStdio(ctx, mcpwire.Options{
		Server:           target.GetServer(),
		Authorize:        recheck,
		MaxResponseBytes: t.Egress.MaxResponseBytes,
		Logger:           t.Logger,
		Elicits:          t.Elicitation,
		Apps:             apps,
		Lists:            &t.lists,
	}, start)
}

// explainPanic converts the error with which an in-process server reports that its tool handler panicked into a
// [failure.KindInternal]. The connection then records the call's outcome as unknown. It returns any other error
// unchanged.
func explainPanic(err error) error {
	fault, ok := errors.AsType[*mcpwire.Fault](err)
	if !ok || fault.Server == nil || fault.Server.Code != inprocess.CodePanicked {
		return err
	}
	return failure.New(failure.KindInternal, "its handler failed unexpectedly", nil)
}
