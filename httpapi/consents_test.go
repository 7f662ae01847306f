package httpapi_test

import (
	"fmt"
	"net/http"
	"net/url"
	"testing"

	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/storetest"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
)

const (
	authorize  = "/v1/specs/sales/servers/crm/authorize"
	authorized = "/v1/specs/sales/servers/crm/authorized"
)

// Only the user and browser that started a flow can complete it. The server then works, and the waiting Run
// resumes.
func TestAuthorized_RequiresUserAndBrowserThatStartedFlow(t *testing.T) {
	s := newFixture(t)
	run := s.startOf("ann", "sales", "hello")
	if waits := s.awaitStatus("ann", run, "suspended"); waits.Get("reason").String() != "authorization" || waits.Get("waits.0.server").String() != "crm" {
		t.Errorf("%s", waits.Raw)
	}
	started := s.do("ann", "POST", authorize, object{})
	back, err := mcptest.Person{Name: "ann"}.Visit(t.Context(), started.Get("page").String())
	if err != nil {
		t.Fatalf("%s: %v", started.Raw, err)
	}
	other := url.Values{"state": {"another"}, "code": back["code"], "iss": back["iss"]}
	proof := started.Get("proof").String()
	for name, test := range map[string]struct {
		who, proof string
		back       url.Values
	}{
		"a colleague":     {"bob", proof, back},
		"another tenant":  {"eve", proof, back},
		"an operator":     {"root", proof, back},
		"another browser": {"ann", "other", back},
		"no proof":        {"ann", "", back},
		"another state":   {"ann", proof, other},
	} {
		if got := s.do(test.who, "POST", authorized, object{"proof": test.proof, "query": test.back.Encode()}); got.status != http.StatusForbidden {
			t.Errorf("%s: %d %s", name, got.status, got.Raw)
		}
	}
	if sent := s.authority.Requests(mcptest.TokenEndpoint); len(sent) > 0 {
		t.Fatalf("%d codes were exchanged", len(sent))
	}
	if got := s.do("ann", "POST", authorized, object{"proof": proof, "query": back.Encode()}); got.Get("resumed").Raw != `["`+run+`"]` {
		t.Errorf("%d %s", got.status, got.Raw)
	}
	s.awaitStatus("ann", run, "completed")
	if got := s.do("ann", "POST", authorized, object{"proof": proof, "query": back.Encode()}); got.status != http.StatusForbidden {
		t.Errorf("a second time: %d %s", got.status, got.Raw)
	}
	if got := s.do("ann", "POST", "/v1/specs/sales/servers/crm/probe", nil); !got.Get("ok").Bool() {
		t.Errorf("%s", got.Raw)
	}
	if got := s.do("ann", "POST", authorize, object{}); got.status != http.StatusOK || got.Get("page").String() != "" {
		t.Errorf("authorize with a grant: %s", got.Raw)
	}
	if got := s.do("bob", "POST", "/v1/specs/sales/servers/crm/probe", nil); got.Get("error.kind").String() != "AuthorizationRequired" {
		t.Errorf("for a colleague: %s", got.Raw)
	}
}

// A Run that waits for consent is resumed however many Runs wait for something else.
func TestAuthorized_FindsWaitingRunAmongManySuspended(t *testing.T) {
	s := newFixture(t)
	run := s.startOf("ann", "sales", "hello")
	s.awaitStatus("ann", run, "suspended")
	for i := range 2*journal.DefaultLimit + 1 {
		id := fmt.Sprint("other_", i)
		if err := s.store.Append(t.Context(), id, 0, storetest.Numbered(id, 0,
			journal.RunStarted{Scope: messages.Scope{Tenant: "acme", Principal: "ann"}, Version: "v", Definition: []byte("{}")},
			journal.Suspended{Reason: journal.ReasonApproval},
		)); err != nil {
			t.Fatal(err)
		}
	}
	started := s.do("ann", "POST", authorize, object{})
	back, err := mcptest.Person{}.Visit(t.Context(), started.Get("page").String())
	if err != nil {
		t.Fatalf("%s: %v", started.Raw, err)
	}
	if got := s.do("ann", "POST", authorized, object{"proof": started.Get("proof").String(), "query": back.Encode()}); got.Get("resumed").Raw != `["`+run+`"]` {
		t.Errorf("%d %s", got.status, got.Raw)
	}
}

func TestAuthorize_NewFlowInvalidatesPrevious(t *testing.T) {
	s := newFixture(t)
	first, second := s.do("ann", "POST", authorize, object{}), s.do("ann", "POST", authorize, object{})
	for _, test := range []struct {
		begun  apiResponse
		status int
	}{{first, http.StatusForbidden}, {second, http.StatusOK}} {
		back, err := mcptest.Person{}.Visit(t.Context(), test.begun.Get("page").String())
		if err != nil {
			t.Fatalf("%s: %v", test.begun.Raw, err)
		}
		if got := s.do("ann", "POST", authorized, object{"proof": test.begun.Get("proof").String(), "query": back.Encode()}); got.status != test.status {
			t.Errorf("%d %s", got.status, got.Raw)
		}
	}
}

// Authorization fails if the server does not use it, is down, or the API has no Consents.
func TestAuthorize_ReportsWhyFlowCannotStart(t *testing.T) {
	s := newFixture(t)
	if got := s.do("ann", "POST", "/v1/specs/support/servers/shop/authorize", object{}); got.status != http.StatusBadRequest {
		t.Errorf("%d %s", got.status, got.Raw)
	}
	s.crm.Stop()
	if got := s.do("ann", "POST", authorize, object{}); got.Get("error.kind").String() != "McpServerUnreachable" {
		t.Errorf("%d %s", got.status, got.Raw)
	}
	without := newFixture(t, func(o *httpapi.Options) { o.Consents = nil })
	if got := without.do("ann", "POST", authorize, object{}); got.status != http.StatusNotImplemented {
		t.Errorf("%d %s", got.status, got.Raw)
	}
}

func TestCaller_ReturnsScopeAndRoles(t *testing.T) {
	s := newFixture(t)
	if got := s.do("cho", "GET", "/v1/caller", nil); got.Raw != `{"scope":{"tenant":"acme","principal":"cho"},"roles":["approver"]}`+"\n" {
		t.Errorf("%s", got.Raw)
	}
}

// A call that needs more scopes waits, and is made once the user has authorized them.
func TestAuthorize_StepsUpForSuspendedCall(t *testing.T) {
	s := newFixture(t)
	consents := func() {
		t.Helper()
		started := s.do("ann", "POST", authorize, object{})
		back, err := mcptest.Person{Name: "ann"}.Visit(t.Context(), started.Get("page").String())
		if err != nil {
			t.Fatalf("%s: %v", started.Raw, err)
		}
		if got := s.do("ann", "POST", authorized, object{"proof": started.Get("proof").String(), "query": back.Encode()}); got.status != http.StatusOK {
			t.Fatalf("%d %s", got.status, got.Raw)
		}
	}
	consents()
	run := s.startOf("ann", "sales", "contacts")
	if waits := s.awaitStatus("ann", run, "suspended"); waits.Get("waits.0.call_id").String() != "call" || waits.Get("reason").String() != "authorization" {
		t.Errorf("%s", waits.Raw)
	}
	consents()
	if ended := s.awaitStatus("ann", run, "completed"); ended.Get("text").String() != "I read: Ann and Bob" {
		t.Errorf("%s", ended.Raw)
	}
}
