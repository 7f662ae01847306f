package httpapi_test

import (
	"net/http"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/httpapi"
)

func withSelfApprovers(o *httpapi.Options) {
	o.Access = access.Chain{o.Access, access.Known{
		"own-ann":  ofAcme("ann", access.SelfApprover),
		"own-bob":  ofAcme("bob", access.SelfApprover),
		"own-eve":  {Scope: callers["eve"].Scope, Roles: []access.Role{access.SelfApprover}},
		"operator": ofAcme("ops", access.SelfApprover, access.Operator),
		"frontend": ofAcme("frontend", access.SelfApprover, access.Delegate),
		"admin":    ofAcme("admin", access.Admin),
		"manager":  ofAcme("manager", access.Admin, access.Approver),
		"owner":    ofAcme("owner", access.Admin, access.SelfApprover),
	}}
}

func TestSelfApprover_ApprovesOnlyItsOwnCalls(t *testing.T) {
	t.Parallel()
	s := newFixture(t, withSelfApprovers)
	for _, byOther := range []bool{false, true} {
		if err := s.runtime.SetTenants(map[string]psych.Tenant{"acme": {ApprovalsByOther: byOther}}); err != nil {
			t.Fatal(err)
		}
		for _, c := range []struct {
			token, actsFor string
			body           object
			// status is that without by_other, and strict that with it.
			status, strict int
		}{
			{"own-ann", "", object{}, 200, 403},
			{"own-ann", "", object{"arguments": object{"all": false}}, 200, 403},
			{"own-ann", "", object{"decided_by": "dee"}, 403, 403},
			{"own-bob", "", object{}, 404, 404},
			{"own-eve", "", object{}, 404, 404},
			{"operator", "", object{}, 403, 403},
			{"frontend", "ann", object{}, 200, 403},
			{"frontend", "ann", object{"decided_by": "dee"}, 403, 403},
			{"frontend", "bob", object{}, 404, 404},
			{"frontend", "", object{}, 404, 404},
		} {
			want := c.status
			if byOther {
				want = c.strict
			}
			path := s.hold("own-ann")
			got := s.do(c.token, "POST", path+"/approve", c.body, actingFor(strings.Fields(c.actsFor)...))
			isRecorded := s.decisionOf(path) != ""
			if got.status != want || isRecorded != (want == http.StatusOK) {
				t.Errorf("by_other %t, %+v: got %d %s; recorded: %t", byOther, c, got.status, got.Raw, isRecorded)
			}
		}
	}
}

func TestSelfApprover_ReadsNoMoreThanAUserWithoutRoles(t *testing.T) {
	t.Parallel()
	s := newFixture(t, withSelfApprovers)
	run := s.hold("own-ann")
	for _, path := range []string{run, run + "/records", "/v1/runs", "/v1/runs?principal=ann", "/v1/conversations", "/v1/usage"} {
		got := s.do("own-bob", "GET", path, nil)
		want := s.do("bob", "GET", path, nil)
		if got.status != want.status || got.Raw != want.Raw {
			t.Errorf("%s: got %d %s, want %d %s", path, got.status, got.Raw, want.status, want.Raw)
		}
	}
}

func TestSelfApprover_IsGrantedOnlyByAnAdminWhoMayApprove(t *testing.T) {
	t.Parallel()
	s := newFixture(t, withSelfApprovers)
	for _, c := range []struct {
		token, role string
		want        int
	}{
		{"admin", "self_approver", http.StatusForbidden},
		{"owner", "approver", http.StatusForbidden},
		{"owner", "self_approver", http.StatusCreated},
		{"manager", "self_approver", http.StatusCreated},
	} {
		body := object{"name": c.token, "principal": "ann", "roles": []string{c.role}}
		if got := s.do(c.token, "POST", "/v1/tenants/acme/tokens", body); got.status != c.want {
			t.Errorf("%+v: got %d %s", c, got.status, got.Raw)
		}
	}
}
