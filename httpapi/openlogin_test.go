package httpapi_test

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// pressAuthorize starts Ann's login, which must have a page.
func (s *fixture) pressAuthorize() apiResponse {
	s.t.Helper()
	started := s.do("ann", "POST", authorize, object{})
	if started.Get("page").Str == "" {
		s.t.Fatalf("there is no login page: %d %s", started.status, started.Raw)
	}
	return started
}

// returnFrom visits the page of a login, and passes the callback to the API.
func (s *fixture) returnFrom(started apiResponse) apiResponse {
	s.t.Helper()
	request, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, started.Get("page").Str, nil)
	if err != nil {
		s.t.Fatal(err)
	}
	response, err := s.client.Transport.RoundTrip(request)
	if err != nil {
		s.t.Fatal(err)
	}
	defer response.Body.Close()
	back, err := url.Parse(response.Header.Get("Location"))
	if err != nil {
		s.t.Fatal(err)
	}
	return s.do("ann", "POST", authorized, object{"proof": started.Get("proof").Str, "query": back.RawQuery})
}

func (s *fixture) finishLogin(started apiResponse) {
	s.t.Helper()
	if got := s.returnFrom(started); got.status != http.StatusOK {
		s.t.Fatalf("the login failed: %d %s", got.status, got.Raw)
	}
}

// Ann presses Authorize, and leaves the page open. She can still finish that login much later.
func TestOpenLogin_DelaysNoRequest(t *testing.T) {
	for name, prepare := range map[string]func(*fixture){
		"the first login": func(*fixture) {},
		"a revoked grant": func(s *fixture) {
			s.finishLogin(s.pressAuthorize())
			s.authority.RevokeGrants()
			s.authority.RevokeTokens()
		},
		"a step-up": func(s *fixture) {
			s.finishLogin(s.pressAuthorize())
			s.awaitStatus("ann", s.startOf("ann", "sales", "contacts"), "suspended")
		},
	} {
		t.Run(name, func(t *testing.T) {
			nettest.Virtual(t, func(t testing.TB) {
				s := newFixture(t)
				prepare(s)
				started := s.pressAuthorize()
				since := time.Now()
				s.do("ann", "POST", "/v1/specs/sales/servers/crm/probe", nil)
				s.do("ann", "GET", "/v1/specs/sales/tools", nil)
				var runs []string
				for range 2 {
					run := s.startOf("ann", "sales", "contacts")
					runs = append(runs, run)
					if got := s.awaitStatus("ann", run, "suspended"); got.Get("reason").Str != "authorization" {
						t.Errorf("the Run waits for something else: %s", got.Raw)
					}
				}
				if took := time.Since(since); took > time.Second {
					t.Errorf("the requests took %s", took)
				}
				time.Sleep(90 * time.Second)
				s.finishLogin(started)
				if name != "a step-up" {
					s.awaitStatus("ann", runs[0], "suspended")
					s.finishLogin(s.pressAuthorize()) // for the scope of the call
				}
				for _, run := range runs {
					s.awaitStatus("ann", run, "completed")
				}
			})
		})
	}
}

// publishBoth publishes a Spec with the servers of both the other Specs.
func (s *fixture) publishBoth() {
	s.t.Helper()
	const definition = "name: both\nmodel: gpt-5\nmcp_servers: [{name: shop, url: %q}, {name: crm, url: %q, oauth: {grant: authorization_code}}]"
	version, err := spec.Parse("both", fmt.Appendf(nil, definition, s.server.URL(), s.crm.URL()))
	if err == nil {
		_, err = s.runtime.Admin().PutSpec(s.t.Context(), "acme", version, "")
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

// The Run's listing fails before the login finishes, but another of its servers delays its suspension until afterwards.
func TestAuthorized_ResumesRunThatSuspendsLater(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		s := newFixture(t)
		s.publishBoth()
		release := make(chan struct{})
		s.server.On("tools/list", mcptest.Until(release))
		started := s.pressAuthorize()
		run := s.startOf("ann", "both", "hello")
		time.Sleep(5 * time.Second)
		if got := s.returnFrom(started); got.Get("resumed").Raw != "[]" {
			t.Fatalf("the Run has already suspended: %s", got.Raw)
		}
		time.Sleep(10 * time.Second)
		close(release)
		s.awaitStatus("ann", run, "completed")
	})
}

func TestAuthorize_ShowsPageAgainDuringStepUp(t *testing.T) {
	for _, pause := range []time.Duration{0, 30 * time.Second} {
		nettest.Virtual(t, func(t testing.TB) {
			s := newFixture(t)
			s.finishLogin(s.pressAuthorize())
			run := s.startOf("ann", "sales", "contacts")
			s.awaitStatus("ann", run, "suspended")
			first := s.pressAuthorize()
			time.Sleep(pause)
			second := s.pressAuthorize()
			if got := s.returnFrom(first); got.status != http.StatusForbidden {
				t.Errorf("the first page still works: %d %s", got.status, got.Raw)
			}
			s.finishLogin(second)
			if got := s.awaitStatus("ann", run, "completed"); got.Get("text").Str != "I read: Ann and Bob" {
				t.Errorf("after %s: %s", pause, got.Raw)
			}
		})
	}
}

// A Run that waits has not prompted its user, so the next Run waits too.
func TestStepUp_EveryRunWaitsForTheLogin(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		s := newFixture(t)
		s.finishLogin(s.pressAuthorize())
		for range 2 {
			s.awaitStatus("ann", s.startOf("ann", "sales", "contacts"), "suspended")
		}
	})
}

func TestAuthorize_RequestsWithheldScopeAgain(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		s := newFixture(t)
		s.authority.Change(func(a *mcptest.Authority) { a.Grant = mcptest.Only("read") })
		s.finishLogin(s.pressAuthorize())
		run := s.startOf("ann", "sales", "contacts")
		s.awaitStatus("ann", run, "suspended")
		s.finishLogin(s.pressAuthorize())
		s.awaitStatus("ann", run, "completed")
		time.Sleep(90 * time.Second)
		if got := s.awaitStatus("ann", s.startOf("ann", "sales", "contacts"), "completed"); !strings.Contains(got.Get("text").Str, "requires additional scopes") {
			t.Errorf("with the scope withheld: %s", got.Raw)
		}
		s.authority.Change(func(a *mcptest.Authority) { a.Grant = nil })
		s.finishLogin(s.pressAuthorize())
		if got := s.awaitStatus("ann", s.startOf("ann", "sales", "contacts"), "completed"); got.Get("text").Str != "I read: Ann and Bob" {
			t.Errorf("with the scope granted: %s", got.Raw)
		}
		if got := s.do("ann", "POST", authorize, object{}); got.status != http.StatusOK || got.Get("page").Str != "" {
			t.Errorf("authorize with all scopes: %s", got.Raw)
		}
	})
}
