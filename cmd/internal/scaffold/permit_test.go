package scaffold

import (
	"net/url"
	"strings"
	"testing"
)

func TestPermit_NormalizesHost(t *testing.T) {
	for host, want := range map[string]string{
		"LocalHost": "127.0.0.1/32 ::1/128", "localhost.": "127.0.0.1/32 ::1/128", "[::ffff:10.0.0.1]": "10.0.0.1/32", "example.com": "",
	} {
		var s server
		s.permit(&url.URL{Scheme: "https", Host: host})
		if got := strings.Join(s.networks, " "); got != want {
			t.Errorf("%s: permits %q, want %q", host, got, want)
		}
	}
}
