package egress_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/egress"
)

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
