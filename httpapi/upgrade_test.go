package httpapi_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/access"
	_ "github.com/psych-systems/psych-go/approval/cel"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/base/release"
)

func TestPutTenant_RejectsWhatAnOlderProcessCannotRead(t *testing.T) {
	s := newFixture(t, func(o *httpapi.Options) {
		o.Access = access.Known{"root": {Scope: callers["root"].Scope, Roles: []access.Role{access.Operator, access.Admin}}}
	})
	rule := func(field string, value any) object {
		return object{"rules": []object{{"name": "r", "then": "deny", field: value}}}
	}
	total := func(of string) object {
		return rule("total", object{"of": of, "max": 5, "per": "tenant", "period": "day"})
	}
	const allowsAll = `allow: {"*": ["*"]}`
	tenants := 0
	// The commits of releases 0.6.0 to 0.8.0 name the release before them.
	for column, owner := range []string{"a_v0.5.0+dev_s", "a_v0.6.0+dev_s", "a_v0.7.0+dev_s"} {
		if _, err := s.store.Renew(t.Context(), owner, time.Hour); err != nil {
			t.Fatal(err)
		}
		for _, test := range []struct {
			policy     object
			unreadable [3]string
		}{
			{object{"approvals": object{"by_other": false}}, [3]string{"approvals, approvals.by_other", "approvals, approvals.by_other"}},
			{rule("when", "args.amounts.sum() > 5"), [3]string{"sum()", "sum()"}},
			{total("args.amounts.sum()"), [3]string{"rules.*.total, sum()", "sum()"}},
			{object{"allow": object{"*": []string{"*"}}}, [3]string{allowsAll, allowsAll, allowsAll}},
			{object{"allow": object{"crm": []string{"*"}}}, [3]string{}},
			{total("args.amount"), [3]string{"rules.*.total"}},
			{rule("when", "size(unknown) > 0"), [3]string{"unknown"}},
			{object{"budget": object{"per_user": object{"daily": object{"max_tokens": 5}}}}, [3]string{"budget.per_user"}},
			{object{"identity_urls": []string{"https://a.example.com/mcp"}, "describe": object{"approvals": "sum()"}}, [3]string{}},
		} {
			tenants++
			path := fmt.Sprint("/v1/tenants/t", tenants)
			want := test.unreadable[column]
			for _, got := range []apiResponse{s.do("root", "POST", path+"/check", test.policy), s.do("root", "PUT", path, test.policy)} {
				isConflict := got.status == http.StatusConflict && strings.Contains(got.Get("error.message").Str, ": "+want+";")
				if (want == "" && got.status >= http.StatusBadRequest) || (want != "" && !isConflict) {
					t.Errorf("%s, %v: got %d %s, want a conflict about %q", owner, test.policy, got.status, got.Raw, want)
				}
			}
			if isStored := s.do("root", "GET", path, nil).status == http.StatusOK; isStored != (want == "") {
				t.Errorf("%s, %v: stored = %t", owner, test.policy, isStored)
			}
		}
		if err := s.store.Leave(t.Context(), owner); err != nil {
			t.Fatal(err)
		}
	}
}

func TestPutSpec_RejectsSendMetadataWhileAnOlderProcessLives(t *testing.T) {
	s := newFixture(t, func(o *httpapi.Options) {
		o.Access = access.Known{"root": {Scope: callers["root"].Scope, Roles: []access.Role{access.Operator, access.Admin}}}
	})
	withKeys := func(keys ...string) object {
		server := object{"name": "app", "url": "https://app.example.com/mcp", "send_metadata": append([]string{}, keys...)}
		return object{"name": "s", "model": "m", "mcp_servers": []object{server}}
	}
	direct := withKeys("workspace")
	inSubAgent := object{"name": "s", "model": "m", "agents": []object{{"name": "helper", "description": "Helps.", "spec": direct}}}
	publish := func(definition object) apiResponse { return s.do("root", "PUT", "/v1/specs/s", definition) }

	const older = "a_v0.7.0+dev_s" // the commit of release 0.8.0 names the release before it
	for _, owner := range []string{older, "b_v0.8.0+dev_s", "c" + release.Tag} {
		if _, err := s.store.Renew(t.Context(), owner, time.Hour); err != nil {
			t.Fatal(err)
		}
	}
	for _, definition := range []object{direct, inSubAgent} {
		if got := publish(definition); got.status != http.StatusConflict || !strings.Contains(got.Raw, "mcp_servers.*.send_metadata") {
			t.Errorf("%v: got %d %s", definition, got.status, got.Raw)
		}
	}
	plain := withKeys()
	plain["name"] = "plain"
	if got := s.do("root", "PUT", "/v1/specs/plain", plain); got.status != http.StatusCreated {
		t.Errorf("an empty list got %d %s", got.status, got.Raw)
	}

	if err := s.store.Leave(t.Context(), older); err != nil {
		t.Fatal(err)
	}
	if got := publish(direct); got.status != http.StatusCreated {
		t.Errorf("after the upgrade: got %d %s", got.status, got.Raw)
	}
}

func TestPutSpec_RejectsASessionForEachConversationWhileAnOlderProcessLives(t *testing.T) {
	s := newFixture(t, func(o *httpapi.Options) {
		o.Access = access.Known{"root": {Scope: callers["root"].Scope, Roles: []access.Role{access.Operator, access.Admin}}}
	})
	publish := func(session string) apiResponse {
		server := object{"name": "app", "url": "https://app.example.com/mcp", "session": session}
		return s.do("root", "PUT", "/v1/specs/"+session, object{"name": session, "model": "m", "mcp_servers": []object{server}})
	}

	const older = "a_v0.11.0_s"
	for _, owner := range []string{older, "b" + release.Tag} {
		if _, err := s.store.Renew(t.Context(), owner, time.Hour); err != nil {
			t.Fatal(err)
		}
	}
	if got := publish("conversation"); got.status != http.StatusConflict || !strings.Contains(got.Raw, "session=conversation") {
		t.Errorf("during the upgrade: got %d %s", got.status, got.Raw)
	}
	if got := publish("run"); got.status != http.StatusCreated {
		t.Errorf("a value that the older process knows got %d %s", got.status, got.Raw)
	}

	if err := s.store.Leave(t.Context(), older); err != nil {
		t.Fatal(err)
	}
	if got := publish("conversation"); got.status != http.StatusCreated {
		t.Errorf("after the upgrade: got %d %s", got.status, got.Raw)
	}
}
