package access_test

import (
	"slices"
	"testing"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/messages"
)

func TestCaller_SeesAndApprovesByRole(t *testing.T) {
	ann := messages.Scope{Tenant: "acme", Principal: "ann"}
	bob := messages.Scope{Tenant: "acme", Principal: "bob"}
	tenantOnly := messages.Scope{Tenant: "acme"}
	eve := messages.Scope{Tenant: "globex", Principal: "ann"}
	for name, test := range map[string]struct {
		caller         access.Caller
		sees, approves []messages.Scope
	}{
		"no role":                   {access.Caller{Scope: ann}, []messages.Scope{ann}, nil},
		"an approver":               {access.Caller{Scope: ann, Roles: []access.Role{access.Approver}}, []messages.Scope{ann, bob, tenantOnly}, []messages.Scope{ann, bob, tenantOnly}},
		"an operator":               {access.Caller{Scope: ann, Roles: []access.Role{access.Operator}}, []messages.Scope{ann, bob, tenantOnly, eve}, nil},
		"an operator and approver":  {access.Caller{Scope: ann, Roles: []access.Role{access.Operator, access.Approver}}, []messages.Scope{ann, bob, tenantOnly, eve}, []messages.Scope{ann, bob, tenantOnly, eve}},
		"a self-approver":           {access.Caller{Scope: ann, Roles: []access.Role{access.SelfApprover}}, []messages.Scope{ann}, []messages.Scope{ann}},
		"a self-approving operator": {access.Caller{Scope: ann, Roles: []access.Role{access.Operator, access.SelfApprover}}, []messages.Scope{ann, bob, tenantOnly, eve}, []messages.Scope{ann}},
		"no scope":                  {access.Caller{Roles: []access.Role{access.Operator, access.Approver}}, nil, nil},
	} {
		for _, scope := range []messages.Scope{ann, bob, tenantOnly, eve} {
			if got := test.caller.Sees(scope); got != slices.Contains(test.sees, scope) {
				t.Errorf("%s sees %s: %v", name, scope, got)
			}
			if got := test.caller.Approves(scope); got != slices.Contains(test.approves, scope) {
				t.Errorf("%s approves for %s: %v", name, scope, got)
			}
		}
	}
}
