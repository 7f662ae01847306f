package httpapi_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/messages"
)

var (
	finance = access.Role("approver:finance")
	cfo     = access.Role("approver:cfo")
)

func withMembers(o *httpapi.Options) {
	o.Rate = 1 << 20
	o.Burst = 1 << 20
	o.Access = access.Chain{o.Access, access.Known{
		"fay":         ofAcme("fay", finance),
		"plain-fay":   ofAcme("fay"),
		"cy":          ofAcme("cy", cfo),
		"named-ann":   {Scope: callers["ann"].Scope, DisplayName: "Ann Lee"},
		"almighty":    ofAcme("ann", finance, access.Approver, access.SelfApprover, access.Operator, access.Admin),
		"reading-fay": ofAcme("fay", finance, access.Approver),
		"backend":     ofAcme("backend", access.Delegate, finance),
		"portal":      ofAcme("portal", access.Delegate, access.Approver),
		"frontend":    ofAcme("frontend", access.Delegate, access.SelfApprover, finance),
		"admin":       ofAcme("admin", access.Admin, access.Approver),
		"manager":     ofAcme("manager", access.Admin, finance),
		"foreign":     {Scope: messages.Scope{Tenant: "globex", Principal: "fay"}, Roles: []access.Role{finance}},
		"auditor":     {Scope: callers["root"].Scope, Roles: []access.Role{access.Operator, finance}},
		"boss":        {Scope: callers["root"].Scope, Roles: []access.Role{access.Operator, access.Admin}},
	}}
}

// dropsNeed makes each call of shop__drop wait for the groups, one after the other.
func (s *fixture) dropsNeed(groups ...string) {
	s.t.Helper()
	var rules []approval.Rule
	for _, group := range groups {
		rules = append(rules, approval.Rule{Name: group, Tools: []string{"shop__drop"}, Then: journal.VerdictAsk, Approvers: []string{group}})
	}
	testfail.On(s.t, s.runtime.SetTenants(map[string]psych.Tenant{"acme": {Rules: rules}}))
}

// decisionOn returns the body of a decision on the first wait of a Run, with further fields.
func (s *fixture) decisionOn(path string, fields object) object {
	s.t.Helper()
	run := s.do("root", "GET", path, nil)
	body := object{"call_id": run.Get("waits.0.call_id").Str, "seen": run.Get("seq").Int()}
	for name, value := range fields {
		body[name] = value
	}
	return body
}

// awaitGroup waits until a Run waits for a group.
func (s *fixture) awaitGroup(path, group string) {
	s.t.Helper()
	harness.WaitUntil(s.t, "the Run waits for "+group, func() bool {
		run := s.do("root", "GET", path, nil)
		return run.Get("status").Str == "suspended" && run.Get("waits.0.approvers.0").Str == group
	})
}

