package config_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/config"
)

func TestHTTP_ValidatesPrincipalHeader(t *testing.T) {
	for name, valid := range map[string]bool{"X-OpenWebUI-User-Id": true, "X User": false, "X-User:": false, "authorization": false, "Host": false} {
		_, err := config.Parse("runtime.yaml", fmt.Appendf(nil, "http: {listen: '127.0.0.1:80', tokens: t.yaml, principal_header: %q}", name))
		if valid != (err == nil) || err != nil && !strings.Contains(err.Error(), "http.principal_header") {
			t.Errorf("%q: %v", name, err)
		}
	}
}
