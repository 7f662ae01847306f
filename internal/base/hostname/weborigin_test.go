package hostname

import "testing"

func TestNormalizeOrigin_RemovesOnlyTheDefaultPort(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"https://App.example.com:443/": "https://app.example.com",
		"http://app.example.com:80":    "http://app.example.com",
		"http://app.example.com:443":   "http://app.example.com:443",
		"https://app.example.com:8443": "https://app.example.com:8443",
		"http://localhost:8080":        "http://localhost:8080",
		"http://host80":                "http://host80",
		"chrome-extension://abc":       "chrome-extension://abc",
		"https://app.example.com/path": "",
		"https://*.example.com":        "",
	} {
		if got := NormalizeOrigin(text); got != want {
			t.Errorf("NormalizeOrigin(%q) = %q, want %q", text, got, want)
		}
	}
}
