package config_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/tenant/config"
)

func TestHTTP_ValidatesPrincipalHeader(t *testing.T) {
	for name, valid := range map[string]bool{"X-OpenWebUI-User-Id": true, "X User": false, "X-User:": false, "authorization": false, "Host": false} {
		_, err := config.Parse("runtime.yaml", fmt.Appendf(nil, "http: {listen: '127.0.0.1:80', tokens: t.yaml, principal_header: %q}", name))
		if valid != (err == nil) || err != nil && !strings.Contains(err.Error(), "http.principal_header") {
			t.Errorf("%q: %v", name, err)
		}
	}
}

func TestUseProxy_RequiresAProxy(t *testing.T) {
	for field, text := range map[string]string{
		"telemetry.use_proxy": "telemetry: {otlp: 'https://traces.example.com', use_proxy: true}",
		"http.oidc.use_proxy": "http: {listen: '127.0.0.1:80', oidc: {issuer: 'https://id.example.com', audiences: [a], use_proxy: true}}",
	} {
		if _, err := config.Parse("runtime.yaml", []byte(text)); err == nil || !strings.Contains(err.Error(), field+" requires egress.proxy") {
			t.Errorf("%s without a proxy: %v", field, err)
		}
		if _, err := config.Parse("runtime.yaml", []byte(text+"\negress: {proxy: 'http://proxy.example.com'}")); err != nil {
			t.Errorf("%s with a proxy: %v", field, err)
		}
	}
}

func TestHTTP_ValidatesRedirectURIs(t *testing.T) {
	const public = "public_url: 'https://agents.example.com', "
	for settings, valid := range map[string]bool{
		public + "redirect_uris: ['https://app.example.com/callback?from=psych', 'http://127.0.0.1:3000/']": true,

		public + "redirect_uris: ['http://app.example.com/callback']":    false,
		public + "redirect_uris: ['https://app.example.com/callback#x']": false,
		public + "redirect_uris: [/callback]":                            false,
		"redirect_uris: ['https://app.example.com/callback']":            false,
	} {
		_, err := config.Parse("runtime.yaml", []byte("http: {listen: '127.0.0.1:80', tokens: t.yaml, "+settings+"}"))
		if valid != (err == nil) || (err != nil && !strings.Contains(err.Error(), "http.redirect_uris")) {
			t.Errorf("%s: %v", settings, err)
		}
	}
}
