package httpapi

import (
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/api/requestaudit"
	"github.com/psych-systems/psych-go/internal/base/errcode"
)

// inTenantParameter names the tenant in which an operator tests a server or tries a draft.
const inTenantParameter = "in_tenant"

// visitableRoutes accept [inTenantParameter]. Logins are not among them, because the operator's grant would be stored in
// the customer's tenant.
var visitableRoutes = []string{
	"GET /v1/specs/{spec}/tools",
	"POST /v1/specs/{spec}/servers/{server}/probe",
	"POST /v1/specs/{spec}/drafts",
}

// allowVisitors lets an operator call a route as an [agentrun.Visitor], either in the tenant that the request names, or to
// act on a Run that they have started in that way.
func allowVisitors(pattern string, do operation) operation {
	var identify func(*API, request) (access.Caller, error)
	switch {
	case slices.Contains(visitableRoutes, pattern):
		identify = (*API).callerInChosenTenant
	case strings.HasPrefix(pattern, http.MethodPost+" /v1/runs/{run}/"), strings.HasPrefix(pattern, http.MethodDelete+" /v1/runs/{run}/"):
		identify = (*API).callerOfRun
	default:
		return do
	}
	return func(a *API, r request) (response, error) {
		caller, err := identify(a, r)
		if err != nil {
			return response{}, err
		}
		r.caller = caller
		return do(a, r)
	}
}

func (a *API) callerInChosenTenant(r request) (access.Caller, error) {
	tenants := r.URL.Query()[inTenantParameter]
	switch {
	case len(tenants) == 0:
		return r.caller, nil
	case len(tenants) > 1, tenants[0] == "", tenants[0] == admin.Platform, !utf8.ValidString(tenants[0]):
		return access.Caller{}, invalid("%s must name one tenant", inTenantParameter)
	case tenants[0] != r.caller.Scope.Tenant && !r.caller.Is(access.Operator):
		return access.Caller{}, forbidden("only an operator may act in another tenant")
	}
	r.caller = agentrun.Visitor(r.caller, tenants[0])
	if err := a.service(r).CheckCaller(r.Context()); err != nil {
		return access.Caller{}, err
	}
	requestaudit.ActIn(r.Context(), tenants[0])
	return r.caller, nil
}

// callerOfRun returns the visitor who owns the request's Run if that is the caller, and otherwise the caller. The operator
// can then retry the Run, and does not count as another user when approving its calls.
func (a *API) callerOfRun(r request) (access.Caller, error) {
	if !r.caller.Is(access.Operator) {
		return r.caller, nil
	}
	run, err := a.find(r, r.PathValue("run"))
	if codeOf(err) == errcode.RunNotFound {
		return r.caller, nil // the operation reports that, unless the request repeats one from before the Run's deletion
	}
	if visitor := agentrun.Visitor(r.caller, run.Scope.Tenant); err == nil && visitor.Scope == run.Scope {
		return visitor, nil
	}
	return r.caller, err
}

// checkDraftTenant rejects a visitor's draft that belongs to a third tenant, whose instructions the visited one could read.
func (r request) checkDraftTenant() error {
	visited := r.URL.Query().Get(inTenantParameter)
	if owner := r.managedTenant(); visited != "" && owner != admin.Platform && owner != visited {
		return invalid("a draft of the tenant %.80q cannot be tried in %.80q; omit %s, or name the draft's tenant", owner, visited, inTenantParameter)
	}
	return nil
}
