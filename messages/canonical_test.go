package messages

import "testing"

func FuzzIsCanonical(f *testing.F) {
	for _, url := range []string{
		"https://mcp.example.com/github", "http://127.0.0.1:8080/mcp?a=b", "http://a:80/", "https://a:443/", "https://a:0443/",
		"http://a:65536/", "http://a:0/", "http://A/", "http://a", "http://a/%7e", "http://a/?", "http://a/#", "http://u@a/", "http://a//b/../c",
		"http://[::1]/", "http://a:/", "ftp://a/", "http:///", "http://a/?b?c", "http://-./", "http://a_b/",
	} {
		f.Add(url)
	}
	f.Fuzz(func(t *testing.T, url string) {
		if !isCanonical(url) {
			return
		}
		if careful, err := canonicalURL(url); careful != url || err != nil {
			t.Errorf("%q is %q, %v", url, careful, err)
		}
	})
}
