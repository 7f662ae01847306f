package httpapi_test

import (
	"net/http"
	"testing"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/httpapi"
)

func TestAdminRoutes_MatchOpenAPIDocument(t *testing.T) {
	s := newFixture(t, func(o *httpapi.Options) {
		o.Access = access.Known{"root": {Scope: callers["root"].Scope, Roles: []access.Role{access.Operator, access.Admin}}}
	})
	responses := []apiResponse{
		s.do("root", "PUT", "/v1/tenants/acme", object{}),
		s.do("root", "PUT", "/v1/specs/s", object{"name": "s", "model": object{"model": "m"}}),
		s.do("root", "POST", "/v1/tenants/acme/tokens", object{"name": "t", "principal": "p", "expires_in": "1h"}),
	}
	for _, path := range []string{"caller", "tenants", "tenants/acme/tokens", "tenants/acme/secrets", "specs?limit=1", "specs/support", "specs/s/versions", "audit"} {
		responses = append(responses, s.do("root", "GET", "/v1/"+path, nil))
	}
	for _, got := range append(responses, s.do("root", "DELETE", "/v1/tenants/acme/tokens/t", nil)) {
		if got.status >= http.StatusBadRequest {
			t.Errorf("got %d %s", got.status, got.Raw)
		}
	}
}
