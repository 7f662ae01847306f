package mcpwire

import "net/http"

// suggestsLostSession reports in suspect whether the fault may mean that the server has lost the session. strong is
// true if servers commonly report a lost session in this way, as with a 404, and false for a weak sign such as a 500.
func (f *Fault) suggestsLostSession() (suspect, strong bool) {
	switch f.Status {
	case http.StatusTooManyRequests:
		return false, false
	case http.StatusNotFound, http.StatusGone:
		strong = true
	case http.StatusBadRequest, http.StatusConflict, http.StatusUnprocessableEntity:
		strong = !f.aboutRequest()
	case http.StatusUnauthorized:
		strong = !f.aboutRequest() && f.version == 0
	}
	failed := f.Status == http.StatusForbidden || f.Status >= http.StatusInternalServerError
	return strong || f.nonRPCError || failed || (f.Server != nil && !f.aboutRequest()), strong
}

// aboutRequest reports whether the fault is a JSON-RPC error that concerns the request itself, such as invalid params
// or an unknown method, and so is no sign of a lost session.
func (f *Fault) aboutRequest() bool {
	if f.Server == nil {
		return false
	}
	switch f.Server.Code {
	case codeMethodNotFound, codeInvalidParams:
		return true
	// With an HTTP error status, servers use the internal error code for any failure, including a lost session. Only
	// without one does it concern the request.
	case codeInternal:
		return f.Status < http.StatusBadRequest
	}
	return f.Server.modernCode() != 0
}

// sameRejection reports whether two faults are the same error. JSON-RPC errors must have the same code and message.
// Other HTTP errors must have the same status and, unless that is 404, the same start of the body.
func (f *Fault) sameRejection(other *Fault) bool {
	if f.Server != nil && other.Server != nil {
		return f.Server.Code == other.Server.Code && f.Server.Message == other.Server.Message
	}
	sameBody := f.bodyExcerpt == other.bodyExcerpt || f.Status == http.StatusNotFound
	return f.Server == other.Server && f.Status == other.Status && sameBody
}
