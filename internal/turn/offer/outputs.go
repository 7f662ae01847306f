package offer

import (
	"encoding/json"
	"slices"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/internal/turn/output"
)

// readToolOutput is the tool with which the model reads the rest of a truncated result. To save tokens, it is offered
// only once a Run has such a result or its history has been compacted.
var readToolOutput = builtIn(toolkind.Output)[0]

// nothingToRead returns the error for a model that calls read_tool_output before it is offered. The model may have seen
// the tool's definition, so it must not be told that the tool does not exist.
func nothingToRead() error {
	const message = "there is nothing to read, because no earlier result was truncated; use the results as they are shown"
	return failure.New(failure.KindUnknownTool, message, nil)
}

// WithOutputs returns the offer with read_tool_output added, or o if it has the tool already. A Run needs the tool
// once a result has been truncated. The tools precede everything else in a prompt, so adding one invalidates the
// provider's prompt cache. For models where that is costly, the built-in clients declare this tool from the first request.
// Pass the result to [Resolve] in the next turn.
func (o *Offer) WithOutputs() *Offer {
	if o.outputs {
		return o
	}
	with := *o
	with.outputs = true
	with.Shown = slices.Clone(o.Shown)
	with.Recorded = slices.Clone(o.Recorded)
	with.show([]Tool{readToolOutput})
	return &with
}

// routeReadToolOutput only parses the arguments of read_tool_output. The caller produces the result, because
// the full output is in the journal.
func routeReadToolOutput(arguments string) (Route, error) {
	parsed, err := parseArguments(readToolOutput.Public, arguments)
	if err != nil {
		return Route{}, err
	}
	var request output.Request
	if err := json.Unmarshal(parsed, &request); err != nil {
		return Route{}, invalidArguments(readToolOutput.Public, "they do not match its input schema", err)
	}
	if err := request.Check(); err != nil {
		return Route{}, err
	}
	return Route{Tool: readToolOutput, Arguments: parsed, BuiltIn: true, Output: &request}, nil
}
