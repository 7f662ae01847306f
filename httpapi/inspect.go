package httpapi

import (
	"context"
	"errors"
	"mime"
	"net/http"
	"strconv"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/errcode"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/turn/evalcase"
	"github.com/psych-systems/psych-go/internal/turn/rebuild"
	"github.com/psych-systems/psych-go/journal"
)

// readTurnRequest responds with the request that the model received in one turn of a Run. It withholds the parts that
// come from the Spec, and reasoning that may quote them, unless the caller may read that Spec.
func (a *API) readTurnRequest(r request, found journal.Summary) (response, error) {
	number, err := strconv.Atoi(r.PathValue("n"))
	if err != nil {
		return response{}, invalid("the turn must be an integer; the first turn is 1")
	}
	turn, err := a.runs.TurnRequest(r.Context(), a.specReader(r), found.RunID, number)
	if errors.Is(err, rebuild.ErrNoTurn) {
		err = notFound(err.Error())
	}
	return response{body: turn}, err
}

// specReader returns what decides whether the request's caller may read a Run's Spec and reasoning. An operator can read
// all Versions, and a tenant admin only those of the tenant's own Specs.
func (a *API) specReader(r request) *runstore.SpecReader {
	reader := a.runs.SpecReader(r.caller)
	if r.caller.Is(access.Admin) {
		reader.IsPublished = func(ctx context.Context, tenant, name, version string) bool {
			found, _ := findPublished(ctx, a.admin(r), tenant, name, version)
			return found != nil
		}
	}
	return reader
}

// readCase responds with an evaluation case that is made from a Run.
func (a *API) readCase(r request, found journal.Summary) (response, error) {
	data, err := a.runs.EvalCase(r.Context(), found.RunID)
	if errors.Is(err, evalcase.ErrUnsuitable) && !found.Status.Ended() {
		err = failure.New(failure.KindInvalidArguments, err.Error(), errcode.RunUnfinished)
	} else if errors.Is(err, evalcase.ErrUnsuitable) {
		err = &httpError{status: http.StatusConflict, kind: failure.KindInvalidArguments, message: err.Error()}
	}
	return response{stream: func(w http.ResponseWriter) {
		w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": found.RunID + ".yaml"}))
		writeBody(w, http.StatusOK, "application/yaml", data)
	}}, err
}