func TestGroups_WhoMayDecide(t *testing.T) {
	testenv.Gate(t, "starts two Runs for each kind of caller")
	nettest.Virtual(t, func(t testing.TB) {
		s := newFixture(t, withMembers)
		byDee := object{"decided_by": "dee"}
		for _, c := range []struct {
			token, actsFor, action string
			fields                 object
			// forGroup is the status on a wait for finance, and forOthers that on a wait without groups.
			forGroup, forOthers int
		}{
			{"fay", "", "approve", nil, 200, 404},
			{"fay", "", "deny", nil, 200, 404},
			{"fay", "", "approve", object{"seen": 0}, 400, 404},
			{"fay", "", "approve", object{"call_id": ""}, 400, 404},
			{"fay", "", "approve", object{"call_id": "other"}, 404, 404},
			{"fay", "", "approve", object{"seen": 1}, 409, 404},
			{"fay", "", "approve", object{"arguments": object{"all": true}}, 403, 404},
			{"fay", "", "approve", object{"series": object{}}, 403, 404},
			{"fay", "", "approve", byDee, 403, 404},
			{"cy", "", "approve", nil, 404, 404},
			{"cy", "", "deny", nil, 404, 404},
			{"foreign", "", "approve", nil, 404, 404},
			{"cho", "", "approve", nil, 403, 200},
			{"cho", "", "deny", nil, 200, 200},
			{"root", "", "approve", nil, 403, 403},
			{"root", "", "deny", nil, 200, 200},
			{"auditor", "", "approve", nil, 200, 403},
			{"reading-fay", "", "approve", nil, 200, 200},
			{"reading-fay", "", "approve", object{"arguments": object{"all": true}}, 400, 200},
			{"ann", "", "approve", nil, 403, 403},
			{"ann", "", "deny", nil, 200, 200},
			{"almighty", "", "approve", nil, 403, 200},
			{"backend", "", "approve", byDee, 200, 404},
			{"backend", "", "approve", nil, 403, 404},
			{"backend", "", "approve", object{"decided_by": "ann"}, 403, 404},
			{"backend", "", "approve", object{"decided_by": "acme/ann"}, 403, 404},
			{"backend", "ann", "approve", byDee, 403, 403},
			{"backend", "fay", "approve", nil, 404, 404},
			{"portal", "", "approve", byDee, 403, 200},
		} {
			for _, groups := range [][]string{{"finance"}, nil} {
				s.dropsNeed(groups...)
				want := c.forGroup
				if groups == nil {
					want = c.forOthers
				}
				path := s.hold("ann")
				body := s.decisionOn(path, c.fields)
				for range 2 { // the repeat of a decision has the same status
					got := s.do(c.token, "POST", path+"/"+c.action, body, actingFor(strings.Fields(c.actsFor)...))
					isRecorded := s.decisionOf(path) != ""
					if got.status != want || isRecorded != (want == http.StatusOK) {
						t.Errorf("groups %v, %+v: got %d %s; recorded: %t", groups, c, got.status, got.Raw, isRecorded)
					}
				}
			}
		}
	})
}

func TestGroups_RoleDoesNotGetABackendPastByOther(t *testing.T) {
	t.Parallel()
	s := newFixture(t, withMembers)
	testfail.On(t, s.runtime.SetTenants(map[string]psych.Tenant{"acme": {ApprovalsByOther: true}}))
	path := s.hold("frontend")
	if got := s.do("frontend", "POST", path+"/approve", object{"decided_by": "dee"}); got.status != http.StatusForbidden {
		t.Errorf("got %d %s", got.status, got.Raw)
	}
}

// The call keeps its ID when it moves on, so a member of the first group knows all that a decision on the second step needs.
func TestGroups_MemberCannotDecideTheNextStep(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		s := newFixture(t, withMembers)
		s.dropsNeed("finance", "cfo")
		path := s.hold("ann")
		first := s.decisionOn(path, nil)
		s.do("fay", "POST", path+"/approve", first)
		s.awaitGroup(path, "cfo")

		if got := s.do("fay", "POST", path+"/approve", first); got.status != http.StatusOK || got.Get("waits").Raw != "[]" {
			t.Errorf("the repeat got %d %s", got.status, got.Raw)
		}
		for _, action := range []string{"approve", "deny"} {
			if got := s.do("fay", "POST", path+"/"+action, s.decisionOn(path, nil)); got.status != http.StatusConflict || strings.Contains(got.Raw, "cfo") {
				t.Errorf("%s got %d %s", action, got.status, got.Raw)
			}
		}
		if got := s.do("cy", "GET", path, nil).Get("waits.0.approved_for").Raw; got != `[["finance"]]` {
			t.Errorf("the second step has the approvals %s", got)
		}
	})
}

func TestGroups_ListHasTheOldestRunsThatStillWaitForTheCaller(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		s := newFixture(t, withMembers)
		s.dropsNeed("finance", "cfo")
		var ids []string
		for i, user := range []string{"ann", "ann", "ann", "bob", "fay", "ann"} {
			path := s.hold(user)
			ids = append(ids, strings.TrimPrefix(path, "/v1/runs/"))
			if i < 3 {
				s.do("fay", "POST", path+"/approve", s.decisionOn(path, nil))
				s.awaitGroup(path, "cfo")
			}
			time.Sleep(time.Second) // so that the Runs start at different times
		}
		since := s.do("root", "GET", "/v1/runs/"+ids[4], nil).Get("started_at").Str
		for _, c := range []struct {
			token, query string
			want         []string
		}{
			{"fay", "", ids[3:]},
			{"fay", "&limit=1", ids[3:4]},
			{"fay", "&limit=2&tenant=acme&spec=support&logins=own", ids[3:5]},
			{"fay", "&since=" + since, ids[4:]},
			{"fay", "&spec=sales", nil},
			{"fay", "&principal=fay", ids[4:5]},
			{"fay", "&q=drop", ids[4:5]},
			{"cy", "", ids[:3]},
			{"reading-fay", "", ids},
			{"foreign", "", nil},
		} {
			got := s.do(c.token, "GET", "/v1/runs?waiting=true"+c.query, nil).Get("runs.#.run_id").Array()
			if fmt.Sprint(got) != fmt.Sprint(c.want) {
				t.Errorf("%s with %q: got %v, want %v", c.token, c.query, got, c.want)
			}
		}
	})
}

