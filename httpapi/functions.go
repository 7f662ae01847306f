package httpapi

import (
	"bytes"
	"encoding/json"
	"net/http"
	"time"

	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/journal"
)

const defaultLeaseSeconds, maxLeaseSeconds = 30, 3600

// function is the definition of a client tool in a request's "tools". The model can call it, and the API's client then
// executes the call and returns the result.
type function struct {
	Name        string          `json:"name"`
	Description string          `json:"description"`
	InputSchema json.RawMessage `json:"input_schema"`
	ReadOnly    bool            `json:"read_only"`
}

type functions []function

// UnmarshalJSON decodes the array of tools, and fails if it has more than 1,000. That only limits memory: the stricter
// limits on client tools are checked when the Run is admitted.
func (f *functions) UnmarshalJSON(data []byte) (err error) {
	const maxDecoded = 1000
	*f, err = decodeList[function](data, "tools", maxDecoded)
	return err
}

func (f functions) clientTools() []journal.ClientTool {
	var tools []journal.ClientTool
	for _, function := range f {
		// A message that steers a running Run must have the same tools as that Run. A store returns the Run's schemas
		// without white space, so remove it here too, for that comparison.
		var schema bytes.Buffer
		_ = json.Compact(&schema, function.InputSchema) // it fails only if there is no schema
		tools = append(tools, journal.ClientTool{
			Name:        function.Name,
			Description: function.Description,
			InputSchema: schema.Bytes(),
			ReadOnly:    function.ReadOnly,
			Claimable:   true,
		})
	}
	return tools
}

func (a *API) claimCall(r request, found journal.Summary) (response, error) {
	var body struct {
		agentrun.Claim

		LeaseSeconds int `json:"lease_seconds"`
	}
	body.LeaseSeconds = defaultLeaseSeconds
	if err := r.readDecision(&body); err != nil {
		return response{}, err
	}
	if body.LeaseSeconds < 1 || body.LeaseSeconds > maxLeaseSeconds {
		return response{}, invalid("lease_seconds must be from 1 to %d", maxLeaseSeconds)
	}
	lease, err := a.service(r).Claim(r.Context(), found.RunID, found.Scope, body.Claim, time.Duration(body.LeaseSeconds)*time.Second)
	return response{status: http.StatusOK, body: lease}, err
}

func (a *API) returnResult(r request, found journal.Summary) (response, error) {
	var body struct {
		agentrun.Claim
		agentrun.Result
	}
	if err := r.readDecision(&body); err != nil {
		return response{}, err
	}
	err := a.service(r).ReturnResult(r.Context(), found.RunID, found.Scope, body.Claim, body.Result)
	return response{status: http.StatusOK, body: map[string]any{"call_id": body.CallID, "outcome": body.Outcome}}, err
}
