package egress_test

import (
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/egress/http1"
	"github.com/psych-systems/psych-go/failure"
)

func TestPost_AppliesPolicyAndSizeLimit(t *testing.T) {
	var asked atomic.Int32
	server := serve(t, func(w http.ResponseWriter, r *http.Request) {
		asked.Add(1)
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write([]byte(strings.Repeat("1", int(r.ContentLength))))
	})
	out := open(t, egress.Options{
		Policy:           egress.Policy{AllowHTTP: true, AllowCIDRs: prefixes("127.0.0.1/32")},
		Tenants:          map[string]egress.Policy{"narrow": {DenyHosts: []string{"127.0.0.1"}}},
		MaxResponseBytes: egress.MinCeiling,
	})
	post := func(tenant, to string, size int) (string, error) {
		target, err := url.Parse(to)
		if err != nil {
			t.Fatal(err)
		}
		text, answer, err := out.CallClient(tenant).Transport.(http1.Poster).Post(t.Context(), &http1.Post{ //nolint:staticcheck // released API
			Target: target, Text: []byte(strings.Repeat("q", size)), Limit: 1 << 20, Sent: &atomic.Bool{},
			Request: func() *http.Request {
				request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, to, strings.NewReader(strings.Repeat("q", size)))
				if err != nil {
					t.Fatal(err)
				}
				return request
			},
		})
		if err != nil || answer == nil {
			return string(text), err
		}
		return read(answer, nil)
	}
	if text, err := post("acme", server.URL, 3); text != "111" || err != nil {
		t.Errorf("an allowed server: %q, %v", text, err)
	}
	if _, err := post("acme", server.URL, egress.MinCeiling+1); failure.KindOf(err) != failure.KindMcpResponseTooLarge {
		t.Errorf("a response above the limit: %v", err)
	}
	before := asked.Load()
	for tenant, to := range map[string]string{"narrow": server.URL, "acme": "http://127.0.0.2:1/", "": "http://user:word@127.0.0.1/"} {
		if _, err := post(tenant, to, 3); failure.KindOf(err) != failure.KindEgressDenied {
			t.Errorf("%q may reach %s: %v", tenant, to, err)
		}
	}
	if asked.Load() != before {
		t.Error("a blocked server received a request")
	}
	out.Close()
	if _, err := post("acme", server.URL, 3); failure.KindOf(err) != failure.KindCancelled {
		t.Errorf("after Close: %v", err)
	}
}

// A redirect's target is compared with Response.Request, so that must be the caller's request and not the copy
// whose host was converted to ASCII.
func TestResponse_KeepsOriginalRequest(t *testing.T) {
	server := serve(t, func(http.ResponseWriter, *http.Request) {})
	client := open(t, egress.Options{Policy: egress.Policy{AllowHTTP: true, AllowCIDRs: prefixes("127.0.0.1/32")}}).Client("acme")
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, strings.Replace(server.URL, "127", "１２７", 1), nil)
	if err != nil {
		t.Fatal(err)
	}
	answer, err := client.Transport.RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	_ = answer.Body.Close()
	if answer.Request != request {
		t.Errorf("Response.Request has the URL %s", answer.Request.URL)
	}
}
