package loopback_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/grant"
	"github.com/psych-systems/psych-go/grant/loopback"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// visit sends a GET request, as a browser would, and returns the status.
func visit(t *testing.T, address string) int {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address, nil)
	if err != nil {
		t.Fatal(err)
	}
	transport := &http.Transport{DisableKeepAlives: true}
	response, err := transport.RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	_ = response.Body.Close()
	return response.StatusCode
}

func TestFlow_ReceivesCallbackOnItsOwnPort(t *testing.T) {
	var shown string
	var ended []error
	redirect := &loopback.Redirect{
		Show: func(_ grant.Authorization, page string) error { shown = page; return nil },
		Told: func(_ grant.Authorization, outcome error) { ended = append(ended, outcome) },
	}
	flow, err := redirect.Begin(t.Context(), grant.Authorization{Server: "crm"})
	if err != nil {
		t.Fatal(err)
	}
	another, err := redirect.Begin(t.Context(), grant.Authorization{Server: "crm"})
	if err != nil {
		t.Fatal(err)
	}
	if err := flow.Visit(t.Context(), "https://as.example/authorize?state=s"); err != nil || shown != "https://as.example/authorize?state=s" {
		t.Errorf("%q was shown: %v", shown, err)
	}
	back, err := url.Parse(flow.RedirectURI())
	if err != nil || back.Hostname() != "127.0.0.1" || back.Path != "/callback" || flow.RedirectURI() == another.RedirectURI() {
		t.Errorf("the redirect URIs are %s and %s", flow.RedirectURI(), another.RedirectURI())
	}
	if status := visit(t, flow.RedirectURI()+"?state=s&code=a%2Bb"); status != http.StatusOK {
		t.Errorf("callback status = %d", status)
	}
	for _, elsewhere := range []string{"/", "/callback/more", "/favicon.ico"} {
		if status := visit(t, "http://"+back.Host+elsewhere+"?code=x"); status != http.StatusNotFound {
			t.Errorf("%s: status = %d", elsewhere, status)
		}
	}
	callback, err := flow.Callback(t.Context())
	if err != nil || callback.Get("code") != "a+b" || callback.Get("state") != "s" {
		t.Errorf("%v, %v", callback, err)
	}
	flow.Finish(nil)
	reason := errors.New("no")
	another.Finish(reason)
	if len(ended) != 2 || ended[0] != nil || !errors.Is(ended[1], reason) {
		t.Errorf("Told received %v", ended)
	}
	if connection, err := net.Dial("tcp", back.Host); err == nil {
		_ = connection.Close()
		t.Error("the listener is still open")
	}
}

func TestCallback_TimesOut(t *testing.T) {
	redirect := &loopback.Redirect{Show: func(grant.Authorization, string) error { return nil }, Patience: 10 * time.Millisecond}
	flow, err := redirect.Begin(t.Context(), grant.Authorization{})
	if err != nil {
		t.Fatal(err)
	}
	defer flow.Finish(nil)
	if _, err := flow.Callback(t.Context()); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("%v", err)
	}
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := flow.Callback(gone); err == nil {
		t.Error("Callback ignored its cancelled context")
	}
}

func TestFlow_LimitsPendingCallbacks(t *testing.T) {
	redirect := &loopback.Redirect{}
	flow, err := redirect.Begin(t.Context(), grant.Authorization{})
	if err != nil {
		t.Fatal(err)
	}
	defer flow.Finish(nil)
	refused := 0
	for range 40 {
		if visit(t, flow.RedirectURI()+"?state=other") == http.StatusTooManyRequests {
			refused++
		}
	}
	if refused == 0 || refused == 40 {
		t.Errorf("%d of 40 were refused", refused)
	}
}

func TestBegin_SelectsLoopbackRedirectURI(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = taken.Close() }()
	for name, one := range map[string]struct {
		addresses []string
		path      string // "" if Begin must fail
		words     string
	}{
		"a free port":              {[]string{"http://127.0.0.1/back/here"}, "/back/here", ""},
		"no path":                  {[]string{"http://127.0.0.1"}, "/", ""},
		"first loopback URI":       {[]string{"https://app.example/cb", "http://127.0.0.1/cb"}, "/cb", ""},
		"the name localhost":       {[]string{"https://app.example/cb", "http://localhost/cb", "http://localhost/later"}, "/cb", ""},
		"an address before a name": {[]string{"http://localhost/name", "http://127.0.0.1/cb"}, "/cb", ""},
		"only similar names":       {[]string{"http://localhost.example/cb", "https://localhost/cb"}, "", "no loopback address"},
		"none on this machine":     {[]string{"https://app.example/cb", "http://10.0.0.1/cb"}, "", "no loopback address"},
		"a port that is taken":     {[]string{"http://" + taken.Addr().String() + "/cb"}, "", "cannot listen"},
	} {
		t.Run(name, func(t *testing.T) {
			flow, err := (&loopback.Redirect{}).Begin(t.Context(), grant.Authorization{Server: "crm", RedirectURIs: one.addresses})
			if one.path == "" {
				if failure.KindOf(err) != failure.KindAuthorizationRequired || !strings.Contains(err.Error(), one.words) {
					t.Errorf("%v", err)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			defer flow.Finish(nil)
			if back, err := url.Parse(flow.RedirectURI()); err != nil || back.Path != one.path || back.Port() == "" || back.Port() == "0" {
				t.Errorf("RedirectURI = %s", flow.RedirectURI())
			}
			if status := visit(t, flow.RedirectURI()+"?code=c"); status != http.StatusOK {
				t.Errorf("callback status = %d", status)
			}
		})
	}
}

func TestBegin_ListensOnBothAddressesOfLocalhost(t *testing.T) {
	other, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		t.Skip("this machine has no ::1")
	}
	defer other.Close()
	_, port, _ := net.SplitHostPort(other.Addr().String())
	about := grant.Authorization{RedirectURIs: []string{"http://localhost:" + port}}
	if _, err := new(loopback.Redirect).Begin(t.Context(), about); err == nil || !strings.Contains(err.Error(), "cannot listen") {
		t.Fatalf("while another program has the port on ::1: %v", err)
	}

	flow, err := new(loopback.Redirect).Begin(t.Context(), grant.Authorization{RedirectURIs: []string{"http://localhost"}})
	if err != nil {
		t.Fatal(err)
	}
	defer flow.Finish(nil)
	port, ok := strings.CutPrefix(flow.RedirectURI(), "http://localhost:")
	if !ok {
		t.Fatalf("RedirectURI = %s", flow.RedirectURI())
	}
	for _, host := range []string{"127.0.0.1", "::1"} {
		if status := visit(t, "http://"+net.JoinHostPort(host, port)+"/?code=c"); status != http.StatusOK {
			t.Errorf("%s: status = %d", host, status)
		}
	}
}
