package messages

import (
	"fmt"
	"strings"

	"github.com/psych-systems/psych-go/failure"
)

// Scope identifies the tenant and principal on whose behalf a request is made. The zero
// value is invalid.
type Scope struct {
	Tenant string `json:"tenant"`
	// Principal is the tenant's user or service; "" is the tenant itself.
	Principal string `json:"principal"`
}

// NewScope returns the scope of a tenant's principal. It fails with
// [failure.SpecInvalid] when the tenant is empty or either has a control
// character.
func NewScope(tenant, principal string) (Scope, error) {
	if tenant == "" {
		return Scope{}, failure.New(failure.KindSpecInvalid, "a scope needs a tenant", nil)
	}
	for _, part := range []string{tenant, principal} {
		if strings.ContainsFunc(part, isControl) {
			return Scope{}, failure.New(failure.KindSpecInvalid, "a scope must not have control characters", nil)
		}
	}
	return Scope{Tenant: tenant, Principal: principal}, nil
}

// ParseScope parses TENANT or TENANT/PRINCIPAL, splitting at the first slash.
func ParseScope(text string) (Scope, error) {
	tenant, principal, hasSlash := strings.Cut(text, "/")
	if hasSlash && principal == "" {
		return Scope{}, failure.New(failure.KindSpecInvalid,
			fmt.Sprintf("scope %q has no principal after the slash", text), nil)
	}
	return NewScope(tenant, principal)
}

// String returns TENANT or TENANT/PRINCIPAL.
func (s Scope) String() string {
	if s.Principal == "" {
		return s.Tenant
	}
	return s.Tenant + "/" + s.Principal
}

func isControl(r rune) bool { return r < 0x20 || r == 0x7f }
