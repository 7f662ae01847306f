// Package requestaudit adds the line of each HTTP request to the audit feed.
package requestaudit

import (
	"context"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/internal/engine"
	"github.com/psych-systems/psych-go/internal/storage/auditfeed"
	"github.com/psych-systems/psych-go/spec"
)

// maxName limits a name from a request's path, in characters.
const maxName = 256

// A client can put any text in a path, so a line has only some of a route's wildcards. It never has a file's path, a digest of
// content, or a client's name for a thread.
var (
	// idWildcards are included if their value has the form of an ID, even if the request fails.
	idWildcards = []string{"run", "conversation", "schedule"}
	idForm      = lazyregexp.New(`^(run_[a-z0-9]{26,32}(-[0-9]{1,6}){0,16}|sch_[a-z0-9]{20})$`)
	// nameWildcards are included only if the request succeeds, or if [response.exists] knows the name.
	nameWildcards = []string{"tenant", "spec", "version", "server", "name", "connection", "grant"}
)

var methods = []string{
	http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete, http.MethodOptions,
}

type responseKey struct{}

// Serve lets next handle a request, and adds its line when the response starts. A stream therefore has its line before it
// has data. next must pass the same request to an [http.ServeMux], which sets its route. files returns the Specs that are
// not in the store. If e is nil or has no feed, or an outer handler has called Serve, it only calls next.
func Serve(e *engine.Engine, files func() map[string]spec.Version, w http.ResponseWriter, r *http.Request, next http.HandlerFunc) {
	if e == nil || e.Audit == nil || r.Context().Value(responseKey{}) != nil {
		next(w, r)
		return
	}
	audited := &response{ResponseWriter: w, engine: e, files: files}
	audited.request = r.WithContext(context.WithValue(r.Context(), responseKey{}, audited))
	defer audited.start(http.StatusInternalServerError) // takes effect only after a panic
	next(audited, audited.request)
	audited.start(http.StatusOK)
}

// Identify names the authenticated caller of a request, even if the request is then rejected. A delegate is identified first
// by its token, and then as the user that it acts for. Later calls, as for the messages of a batch, do not undo that.
func Identify(ctx context.Context, caller access.Caller) {
	audited, ok := ctx.Value(responseKey{}).(*response)
	if !ok {
		return
	}
	if known := audited.caller.Load(); known == nil || known.Via == nil {
		audited.caller.Store(&caller)
	}
}

// ActIn names the tenant that an operator has chosen for a request. The line has it even if the request then fails, because
// the tenant's secrets may have been used by then.
func ActIn(ctx context.Context, tenant string) {
	if audited, ok := ctx.Value(responseKey{}).(*response); ok {
		audited.visited.Store(&tenant)
	}
}

// UseSpec names the Spec that a request asks for, which may be in its body. The line has the name only if that Spec exists.
func UseSpec(ctx context.Context, name string) {
	if audited, ok := ctx.Value(responseKey{}).(*response); ok {
		audited.spec.Store(&name)
	}
}

type response struct {
	http.ResponseWriter
	engine  *engine.Engine
	files   func() map[string]spec.Version
	request *http.Request
	caller  atomic.Pointer[access.Caller]
	visited atomic.Pointer[string]
	spec    atomic.Pointer[string]
	started atomic.Bool
}

// start adds the request's line, unless it has one.
func (r *response) start(status int) {
	if r.started.Swap(true) {
		return
	}
	described := auditfeed.Request{Route: r.request.Pattern, Status: status}
	if _, path, hasMethod := strings.Cut(described.Route, " "); hasMethod {
		described.Route = path
	}
	if slices.Contains(methods, r.request.Method) {
		described.Method = r.request.Method
	}
	described.Remote, _, _ = net.SplitHostPort(r.request.RemoteAddr)
	if caller := r.caller.Load(); caller != nil {
		described.Caller = caller.Scope
		described.IDs = r.ids(caller.Scope.Tenant, status)
		if caller.Via != nil {
			described.Delegate = caller.Via.Scope.Principal
		}
	}
	r.engine.Audit.AddRequest(described)
}

// ids returns the IDs in the request's path, those of [ActIn] and [UseSpec], and the Run or schedule that the response names.
// tenant is the caller's.
func (r *response) ids(tenant string, status int) map[string]string {
	ids := map[string]string{}
	if visited := r.visited.Load(); visited != nil {
		tenant = *visited
		ids["in_tenant"] = truncate.Marked(tenant, maxName)
	}
	if name := r.spec.Load(); name != nil && r.exists(tenant, "spec", *name) {
		ids["spec"] = *name
	}
	for _, wildcard := range idWildcards {
		if value := r.request.PathValue(wildcard); value != "" && idForm.MatchString(value) {
			ids[wildcard] = value
		}
	}
	hasFailed := status >= http.StatusBadRequest
	for _, wildcard := range nameWildcards {
		if value := r.request.PathValue(wildcard); value != "" && (!hasFailed || r.exists(tenant, wildcard, value)) {
			ids[wildcard] = truncate.Marked(value, maxName)
		}
	}
	if hasFailed {
		return ids
	}
	location := r.Header().Get("Location")
	for _, named := range []string{r.Header().Get("Psych-Run"), location[strings.LastIndexByte(location, '/')+1:]} {
		if named != "" && named != ids["run"] && idForm.MatchString(named) {
			ids["result"] = named
		}
	}
	return ids
}

// exists reports whether a name in a tenant's request is known to be that of a real Spec or tenant, and so is not just text
// of the client's. The caller need not have access to it.
func (r *response) exists(tenant, wildcard, name string) bool {
	switch wildcard {
	case "spec":
		return r.engine.SpecExists(tenant, name, r.files())
	case "tenant":
		return r.engine.Planes.Policy().Knows(name)
	default:
		return false
	}
}

// WriteHeader implements [http.ResponseWriter].
func (r *response) WriteHeader(status int) {
	if status >= http.StatusOK {
		r.start(status)
	}
	r.ResponseWriter.WriteHeader(status)
}

// Write implements [http.ResponseWriter].
func (r *response) Write(data []byte) (int, error) {
	r.start(http.StatusOK)
	return r.ResponseWriter.Write(data)
}

// FlushError is used by [http.ResponseController].
func (r *response) FlushError() error {
	r.start(http.StatusOK)
	return http.NewResponseController(r.ResponseWriter).Flush()
}

// Flush implements [http.Flusher].
func (r *response) Flush() { _ = r.FlushError() }

// Unwrap is used by [http.ResponseController].
func (r *response) Unwrap() http.ResponseWriter { return r.ResponseWriter }
