package httpapi

import (
	"errors"
	"mime"
	"net/http"
	"strconv"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/turn/evalcase"
	"github.com/psych-systems/psych-go/internal/turn/rebuild"
)

// readTurnRequest responds with what the model received in one turn of a Run.
func (a *API) readTurnRequest(r request) (response, error) {
	found, err := a.find(r, r.PathValue("run"))
	if err != nil {
		return response{}, err
	}
	number, err := strconv.Atoi(r.PathValue("n"))
	if err != nil {
		return response{}, invalid("the turn must be an integer; the first turn is 1")
	}
	turn, err := rebuild.Request(r.Context(), a.Runtime.Runs().Store(), found.RunID, number)
	if errors.Is(err, rebuild.ErrNoTurn) {
		err = notFound(err.Error())
	}
	return response{body: turn}, err
}

// readCase responds with an evaluation case that is made from a Run.
func (a *API) readCase(r request) (response, error) {
	found, err := a.find(r, r.PathValue("run"))
	if err != nil {
		return response{}, err
	}
	data, err := evalcase.Export(r.Context(), a.Runtime.Runs().Store(), found.RunID)
	if errors.Is(err, evalcase.ErrUnsuitable) {
		err = &httpError{status: http.StatusConflict, kind: failure.KindInvalidArguments, message: err.Error()}
	}
	return response{stream: func(w http.ResponseWriter) {
		w.Header().Set("Content-Type", "application/yaml")
		w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": found.RunID + ".yaml"}))
		_, _ = w.Write(data) // fails only if the client has disconnected
	}}, err
}
