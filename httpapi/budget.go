package httpapi

import (
	"cmp"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/messages"
)

// readBudget reports what is left of a user's budget. That user is the caller, unless an admin names another of the
// tenant's principals, or an operator any Scope.
func (a *API) readBudget(r request) (response, error) {
	if err := r.checkAdminQuery([]string{"tenant", "principal"}); err != nil {
		return response{}, err
	}
	own := r.caller.Scope
	query := r.URL.Query()
	scope := messages.Scope{Tenant: cmp.Or(query.Get("tenant"), own.Tenant), Principal: query.Get("principal")}
	if scope.Tenant == own.Tenant {
		scope.Principal = cmp.Or(scope.Principal, own.Principal)
	}
	switch {
	case r.caller.Is(access.Operator):
	case scope.Tenant != own.Tenant:
		return response{}, forbidden("only an operator may read a budget in another tenant")
	case scope != own && !r.caller.Is(access.Admin):
		return response{}, forbidden("only an admin may read another user's budget")
	}
	if scope.Tenant != own.Tenant && scope.Principal == "" {
		return response{}, invalid("principal is required with another tenant")
	}
	if _, err := messages.NewScope(scope.Tenant, scope.Principal); err != nil || !utf8.ValidString(scope.String()) {
		return response{}, invalid("tenant and principal must be UTF-8 text without control characters")
	}
	remainder, err := a.engine.UserBudget(r.Context(), scope)
	return response{body: remainder}, err
}
