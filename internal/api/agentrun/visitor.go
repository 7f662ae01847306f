package agentrun

import (
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/internal/base/userid"
	"github.com/psych-systems/psych-go/messages"
)

// Visitor returns an operator as the caller who tests a server or tries a draft in another tenant. The visitor has that
// tenant's policy, shared secrets and budget. Its principal, such as "operator:platform/root", differs from those of the
// tenant's users, so it has none of their logins, secrets or memory. Any other caller is returned unchanged.
func Visitor(operator access.Caller, tenant string) access.Caller {
	if operator.Is(access.Operator) && tenant != operator.Scope.Tenant {
		operator.Scope = messages.Scope{Tenant: tenant, Principal: userid.VisitorPrefix + operator.Scope.String()}
	}
	return operator
}
