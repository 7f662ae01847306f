package console_test

import (
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/secret"
)

// closedPolicy is that of the unlisted tenants in the guide "Serve two tenants".
const closedPolicy = "{specs: [], allow: {}, models: []}"

func (s *fixture) putPolicy(tenant, policy string) {
	s.t.Helper()
	_, err := s.runtime.Admin().PutTenant(s.t.Context(), tenant, []byte(policy), "")
	testfail.On(s.t, err)
}

func (s *fixture) storedPolicy(tenant string) string {
	s.t.Helper()
	stored, err := s.runtime.Admin().Tenant(s.t.Context(), tenant)
	testfail.On(s.t, err)
	return string(stored.Policy)
}

func closeIdleSoon(options *psych.Options) { options.MCP.IdleClose = time.Second }

// awaitNoConnection waits until the pool has closed all connections for being idle.
func (s *fixture) awaitNoConnection() {
	s.t.Helper()
	for range time.Tick(100 * time.Millisecond) {
		held, err := bridge.Engine(s.runtime).Held(s.t.Context())
		testfail.On(s.t, err)
		if len(held) == 0 {
			return
		}
	}
}

func TestServers_StayFailedWhileIdleUntilATestSucceeds(t *testing.T) {
	s := newFixture(t, closeIdleSoon)
	failForBob := func() {
		s.shop.Stop()
		if _, err := s.runtime.Probe(t.Context(), psych.Scope{Tenant: "globex", Principal: "bob"}, psych.ProbeTarget{Name: "shop", URL: s.shop.URL()}); err == nil {
			t.Fatal("the stopped server responded")
		}
		s.awaitNoConnection()
		s.shop.Start()
	}
	failForBob()
	page := s.signIn("root", drive.Look{})
	scenario(t, page, "evidence.js", "seeIdleFailure", nil, nil)
	checkAccessible(t, page)
	scenario(t, page, "evidence.js", "testShop", nil, nil)
	s.awaitNoConnection()
	scenario(t, page, "evidence.js", "seeNoFailure", nil, nil)

	failForBob()
	scenario(t, page, "evidence.js", "forgetFailure", nil, nil)
	scenario(t, page, "evidence.js", "seeNoFailure", nil, nil)
}

func TestActions_ShowALostSaveAndClearTheLastResult(t *testing.T) {
	s := newFixture(t)
	scenario(t, s.signIn("ada", drive.Look{}), "evidence.js", "loseSave", nil, nil)
}

func TestServers_DropATestsResultWhenTheServerChanges(t *testing.T) {
	s := newFixture(t)
	publish := func(url, etag string) {
		_, err := s.runtime.Admin().PutSpec(t.Context(), "acme", parseSpec(t, "{name: desk, model: m, mcp_servers: [{name: desk, url: '"+url+"'}]}"), etag)
		testfail.On(t, err)
	}
	publish(s.shop.URL(), "")
	page := s.signIn("ada", drive.Look{})
	scenario(t, page, "evidence.js", "testDesk", nil, nil)
	moved := mcptest.NewServer(t).URL()
	publish(moved, admin.AnyETag)
	scenario(t, page, "evidence.js", "seeMovedDesk", object{"url": moved}, nil)
}

func TestOperator_TestsAndTriesADraftInAChosenTenant(t *testing.T) {
	s := newFixture(t)
	billing := mcptest.NewServer(t, mcptest.Authenticate(func(token string) ([]mcptest.Tool, bool) {
		return []mcptest.Tool{{Name: "balance", Annotations: `{"readOnlyHint":true}`}}, token == "key-of-globex"
	}))
	root := s.runtime.Admin()
	_, err := root.PutSpec(t.Context(), admin.Platform, parseSpec(t,
		"name: biller\nmodel: gpt-5\nmcp_servers: [{name: billing, credential: billing-key, url: "+billing.URL()+"}]"), "")
	testfail.On(t, err)
	s.putPolicy("globex", "specs: [biller]")
	s.putPolicy(admin.Platform, closedPolicy)
	_, err = root.PutSecret(t.Context(), psych.Scope{Tenant: "globex"}, "billing-key", secret.NewText("key-of-globex"), "")
	testfail.On(t, err)
	page := s.signIn("oda", drive.Look{})
	for _, step := range []string{"testInTenant", "tryInTenant"} {
		scenario(t, page, "evidence.js", step, object{"screenshots": *screenshots}, nil)
		checkAccessible(t, page)
	}
}

func TestTenants_DialogNamesTheUsableAgents(t *testing.T) {
	s := newFixture(t)
	for _, name := range []string{"biller", "helper"} {
		_, err := s.runtime.Admin().PutSpec(t.Context(), admin.Platform, parseSpec(t,
			"{name: "+name+", model: m, mcp_servers: [{name: shop, url: '"+s.shop.URL()+"'}]}"), "")
		testfail.On(t, err)
	}
	s.putPolicy(admin.Platform, closedPolicy)
	scenario(t, s.signIn("oda", drive.Look{}), "evidence.js", "createClosedTenant", object{"screenshots": *screenshots}, nil)
}

func TestTenants_WarnAnAdminWhoNarrowsAndKeepTheValues(t *testing.T) {
	s := newFixture(t)
	s.putPolicy("acme", `{"specs": ["support", "sales"], "budget": {"daily": {"max_tokens": 9007199254740993}}, "values": {"account": 9007199254740991, "code": "1_000", "rate": 0.00000025,
		"codes": ["007", "0o17", "1e3", "no", "2026-01-31"], "limits": [-3, 1.5], "note": " two\nlines ", "on": true}}`)
	before := s.storedPolicy("acme")
	page := s.signIn("ada", drive.Look{})
	scenario(t, page, "evidence.js", "saveUntouchedPolicy", nil, nil)
	if after := s.storedPolicy("acme"); after != before || !strings.Contains(after, "9007199254740991") {
		t.Errorf("saving the untouched policy %s has stored %s", before, after)
	}
	scenario(t, page, "evidence.js", "narrowPolicy", nil, nil)
	if after := s.storedPolicy("acme"); after != before {
		t.Errorf("before the confirmation, the policy is %s", after)
	}
	scenario(t, page, "evidence.js", "confirmNarrowing", nil, nil)
	if after, want := s.storedPolicy("acme"), strings.Replace(before, `,"sales"`, "", 1); after != want {
		t.Errorf("the narrowed policy is %s, want %s", after, want)
	}
}

func TestUsage_LinksToTheRunsThatItCounts(t *testing.T) {
	testenv.Essential(t)
	s := newFixture(t)
	tia := s.storedToken("acme", "tia", access.Admin)
	_, err := s.runtime.Wait(t.Context(), s.start("ann", "support", "from ann"))
	testfail.On(t, err)
	run, err := s.runtime.Start(t.Context(), psych.Scope{Tenant: "acme", Principal: "tia"}, s.specs["support"], "from tia")
	testfail.On(t, err)
	_, err = run.Wait(t.Context())
	testfail.On(t, err)
	scenario(t, s.signIn("ada", drive.Look{}), "evidence.js", "followUsageLink", nil, nil)
	scenario(t, s.signIn(tia, drive.Look{}), "evidence.js", "viewUsageAsAdmin", nil, nil)
}

func TestCredentials_AreNamedAndCheckedForSlips(t *testing.T) {
	s := newFixture(t)
	page := s.signIn("ada", drive.Look{})
	for _, step := range []string{"pasteTrailingSpace", "deleteOneOfTwoSecrets", "createTokenForUndefined"} {
		scenario(t, page, "evidence.js", step, nil, nil)
	}
}