func TestGroups_AreGrantedByTheirMembersAndByOperators(t *testing.T) {
	t.Parallel()
	s := newFixture(t, withMembers)
	for i, c := range []struct {
		token string
		role  access.Role
		want  int
	}{
		{"admin", finance, http.StatusForbidden},
		{"manager", cfo, http.StatusForbidden},
		{"manager", access.Approver, http.StatusForbidden},
		{"fay", finance, http.StatusForbidden},
		{"manager", finance, http.StatusCreated},
		{"boss", cfo, http.StatusCreated},
		{"boss", "approver:Finance", http.StatusBadRequest},
		{"boss", "approver:", http.StatusBadRequest},
	} {
		body := object{"name": fmt.Sprint("token", i), "principal": "dee", "roles": []access.Role{c.role}}
		if got := s.do(c.token, "POST", "/v1/tenants/acme/tokens", body); got.status != c.want {
			t.Errorf("%+v: got %d %s", c, got.status, got.Raw)
		}
	}
}

// The policy and the tokens are stored through the first node, which executes the Run. The members use the second.
func TestGroups_DecideASubAgentsCallsOnAnotherNode(t *testing.T) {
	t.Parallel()
	url := postgrestest.Start(t).Database()
	n := newTwoNodesOn(t, func() (closableStore, error) { return postgres.Open(t.Context(), url) })
	tokens := map[string]string{}
	for _, group := range []string{"finance", "cfo"} {
		tokens[group] = n.must("POST /v1/tenants/acme/tokens", fmt.Sprintf(`{"principal":%q,"roles":["approver:%[1]s"]}`, group)).Get("token").Str
	}
	n.must("PUT /v1/tenants/acme", `{"rules":[{"name":"all","tools":["shop__refund"],"then":"ask","approvers":["finance"]},`+
		`{"name":"also","tools":["shop__refund"],"then":"ask","approvers":["cfo"]}]}`)
	id := n.must("POST /v1/runs", `{"spec":"support","input":"delegate"}`).Get("run_id").Str

	for step, group := range []string{"finance", "cfo", "finance", "cfo"} {
		harness.WaitUntil(t, "the Run is listed for "+group, func() bool {
			return n.send(1, tokens[group], "GET /v1/runs?waiting=true", "").Get("runs.0.run_id").Str == id
		})
		if got := int(n.refunds.Load()); got != step/2 {
			t.Fatalf("%d refunds were made before step %d", got, step)
		}
		run := n.send(1, tokens[group], "GET /v1/runs/"+id, "")
		wait := run.Get("waits.0")
		body := fmt.Sprintf(`{"call_id":%q,"seen":%d}`, wait.Get("call_id").Str, run.Get("seq").Int())
		child := "/v1/runs/" + wait.Get("origin.run_id").Str
		for _, route := range []string{"GET " + child, "POST " + child + "/approve"} {
			if got := n.send(1, tokens[group], route, ""); got.status != http.StatusNotFound {
				t.Errorf("%s: got %d %s", route, got.status, got.Raw)
			}
		}
		if got := n.send(1, tokens[group], "POST /v1/runs/"+id+"/approve", body); got.status != http.StatusOK {
			t.Fatalf("step %d: got %d %s", step, got.status, got.Raw)
		}
	}
	harness.WaitUntil(t, "both refunds are made", func() bool { return n.refunds.Load() == 2 })
}
