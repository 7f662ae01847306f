package console

import (
	"net/http"
	"strings"
)

// Path is the URL path of [Pages]. It is also the OAuth redirect path.
const Path = "/console/"

// policy restricts the page to its own origin, apart from requests to the origins of an identity provider. Trusted Types allow
// only the sanitizer to parse HTML.
func policy(providerOrigins ...string) string {
	connect := strings.Join(append([]string{"connect-src 'self'"}, providerOrigins...), " ")
	return strings.Join([]string{
		"default-src 'none'", "script-src 'self'", "style-src 'self'", "img-src 'self' blob: data:", connect,
		"base-uri 'none'", "form-action 'none'", "frame-ancestors 'none'", "require-trusted-types-for 'script'", "trusted-types dompurify",
	}, "; ")
}

// Pages serves the console at [Path].
func Pages() http.Handler { return withHeaders(policy(), lazySite(nil)) }

// withHeaders adds the security headers to a handler's responses.
func withHeaders(contentPolicy string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for name, value := range map[string]string{
			"Content-Security-Policy":      contentPolicy,
			"Cross-Origin-Opener-Policy":   "same-origin",
			"Cross-Origin-Resource-Policy": "same-origin",
			"Referrer-Policy":              "no-referrer",
			"X-Content-Type-Options":       "nosniff",
			"Cache-Control":                "no-store",
		} {
			w.Header().Set(name, value)
		}
		next.ServeHTTP(w, r)
	})
}
