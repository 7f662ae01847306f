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
	const older = "a_v" + release.Previous + "_s"
	for _, owner := range []string{older, "b" + release.Tag} {
		if _, err := s.store.Renew(t.Context(), owner, time.Hour); err != nil {
			t.Fatal(err)
		}
	}
	tenants := 0
	// expect stores a policy for a new tenant. unreadable is what the conflict must name, or "" if there must be none.
	expect := func(policy object, unreadable string) {
		t.Helper()
		tenants++
		path := fmt.Sprint("/v1/tenants/t", tenants)
		for _, got := range []apiResponse{s.do("root", "POST", path+"/check", policy), s.do("root", "PUT", path, policy)} {
			isConflict := got.status == http.StatusConflict && strings.Contains(got.Get("error.message").Str, ": "+unreadable+";")
			if (unreadable == "" && got.status >= http.StatusBadRequest) || (unreadable != "" && !isConflict) {
				t.Errorf("%v: got %d %s, want a conflict about %q", policy, got.status, got.Raw, unreadable)
			}
		}
		if isStored := s.do("root", "GET", path, nil).status == http.StatusOK; isStored != (unreadable == "") {
			t.Errorf("%v: stored = %t", policy, isStored)
		}
	}
	tests := []struct {
		policy     object
		unreadable string
	}{
		{object{"approvals": object{"series": object{"tools": []string{"crm__read"}}}}, ""},
		{object{"allow": object{"*": []string{"*"}}}, ""},
		{rule("when", "size(unknown_args) > 0 && size(unknown_args) < 9"), ""},
		{object{"approvals": object{"by_other": false}}, ""},
		{object{"allow": object{"crm": []string{"*"}}}, ""},
		{total("args.amounts.sum()"), ""},
		{object{"describe": object{"bind": "unknown_args"}}, ""},
		{object{"values": object{"account": "C-1"}}, ""},
		{rule("when", "spec == 'support'"), ""},
	}
	for _, test := range tests {
		expect(test.policy, test.unreadable)
	}
	if err := s.store.Leave(t.Context(), older); err != nil {
		t.Fatal(err)
	}
	for _, test := range tests {
		expect(test.policy, "")
	}
}
