package httpapi_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/messages"
)

// bodies holds the request bodies of operations that reject an empty object.
var bodies = map[string]object{
	"POST /v1/runs":                 {"spec": "support", "input": "find"},
	"POST /v1/runs/{run}/follow-up": {"input": "thanks"},
	"POST /v1/runs/{run}/answer":    {"decline": true},
	"PUT /v1/schedules/{schedule}":  everyMinute(nil),
	"POST /v1/totals/correct":       {"tenant": "acme", "rule": "r", "period": "2026-01", "difference": -1},
}

// callEveryRoute calls each operation once, with the given Run, connection and schedule IDs in its path.
func (s *fixture) callEveryRoute(who, run, connection, schedule string, check func(pattern string, got apiResponse)) {
	s.t.Helper()
	for _, pattern := range httpapi.Operations() {
		method, path, _ := strings.Cut(pattern, " ")
		path = strings.NewReplacer("{run}", run, "{conversation}", run, "{connection}", connection, "{schedule}", schedule, "{spec}", "support", "{server}", "shop").Replace(path)
		var body any
		if _, has := bodies[pattern]; has || method == http.MethodPost {
			body = object{}
			if own, has := bodies[pattern]; has {
				body = own
			}
		}
		// A route that wrongly accepts the caller may respond with a stream of events, which never ends.
		ctx, cancel := context.WithTimeout(s.t.Context(), testenv.HangTimeout)
		got := s.do(who, method, path, body, func(request *http.Request) { *request = *request.WithContext(ctx) })
		cancel()
		check(pattern, got)
	}
}

// Another tenant's or user's resources are reported as not found on every route.
func TestAccess_HidesOtherCallersResources(t *testing.T) {
	s := newFixture(t)
	run := s.start("ann", "drop")
	s.awaitStatus("ann", run, "suspended")
	connection := s.do("ann", "GET", "/v1/connections", nil).Get("connections.0.id").String()
	if connection == "" {
		t.Fatal("there is no connection")
	}
	schedule := strings.TrimPrefix(s.schedule("ann", object{"cron": "0 0 1 1 *"}), "/v1/schedules/")
	for _, who := range []string{"eve", "bob"} {
		s.callEveryRoute(who, run, connection, schedule, func(pattern string, got apiResponse) {
			if owned := strings.Contains(pattern, "{run}") || strings.Contains(pattern, "{conversation}") || strings.Contains(pattern, "{connection}") || strings.Contains(pattern, "{grant}") || strings.Contains(pattern, "{schedule}"); owned != (got.status == http.StatusNotFound) {
				t.Errorf("%s: %s returned %d %s", who, pattern, got.status, got.Raw)
			}
			if strings.Contains(strings.NewReplacer("there is no run "+run, "", `there is no run \"`+run, "", "there is no conversation "+run, "").Replace(got.Raw), run) || strings.Contains(got.Raw, `"principal":"ann"`) && who == "bob" {
				t.Errorf("%s: %s reveals another caller's data: %s", who, pattern, got.Raw)
			}
		})
		for _, path := range []string{"/v1/runs?tenant=acme&principal=ann", "/v1/schedules?tenant=acme&principal=ann", "/v1/connections?tenant=acme&principal=ann", "/v1/runs?before=" + run} {
			if got := s.do(who, "GET", path, nil); strings.Contains(got.Raw, `"tenant":"acme","principal":"ann"`) {
				t.Errorf("%s: %s reveals %s", who, path, got.Raw)
			}
		}
	}
	if got := s.do("root", "GET", "/v1/runs?tenant=acme&principal=ann", nil); got.Get("runs.0.run_id").String() != run {
		t.Errorf("the operator got %s", got.Raw)
	}
	if got := s.do("cho", "POST", "/v1/connections/"+connection+"/disconnect", object{}); got.status != http.StatusForbidden {
		t.Errorf("an approver closes the connections of others: %d %s", got.status, got.Raw)
	}
	for _, how := range []string{"reconnect", "disconnect"} {
		if got := s.do("root", "POST", "/v1/connections/"+connection+"/"+how, object{}); got.status != http.StatusOK || got.Get("closed").Int() != 1 {
			t.Errorf("%s: %d %s", how, got.status, got.Raw)
		}
		s.do("ann", "POST", "/v1/specs/support/servers/shop/probe", nil)
	}
	s.awaitStatus("ann", run, "suspended")
}

