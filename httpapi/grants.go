package httpapi

import (
	"cmp"
	"errors"
	"slices"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/internal/api/report"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore"
)

func (a *API) listGrants(r request) (response, error) {
	owners, err := r.queriedOwners()
	if err != nil {
		return response{}, err
	}
	grants, err := a.Runtime.Grants(r.Context(), owners)
	mask := a.urlMask(r)
	listed := make([]report.StoredGrant, len(grants))
	for i, grant := range grants {
		listed[i] = mask.grant(report.StoredGrantOf(grant))
	}
	return listOf("grants", listed), err
}

// addGrantIDs sets the Grant of each on-demand server that the caller has logged in to. servers[i] describes declared[i].
// A client cannot find the grant by its URL, which is shown without the query.
func (a *API) addGrantIDs(r request, servers []describedServer, declared []spec.Server) error {
	isLoggedIn := func(server describedServer) bool { return server.Login && server.Needs == "" }
	if !slices.ContainsFunc(servers, isLoggedIn) {
		return nil
	}
	grants, err := a.Runtime.Grants(r.Context(), r.caller.Scope)
	if errors.Is(err, tokenstore.ErrAway) { // the list reports these servers as unreachable, and still has the others
		return nil
	}
	if err != nil {
		return err
	}
	ids := map[string]string{}
	for _, grant := range grants {
		if grant.Scope == r.caller.Scope { // an empty principal matches every user
			ids[grant.URL] = grant.ID
		}
	}
	for i, server := range servers {
		if isLoggedIn(server) {
			serverURL, _ := messages.CanonicalURL(declared[i].URL) // the Spec has been validated
			servers[i].Grant = ids[serverURL]
		}
	}
	return nil
}

// disconnectGrant deletes one of the caller's grants, or any grant for an operator.
func (a *API) disconnectGrant(r request) (response, error) {
	if err := r.read(&struct{}{}); err != nil {
		return response{}, err
	}
	found, err := a.findGrant(r, r.PathValue("grant"))
	if err != nil {
		return response{}, err
	}
	if found.Scope != r.caller.Scope && !r.caller.Is(access.Operator) {
		return response{}, forbidden("only an operator may disconnect another user's grant")
	}
	closed, err := a.Runtime.DisconnectGrant(r.Context(), found)
	return response{body: map[string]int{"closed": closed}}, err
}

// findGrant looks up a grant among those of [request.queriedOwners]. An ID does not reveal its owner, so the grants must be read
// one by one. An approver or operator may see thousands, so findGrant reads the caller's own first.
func (a *API) findGrant(r request, id string) (psych.StoredGrant, error) {
	visible, err := r.queriedOwners()
	if err != nil {
		return psych.StoredGrant{}, err
	}
	likely := messages.Scope{
		Tenant:    cmp.Or(visible.Tenant, r.caller.Scope.Tenant),
		Principal: cmp.Or(visible.Principal, r.caller.Scope.Principal),
	}
	for _, owners := range slices.Compact([]messages.Scope{likely, visible}) {
		grants, err := a.Runtime.Grants(r.Context(), owners)
		if err != nil {
			return psych.StoredGrant{}, err
		}
		if at := slices.IndexFunc(grants, func(grant psych.StoredGrant) bool { return grant.ID == id }); at >= 0 {
			return grants[at], nil
		}
	}
	return psych.StoredGrant{}, notFound("there is no grant " + id)
}
