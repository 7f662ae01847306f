package config_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/tenant/config"
)

func TestCORS_RejectsOriginsThatCannotMatch(t *testing.T) {
	for origin, valid := range map[string]bool{
		"*": true, "https://App.example.com:443/": true, "http://[::1]:3000": true, "capacitor://localhost": true,
		"": false, "null": false, "localhost:3000": false, "https://*.example.com": false, "https://example.com/app": false,
		"https://ann@example.com": false, "https://a.example,https://b.example": false,
	} {
		_, err := config.Parse("runtime.yaml", fmt.Appendf(nil, "http: {listen: '127.0.0.1:80', tokens: t.yaml, cors: {origins: [%q]}}", origin))
		if valid != (err == nil) || err != nil && !strings.Contains(err.Error(), "http.cors.origins") {
			t.Errorf("%q: %v", origin, err)
		}
	}
}