// An unauthenticated or malformed request is rejected before it has any effect.
func TestAPI_RejectsUnauthenticatedAndMalformedRequests(t *testing.T) {
	s := newFixture(t)
	s.callEveryRoute("nobody", "run", "connection", "schedule", func(pattern string, got apiResponse) {
		if got.status != http.StatusUnauthorized || got.header.Get("WWW-Authenticate") == "" {
			t.Errorf("%s returned %d %s", pattern, got.status, got.Raw)
		}
	})
	with := func(name, value string) func(*http.Request) {
		return func(r *http.Request) { r.Header.Set(name, value) }
	}
	large := object{"spec": "support", "input": strings.Repeat("x", 1<<20+1)}
	for name, test := range map[string]struct {
		body   any
		change func(*http.Request)
		status int
		says   string
	}{
		"no scheme":        {object{}, with("Authorization", "ann"), http.StatusUnauthorized, "needs a valid bearer token"},
		"another scheme":   {object{}, with("Authorization", "Basic ann"), http.StatusUnauthorized, "needs a valid bearer token"},
		"a form":           {object{}, with("Content-Type", "text/plain"), http.StatusUnsupportedMediaType, "must be JSON"},
		"a large body":     {large, with("X", "x"), http.StatusRequestEntityTooLarge, "more than 1048576 bytes"},
		"an unknown field": {object{"spec": "support", "input": "x", "tenant": "globex"}, with("X", "x"), http.StatusBadRequest, `unknown field "tenant"`},
		"no input":         {object{"spec": "support"}, with("X", "x"), http.StatusBadRequest, "input is missing"},
		"no Spec":          {object{"spec": "other", "input": "x"}, with("X", "x"), http.StatusNotFound, "there is no Spec other"},
		"a list":           {[]int{1}, with("X", "x"), http.StatusBadRequest, "cannot be read"},
		"two objects": {object{}, func(r *http.Request) {
			r.Body, r.ContentLength = io.NopCloser(strings.NewReader(`{"spec":"support","input":"x"}{}`)), -1
		}, http.StatusBadRequest, "trailing data"},
		"not UTF-8": {object{}, func(r *http.Request) {
			r.Body, r.ContentLength = io.NopCloser(strings.NewReader("{\"spec\":\"support\",\"input\":\"gr\xfc\xdfe\"}")), -1
		}, http.StatusBadRequest, "not UTF-8 text"},
	} {
		if got := s.do("ann", "POST", "/v1/runs", test.body, test.change); got.status != test.status || !strings.Contains(got.Get("error.message").String(), test.says) {
			t.Errorf("%s: %d %s", name, got.status, got.Raw)
		}
	}
	if list := s.do("root", "GET", "/v1/runs", nil); list.Get("runs.#").Int() != 0 {
		t.Errorf("a Run was started: %s", list.Raw)
	}
}

// A tenant that exceeds its rate limit gets 429, and other tenants are unaffected.
func TestRateLimit_AppliesPerTenant(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		s := newFixture(t, func(o *httpapi.Options) { o.Rate, o.Burst = 1, 5 })
		refused := 0
		for range 20 {
			if got := s.do("ann", "GET", "/v1/specs", nil); got.status == http.StatusTooManyRequests && got.header.Get("Retry-After") != "" {
				refused++
			}
		}
		if refused < 10 {
			t.Errorf("%d were refused", refused)
		}
		if got := s.do("eve", "GET", "/v1/specs", nil); got.status != http.StatusOK {
			t.Errorf("another tenant got %d", got.status)
		}
	})
}

// Closing a connection without a principal would close those of all the tenant's users.
func TestConnections_TenantWideConnectionCannotBeClosed(t *testing.T) {
	s := newFixture(t)
	s.do("ann", "POST", "/v1/specs/support/servers/shop/probe", nil)
	if _, err := s.runtime.Probe(t.Context(), messages.Scope{Tenant: "acme"}, psych.ProbeTarget{Name: "shop", URL: s.server.URL()}); err != nil {
		t.Fatal(err)
	}
	own := s.do("root", "GET", "/v1/connections?tenant=acme", nil).Get(`connections.#(scope.principal=="").id`).String()
	for _, how := range []string{"reconnect", "disconnect"} {
		if got := s.do("root", "POST", "/v1/connections/"+own+"/"+how, object{}); own == "" || got.status != http.StatusForbidden {
			t.Errorf("%s of %q: %d %s", how, own, got.status, got.Raw)
		}
	}
	if got := s.do("ann", "GET", "/v1/connections", nil); got.Get("connections.#").Int() != 1 {
		t.Errorf("ann has %s", got.Raw)
	}
}

