package oauth

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/base/modeltext"
)

// Only invalid_target concerns the resource parameter. The operator reads which setting changes it, and a model does not.
func TestDenied_NamesTheSettingForARejectedResource(t *testing.T) {
	const advice = "set resource under authorization"
	for code, wantAdvice := range map[string]bool{"invalid_target": true, "invalid_request": false, "invalid_scope": false} {
		callback := url.Values{"state": {"state"}, "error": {code}, "error_description": {"the resource is unknown"}}
		_, fromCallback := ReadCallback(Server{Issuer: "https://as.example"}, "state", callback)
		response := reply{status: http.StatusBadRequest, body: []byte(`{"error":"` + code + `"}`)}
		fromToken := response.asError("the token endpoint", "https://as.example/token", withGrant, nil)
		for _, err := range []error{fromCallback, fromToken} {
			forModel := modeltext.Of(err)
			if strings.Contains(err.Error(), advice) != wantAdvice || strings.Contains(forModel, advice) || !strings.Contains(forModel, code) {
				t.Errorf("the operator reads %q, and a model %q", err, forModel)
			}
		}
	}
}
