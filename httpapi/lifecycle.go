package httpapi

import (
	"bufio"
	"cmp"
	"context"
	"net/http"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/internal/tenant/accesswatch"
	"github.com/psych-systems/psych-go/messages"
)

// erasureWait is how long the handler of an erasure request spends deleting a tenant's or user's data. If data remains
// then, the handler responds with 202, and a background worker finishes the erasure.
const erasureWait = 15 * time.Second

func (a *API) deleteRun(r request) (response, error) {
	if err := r.checkAdminQuery(nil); err != nil {
		return response{}, err
	}
	return response{body: struct{}{}}, a.admin(r).DeleteRun(r.Context(), r.PathValue("run"))
}

// dataScope returns the tenant, and optionally the principal, whose data a request exports or erases. Without a
// principal the request applies to the whole tenant, so a mistake would be costly. dataScope therefore rejects an empty
// "principal" parameter, any unknown parameter, and any field in the body.
func (a *API) dataScope(r request) (messages.Scope, error) {
	scope := messages.Scope{Tenant: r.PathValue("tenant"), Principal: r.URL.Query().Get("principal")}
	if err := cmp.Or(a.admin(r).CheckWrite(scope.Tenant), r.checkAdminQuery([]string{"principal"})); err != nil {
		return scope, err
	}
	if scope.Principal == "" && r.URL.Query().Has("principal") {
		return scope, invalid("principal is empty; omit it to select the whole tenant")
	}
	return scope, r.readOptional(&struct{}{})
}

func (a *API) erase(r request) (response, error) {
	scope, err := a.dataScope(r)
	if err != nil {
		return response{}, err
	}
	if scope.Principal == "" {
		err = a.admin(r).StartTenantErasure(r.Context(), scope.Tenant)
	} else {
		err = a.admin(r).StartErasure(r.Context(), scope)
	}
	if err != nil {
		return response{}, err
	}
	// A request is normally aborted when its caller is erased. The caller may be erasing their own data here, and must
	// still get the response.
	accesswatch.Release(r.Context())
	ctx, cancel := context.WithTimeout(r.Context(), erasureWait)
	defer cancel()
	if a.admin(r).FinishErasure(ctx, scope) == nil { // the background worker retries and logs errors
		return response{body: map[string]any{"scope": scope, "status": "erased"}}, nil
	}
	return response{status: http.StatusAccepted, location: "/v1/erasures", body: map[string]any{"scope": scope, "status": "erasing"}}, nil
}

func listErasures(c admin.Client, r request) (response, error) {
	erasures, err := c.Erasures(r.Context())
	return response{body: map[string]any{"erasures": erasures}}, err
}

func (a *API) export(r request) (response, error) {
	scope, err := a.dataScope(r)
	return response{stream: func(w http.ResponseWriter) {
		out := &exportWriter{response: w}
		batches := bufio.NewWriterSize(out, batchBytes)
		var err error
		if scope.Principal == "" {
			err = a.admin(r).ExportTenant(r.Context(), scope.Tenant, batches)
		} else {
			err = a.admin(r).Export(r.Context(), scope, batches)
		}
		if err == nil {
			err = batches.Flush()
		}
		switch {
		case err == nil:
		case !out.started:
			a.writeError(w, r.Request, err)
		default:
			a.Logger.Warn("an export is incomplete", zap.Stringer("scope", scope), zap.Error(err))
			panic(http.ErrAbortHandler) // so that the client sees a failed transfer
		}
	}}, err
}

// exportWriter writes a data export to an HTTP response. It sets the response headers on the first write, so that an
// earlier error can still get an error response. It sets a new deadline for each write.
type exportWriter struct {
	response http.ResponseWriter
	started  bool
}

func (w *exportWriter) Write(batch []byte) (int, error) {
	if !w.started {
		w.started = true
		w.response.Header().Set("Content-Type", "application/x-ndjson")
		w.response.Header().Set("Content-Disposition", `attachment; filename="export.jsonl"`)
	}
	limit := streamWriteTimeout * time.Duration(1+len(batch)>>20)
	_ = http.NewResponseController(w.response).SetWriteDeadline(time.Now().Add(limit)) // not every writer supports it
	return w.response.Write(batch)
}
