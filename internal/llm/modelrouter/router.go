// Package modelrouter sends each model request to the endpoint that it names, subject to
// its tenant's policy and with its tenant's key.
package modelrouter

import (
	"context"
	"errors"
	"fmt"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/base/secretname"
	"github.com/psych-systems/psych-go/internal/llm/anthropic"
	"github.com/psych-systems/psych-go/internal/llm/openai"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/secret"
)

// Default is how users refer to the default endpoint, whose internal name is "".
const Default = "default"

// Canonical returns the internal name of an endpoint: "" for "default", and otherwise name itself.
func Canonical(name string) string {
	if name == Default {
		return ""
	}
	return name
}

// Policy is a function that decides whether a tenant may use an endpoint, and returns an error if not. Otherwise it
// returns the name of the secret with the tenant's own key for the endpoint, or "" if the tenant uses the operator's
// key.
type Policy func(tenant, endpoint string) (credential string, err error)

// New returns a model client that passes each request to the client of the endpoint that the request names. ports maps
// each endpoint's name, as [Canonical] returns it, to that endpoint's client.
//
// The result implements [model.Reacher], for the process's readiness check, if the default endpoint's client does. It
// checks only the default endpoint. A named endpoint may belong to a single tenant, whose outage must not make the
// whole process unready.
func New(ports map[string]model.Port, policy Policy, secrets secret.Resolver) model.Port {
	return WithReacher(&router{ports: ports, policy: policy, secrets: secrets}, ports[""])
}

type router struct {
	ports   map[string]model.Port
	policy  Policy
	secrets secret.Resolver
}

// Generate implements [model.Port]. It checks the policy first, so that a restricted tenant
// cannot learn which other endpoints exist.
func (r *router) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	name := Canonical(request.Endpoint)
	credential, err := r.policy(request.Tenant, name)
	if err != nil {
		return model.Response{}, err
	}
	port := r.ports[name]
	if port == nil {
		return model.Response{}, Unknown(failure.KindModelError, name)
	}
	if credential != "" {
		key, err := r.secrets.Resolve(ctx, messages.Scope{Tenant: request.Tenant, Principal: request.Principal}, credential)
		if err != nil {
			return model.Response{}, keyError(ctx, credential, err)
		}
		ctx = provider.WithKey(ctx, func(context.Context) (secret.Text, error) { return key.Value, nil })
	}
	response, err := port.Generate(ctx, request, onText)
	if errors.Is(err, failure.ErrProviderStop) {
		// A program's own port reports a stop with this error. Give it the form of a built-in client's stop. Its other
		// causes are dropped, because one such as [*model.Unavailable] would lead to another request.
		err = failure.New(failure.KindModelError, err.Error(), &provider.Rejection{Class: provider.Stopped})
	}
	return response, err
}

// NextPort implements [Wrapper].
func (r *router) NextPort(endpoint string) model.Port { return r.ports[Canonical(endpoint)] }

// keyError returns the error for a tenant's key that could not be read. The tenant sees the message, and the resolver's
// own text may describe the secret backend, so the message has only a fixed reason. If the secret store is down, the error
// wraps [*model.Unavailable], so that a durable Run waits.
func keyError(ctx context.Context, credential string, err error) error {
	kind := failure.KindModelError
	reason := "the secret resolver failed"
	switch {
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		kind = failure.KindDeadlineExceeded
		reason = "the deadline passed"
	case ctx.Err() != nil:
		kind = failure.KindCancelled
		reason = "the request was cancelled"
	case errors.Is(err, secret.ErrUnavailable):
		reason = "the secret store is unavailable"
		err = &model.Unavailable{Err: err}
	case failure.KindOf(err) == failure.KindCredentialNotFound:
		kind = failure.KindCredentialNotFound
		reason = "this tenant and principal have no such secret"
	}
	return failure.New(kind, fmt.Sprintf("cannot read the tenant's model key %s: %s", secretname.Quote(credential), secretname.Hide(reason, credential)), err)
}

// Unknown returns an error of the given kind that says that no endpoint with this name is configured. The name "" means
// the default endpoint.
func Unknown(kind failure.Kind, name string) error {
	if name == "" {
		return modeltext.Failure(kind, "no default model endpoint is configured", "; set model.endpoint in the Spec", nil)
	}
	return modeltext.Failure(kind, fmt.Sprintf("model endpoint %q is not configured", name), "; add it under models in the configuration", nil)
}

// Wrapper is a model client that passes each request on to another client without modifying the messages. The router
// and the telemetry wrapper are examples. [OnlyReads] follows NextPort to find the client that sends the request.
type Wrapper interface {
	model.Port
	// NextPort returns the model client that receives the requests for an endpoint, or nil.
	NextPort(endpoint string) model.Port
}

type reaching struct {
	Wrapper
	model.Reacher
}

// WithReacher returns wrapper with an added Reach method, which calls that of the model client probed. Wrapping a
// client thus does not hide its readiness check. If probed does not implement [model.Reacher], WithReacher returns
// wrapper unchanged.
func WithReacher(wrapper Wrapper, probed model.Port) model.Port {
	if reacher, ok := probed.(model.Reacher); ok {
		return reaching{wrapper, reacher}
	}
	return wrapper
}

// OnlyReads reports whether the model client port is known not to modify the messages of a request to the endpoint. If
// so, a Run can pass its history without a copy. The built-in clients do not modify messages. A custom client might,
// even if it embeds a built-in one.
func OnlyReads(port model.Port, endpoint string) bool {
	switch port := port.(type) {
	case *openai.Model, *anthropic.Model:
		return true
	case Wrapper:
		return OnlyReads(port.NextPort(endpoint), endpoint)
	default:
		return false
	}
}
