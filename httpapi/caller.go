package httpapi

import (
	"net/http"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/engine/admission"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/messages"
)

func (a *API) readCaller(r request) (response, error) {
	var header string
	if r.caller.Is(access.Delegate) {
		header = a.PrincipalHeader
	}
	return response{body: struct {
		Scope    messages.Scope `json:"scope"`
		Roles    []access.Role  `json:"roles"`
		Delegate string         `json:"delegate,omitempty"`
		Header   string         `json:"principal_header,omitempty"`
		Currency string         `json:"currency,omitempty"`
	}{r.caller.Scope, append([]access.Role{}, r.caller.Roles...), admission.DelegateOf(r.caller).Name, header, a.Currency}}, nil
}

// applyPrincipalHeader returns the caller of a request: the principal that a delegate names, or else the token's owner.
func (a *API) applyPrincipalHeader(r *http.Request, owner access.Caller) (access.Caller, error) {
	names := r.Header.Values(a.PrincipalHeader)
	if len(names) == 0 {
		return owner, nil
	}
	caller, err := owner.ActFor(names[0])
	if err != nil {
		return access.Caller{}, failure.New(failure.KindOf(err), "the "+a.PrincipalHeader+" header is rejected: "+err.Error(), err)
	}
	if len(names) > 1 { // a proxy may have appended its value to one that the user sent
		return access.Caller{}, invalid("the %s header must be sent only once", a.PrincipalHeader)
	}
	// An operator is authenticated even if the stored policies are outdated, but the user is not an operator.
	if stored, ok := a.Access.(registry.Authenticator); ok && owner.Is(access.Operator) {
		if err := stored.Registry.Fresh(r.Context()); err != nil {
			return access.Caller{}, err
		}
	}
	return caller, nil
}
