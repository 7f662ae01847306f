package toolkind

import (
	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/narrow"
)

// This file describes the forms in which a Run's caller supplies the result of ask_user or of a client tool.
//
// A Run's actor shows the form, and package journal converts the recorded answer into the call's outcome.

// Form describes the answer of one kind of tool.
type Form struct {
	// Key identifies the form in the request and in the response.
	Key string
	// Required names the field that must be filled in.
	Required string
}

// Forms has a row for each kind of tool whose result is the caller's answer.
var Forms = map[narrow.Kind]Form{
	AskUser: {Key: "question", Required: "answer"},
	Client:  {Key: "result", Required: "text"},
}

// InputKindOf returns the kind of a started call's tool, and whether the caller's answer is that call's result. child is the ID
// of the sub-agent's Run that the call has started, if any. A sub-agent may have the name of such a tool, but an answer
// to its call is meant for its own Run.
func InputKindOf(server, name, child string) (kind narrow.Kind, isInputTool bool) {
	kind = OfInput(server, name)
	_, hasForm := Forms[kind]
	return kind, hasForm && child == ""
}

// Content returns the values that the caller has entered in the form. responses is the JSON of the recorded answer. If the
// caller has declined, the result does not exist.
func (f Form) Content(responses []byte) gjson.Result {
	return gjson.GetBytes(responses, f.Key+".content")
}
