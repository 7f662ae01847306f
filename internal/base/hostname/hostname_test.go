package hostname

import (
	"net/url"
	"testing"
)

func TestOrigin_NormalizesSpellings(t *testing.T) {
	for want, spellings := range map[string][]string{
		"127.0.0.1": {
			"127.0.0.1:443", "127.0.0.1.:0443", "[::ffff:127.0.0.1]", "[::FFFF:7f00:1]", "[0:0:0:0:0:ffff:7f00:1%25lo]",
			"127.1", "127.0.1", "2130706433", "0X7F000001", "0177.0.0.01", "0x7f.0x.1", "１２７。０。０。１",
		},
		"[fe80::1]:80":          {"[FE80:0::0001]:080"},
		"[fe80::1%eth0]":        {"[FE80::01%25eth0]"},
		"example.com.":          {"EXAMPLE.com.:443"},
		"xn--bcher-kva.example": {"BÜCHER.example", "bu\u0308cher。example:", "XN--bcher-kva.example"},
		"1.2.3.4.5":             {"1.2.3.4.5"},
		"256.1":                 {"256.1"},
		"1.2.3.256":             {"1.2.3.256"},
		"4294967296":            {"4294967296"},
		"08.1":                  {"08.1"},
		"1..1":                  {"1..1"},
		"0b1":                   {"0b1"},
	} {
		for _, spelling := range spellings {
			u, err := url.Parse("HTTPS://" + spelling + "/path")
			if err != nil {
				t.Fatal(err)
			}
			if got := Origin(u); got != "https://"+want {
				t.Errorf("Origin(%s) = %s, want https://%s", u, got, want)
			}
		}
	}
}

func TestIsLoopback_IsStricterThanMayBeLocal(t *testing.T) {
	for host, want := range map[string][2]bool{
		"LocalHost.": {true, true}, "::ffff:127.0.0.2": {true, true}, "::1": {true, true},
		"app.localhost": {false, true}, "0": {false, true}, "::": {false, true},
		"localhost.example": {}, "10.0.0.1": {}, "": {},
	} {
		if got := [2]bool{IsLoopback(host), MayBeLocal(host)}; got != want {
			t.Errorf("%q: got %v, want %v", host, got, want)
		}
	}
}
