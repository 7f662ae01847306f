package httpapi

import (
	"context"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/report"
)

// restrict narrows the requested tenant and principal to those that the caller may see.
func (r request) restrict(tenant, principal string) (string, string) {
	if r.caller.Is(access.Operator) {
		return tenant, principal
	}
	if !r.caller.Is(access.Approver) {
		principal = r.caller.Scope.Principal
	}
	return r.caller.Scope.Tenant, principal
}

func (a *API) listConnections(r request) (response, error) {
	tenant, principal := r.restrict(r.URL.Query().Get("tenant"), r.URL.Query().Get("principal"))
	connections, err := a.Runtime.Connections(r.Context(), tenant)
	visible := []report.Connection{}
	for _, one := range connections {
		if r.caller.Sees(one.Scope) && (principal == "" || principal == one.Scope.Principal) {
			visible = append(visible, report.ConnectionOf(one))
		}
	}
	return response{body: struct {
		Connections []report.Connection `json:"connections"`
	}{visible}}, err
}

func (a *API) reconnect(r request) (response, error) { return a.closeByID(r, a.Runtime.Reconnect) }

func (a *API) disconnect(r request) (response, error) { return a.closeByID(r, a.Runtime.Disconnect) }

// closeByID closes one of the caller's connections, or any connection for an operator.
func (a *API) closeByID(r request, by func(context.Context, messages.Scope, string) (int, error)) (response, error) {
	if err := r.read(&struct{}{}); err != nil {
		return response{}, err
	}
	tenant, _ := r.restrict("", "")
	connections, err := a.Runtime.Connections(r.Context(), tenant)
	if err != nil {
		return response{}, err
	}
	id := r.PathValue("connection")
	for _, one := range connections {
		if one.ID == id && r.caller.Sees(one.Scope) {
			return a.closeConnection(r, one, by)
		}
	}
	return response{}, notFound("there is no connection " + id)
}

func (a *API) closeConnection(r request, one psych.Connection, by func(context.Context, messages.Scope, string) (int, error)) (response, error) {
	if one.Scope != r.caller.Scope && !r.caller.Is(access.Operator) {
		return response{}, forbidden("only an operator may close the connections of others")
	}
	if one.Scope.Principal == "" {
		// The runtime treats an empty principal as all principals, and would delete all their grants.
		return response{}, forbidden("this connection belongs to the tenant as a whole; closing it would also close the connections of all its users")
	}
	count, err := by(r.Context(), one.Scope, one.URL)
	return response{body: struct {
		Closed int `json:"closed"`
	}{count}}, err
}
