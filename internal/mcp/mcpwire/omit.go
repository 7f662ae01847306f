package mcpwire

import (
	"github.com/psych-systems/psych-go/internal/base/omit"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/messages"
)

// omitCopies is how many times its size a result takes in temporary copies while it is filtered.
const omitCopies = 7

// filterOf returns the filter for everything that a server sends in response to a call. It is nil if the call has no omit,
// or if call is nil.
func filterOf(call *messages.CallTool) *omit.Filter {
	filter, _ := omit.Compile(call.GetOmit()) // [Session.CallTool] rejects a call whose expressions do not compile
	return filter
}

// omitting returns a JSON-RPC error without the values that a call omits. It must be applied before an error message quotes
// a part of the error, which is then no longer JSON.
func (e *ServerError) omitting(call *messages.CallTool) *ServerError {
	filter := filterOf(call)
	if filter == nil {
		return e
	}
	filtered := *e
	filtered.Message = filter.Text(e.Message)
	// An error that asks the user to open a page is a request for input, and has no result. An expression such as $..url
	// must not remove the page's address.
	if e.Code == codeURLElicitationRequired && len(e.consentPages()) > 0 {
		return &filtered
	}
	filtered.Data = nil
	if rawjson.Valid(e.Data) {
		filtered.Data = filter.Value(e.Data)
	}
	return &filtered
}

// errorText returns the body of an error response, without credentials and without the values that the call omits.
func (x *httpExchange) errorText(body []byte) string {
	return x.redactor().message(filterOf(x.call).Text(string(body)))
}
