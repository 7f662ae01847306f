package httpapi

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/internal/base/stable"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/messages"
)

// An identity provider's principal is usually opaque, as in "00u1f3a9c2". The API stores the name from a user's token, so
// that a page can show it to an approver. Nothing else uses that name.

const (
	// nameRefresh is how often a process stores the name of a user who keeps sending requests.
	nameRefresh = 24 * time.Hour
	nameTimeout = 2 * time.Second
	// maxStoredNames limits the users for whom a process remembers that it has stored their name.
	maxStoredNames  = 100_000
	maxNamesPerRead = 100
)

// rememberName stores the caller's name, unless this process has done so recently. A failure does not fail the request.
func (a *API) rememberName(r *http.Request, caller access.Caller) {
	if caller.DisplayName == "" || a.Runtime == nil {
		return
	}
	// The cache holds only digests, so an erasure leaves nothing in it.
	key := sha256.Sum256(stable.Format("%q %q %q", caller.Scope.Tenant, caller.Scope.Principal, caller.DisplayName))
	isSignIn := r.URL.Path == "/v1/caller" // the user may have been erased since, and be returning
	if at, found := a.storedNames.Get(key); found && time.Since(at) < nameRefresh && !isSignIn {
		return
	}
	a.storedNames.Put(key, time.Now(), 1)
	ctx, cancel := context.WithTimeout(fair.WithTenant(r.Context(), caller.Scope.Tenant), nameTimeout)
	defer cancel()
	note, _ := json.Marshal(caller.DisplayName) // a string can always be encoded
	notes := a.engine.Features.Notes
	err := notes.ReplaceNote(ctx, caller.Scope, inventory.UserName.Name(), note, inventory.UserName.Lifetime)
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		a.Logger.Debug("cannot store a user's name", zap.Error(err))
	}
}

// readNames responds with the names of the given principals. It omits those without one, and those whom the caller may not see.
func (a *API) readNames(r request) (response, error) {
	query := r.URL.Query()
	tenant := r.caller.Scope.Tenant
	if query.Has("tenant") {
		tenant = query.Get("tenant")
	}
	if len(query["principal"]) > maxNamesPerRead {
		return response{}, invalid("principal may be given at most %d times", maxNamesPerRead)
	}
	managesTenant := r.caller.Is(access.Admin) && tenant == r.caller.Scope.Tenant
	names := map[string]string{}
	for _, principal := range query["principal"] {
		scope, err := messages.NewScope(tenant, principal)
		if err != nil || (!managesTenant && !r.caller.Sees(scope)) {
			continue
		}
		name, err := a.nameOf(r.Context(), scope)
		if err != nil {
			return response{}, err
		}
		if name != "" {
			names[principal] = name
		}
	}
	return response{body: map[string]any{"names": names}}, nil
}

// nameOf returns the stored name of a user, or "" if there is none. It does not check access.
func (a *API) nameOf(ctx context.Context, user messages.Scope) (string, error) {
	note, err := a.engine.Features.Notes.Note(ctx, user, inventory.UserName.Name())
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		return "", runstore.Failure(err)
	}
	var name string
	_ = json.Unmarshal(note, &name) // without a valid note, the user has no name
	return name, nil
}