func TestFollowUp_RequiresRunOwner(t *testing.T) {
	s := newFixture(t)
	id := s.start("ann", "hello")
	s.awaitStatus("ann", id, "completed")
	for who, status := range map[string]int{"cho": http.StatusForbidden, "root": http.StatusForbidden, "bob": http.StatusNotFound, "ann": http.StatusAccepted} {
		if got := s.do(who, "POST", "/v1/runs/"+id+"/follow-up", object{"input": "thanks"}); got.status != status {
			t.Errorf("%s: %d %s", who, got.status, got.Raw)
		}
	}
}

type fixedAuthenticator struct {
	access.Caller
	error
}

func (w fixedAuthenticator) Authenticate(context.Context, string) (access.Caller, error) {
	return w.Caller, w.error
}

// An empty tenant or principal would match all of them in queries.
func TestAuthenticate_RequiresTenantAndPrincipal(t *testing.T) {
	for _, scope := range []messages.Scope{{}, {Tenant: "acme"}, {Principal: "ann"}} {
		s := newFixture(t, func(o *httpapi.Options) {
			o.Access = fixedAuthenticator{Caller: access.Caller{Scope: scope, Roles: []access.Role{access.Operator, access.Approver}}}
		})
		if got := s.do("x", "GET", "/v1/runs", nil); got.status != http.StatusUnauthorized {
			t.Errorf("%q: %d %s", scope, got.status, got.Raw)
		}
	}
}

func TestInternalError_IsLoggedButNotReturned(t *testing.T) {
	s := newFixture(t, func(o *httpapi.Options) {
		o.Access = fixedAuthenticator{error: failure.New(failure.KindSpecInvalid, "/etc/psych/tokens.yaml:7: unexpected sha256", nil)}
	})
	if got := s.do("x", "GET", "/v1/runs", nil); got.status != http.StatusInternalServerError || strings.Contains(got.Raw, "tokens.yaml") {
		t.Errorf("%d %s", got.status, got.Raw)
	}
	if logged := s.logs.FilterMessage("request failed").All(); len(logged) != 1 || !strings.Contains(fmt.Sprint(logged[0].ContextMap()), "tokens.yaml:7") {
		t.Errorf("%v", logged)
	}
}

func TestLogs_ContainNoTokensOrContent(t *testing.T) {
	s := newFixture(t, func(o *httpapi.Options) {
		o.Access = access.Known{"token-of-a-user": callers["ann"], "token-of-an-approver": callers["cho"]}
	})
	const ann, cho, forged = "token-of-a-user", "token-of-an-approver", "token-of-nobody"
	keyed := func(r *http.Request) { r.Header.Set("Idempotency-Key", "confidential") }
	for _, input := range []string{"confidential", "find", "drop"} {
		id := s.do(ann, "POST", "/v1/runs?q=confidential", object{"spec": "support", "input": input}).Get("run_id").String()
		if input != "drop" {
			s.awaitStatus(ann, id, "completed")
			s.events(ann, id, "", 100)
			continue
		}
		s.awaitStatus(ann, id, "suspended")
		s.do(forged, "POST", "/v1/runs/"+id+"/approve", object{})
		s.do(cho, "POST", "/v1/runs/"+id+"/deny", object{"why": "confidential"})
		s.awaitStatus(ann, id, "completed")
	}
	s.do(ann, "POST", "/v1/runs", object{"confidential": true}, keyed)
	s.do(ann, "POST", "/v1/runs", []string{"confidential"})
	s.do(ann, "POST", authorized, object{"proof": "confidential", "query": "code=confidential"})
	for _, odd := range []string{"GET /confidential HTTP/9.9\r\n\r\n", "confidential\r\n\r\n", "GET / HTTP/1.1\r\nconfidential\r\n\r\n"} {
		connection := s.dial()
		_, _ = io.WriteString(connection, odd)
		_, _ = io.ReadAll(connection)
	}
	if s.logs.Len() == 0 {
		t.Error("nothing was logged")
	}
	for _, one := range s.logs.All() {
		line := fmt.Sprint(one.Message, one.ContextMap())
		for _, said := range []string{"confidential", "teapot", "token-of"} {
			if strings.Contains(line, said) {
				t.Errorf("a log has %q: %s", said, line)
			}
		}
	}
}
