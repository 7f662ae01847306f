package httpapi

import (
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/messages"
)

func (*API) readCaller(r request) (response, error) {
	return response{body: struct {
		Scope messages.Scope `json:"scope"`
		Roles []access.Role  `json:"roles"`
	}{r.caller.Scope, append([]access.Role{}, r.caller.Roles...)}}, nil
}
