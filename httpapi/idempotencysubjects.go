package httpapi

import (
	"encoding/json"
	"net/http"
	"slices"

	"github.com/psych-systems/psych-go/internal/api/idempotency"
	"github.com/psych-systems/psych-go/internal/core/schedule"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// subject reads the resource that the response to a request described, for a repeat of that request. It has the members
// of that response, with their current values.
type subject func(a *API, r request, first *idempotency.Receipt) (any, error)

// subjects maps the operations whose responses have content to their resources. The repeats of an operation that is
// missing here get 409 instead of that content.
var subjects = map[string]subject{
	"POST /v1/runs/{run}/feedback":               feedbackSubject,
	"PUT /v1/conversations/{conversation}/title": titleSubject,
	"PUT /v1/memory/{memory}/{path...}":          memorySubject,
	"PUT /v1/schedules/{schedule}":               scheduleSubject,
	"POST /v1/schedules/{schedule}/pause":        scheduleSubject,
	"POST /v1/schedules/{schedule}/resume":       scheduleSubject,
	"PUT /v1/tenants/{tenant}":                   readBy(adminRoute(readTenant)),
	"PUT /v1/tenants/{tenant}/secrets/{name}":    readBy(adminRoute(readSecret, "principal")),
	"PUT /v1/specs/{spec}":                       specSubject,
	"POST /v1/specs/{spec}/rollback":             specSubject,
	"POST /v1/tenants/{tenant}/erase":            erasureSubject,
}

// restoreBody sets first.Body to the response that it outlines. If the resource has been deleted, it sets
// first.Withheld instead.
func (a *API) restoreBody(r request, read subject, first *idempotency.Receipt, requestBody []byte) error {
	if read == nil {
		first.Withheld = idempotency.NotStored
		return nil
	}
	resource, err := read(a, r, first)
	if err == nil {
		current, _ := json.Marshal(resource) // the first response was encoded from the same type
		first.Body = a.key(r).Restore(first, current, requestBody)
		return nil
	}
	if status := statusOf(err); status == http.StatusTooManyRequests || status >= http.StatusInternalServerError {
		return err // a later repeat may succeed
	}
	first.Withheld = "the first request with this idempotency key was executed, but its resource has since been deleted"
	return nil
}

// readBy returns the subject that a GET operation with the same path reads.
func readBy(get operation) subject {
	return func(a *API, r request, _ *idempotency.Receipt) (any, error) {
		found, err := get(a, r)
		return found.body, err
	}
}

func feedbackSubject(a *API, r request, _ *idempotency.Receipt) (any, error) {
	found, err := a.find(r, r.PathValue("run"))
	if err != nil {
		return nil, err
	}
	given, err := a.runs.Feedback(r.Context(), found.RunID)
	if err != nil {
		return nil, err
	}
	own := slices.IndexFunc(given, func(feedback journal.Feedback) bool { return feedback.By == r.caller.Scope })
	if own < 0 {
		return nil, notFound("the feedback has been deleted")
	}
	return given[own], nil
}

func titleSubject(a *API, r request, _ *idempotency.Receipt) (any, error) {
	found, err := a.findConversation(r, r.PathValue("conversation"))
	if err != nil {
		return nil, err
	}
	return a.withTitle(r, found)
}

func memorySubject(a *API, r request, _ *idempotency.Receipt) (any, error) {
	memory, err := a.memoryOf(r, "clear_labels")
	if err != nil {
		return nil, err
	}
	file, err := memory.Read(r.Context(), r.PathValue("path"))
	return file, memoryError(err)
}

func scheduleSubject(a *API, r request, _ *idempotency.Receipt) (any, error) {
	found, err := a.schedules(r).Get(r.Context(), r.PathValue("schedule"))
	if found.PausedReason == "" { // the first request may have paused it, and another have resumed it since
		found.PausedReason = schedule.PausedBy(r.caller.Name())
	}
	return found, err
}

// specSubject returns the Version that the first request published, provided that the Spec still exists.
func specSubject(a *API, r request, first *idempotency.Receipt) (any, error) {
	client := a.admin(r)
	current, err := client.Spec(r.Context(), r.managedTenant(), r.PathValue("spec"))
	if err != nil || current.Version == first.Stored("version") {
		return current, err
	}
	published, err := findPublished(r.Context(), client, r.managedTenant(), r.PathValue("spec"), first.Stored("version"))
	if published == nil && err == nil {
		return nil, notFound("the Version has been deleted")
	}
	return published, err
}

func erasureSubject(_ *API, r request, _ *idempotency.Receipt) (any, error) {
	return map[string]messages.Scope{"scope": r.secretScope()}, nil
}
