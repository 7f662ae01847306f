package console_test

import (
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/secret"
)

func TestServers_NameTheTenantsOfAnOutageAndFollowTheLatestTest(t *testing.T) {
	testenv.Essential(t)
	s := newFixture(t)
	page := s.signIn("root", drive.Look{})
	scenario(t, page, "operating.js", "testShop", object{"badge": "connected"}, nil)
	s.shop.Stop()
	scenario(t, page, "operating.js", "testShop", object{"badge": "failing"}, nil)
	for _, scope := range []psych.Scope{ann.Scope, {Tenant: "globex", Principal: "bob"}} {
		if _, err := s.runtime.Probe(t.Context(), scope, psych.ProbeTarget{Name: "shop", URL: s.shop.URL()}); err == nil {
			t.Fatal("the stopped server responded")
		}
	}
	scenario(t, page, "operating.js", "seeOutage", nil, nil)
	checkAccessible(t, page)
	s.shop.Start()
	scenario(t, page, "operating.js", "testShop", object{"badge": "connected"}, nil)
	scenario(t, page, "operating.js", "seeRecovery", nil, nil)
	scenario(t, page, "operating.js", "seeOnlyOwnTenant", object{"approver": s.storedToken("globex", "gia", access.Approver)}, nil)
}

func TestSecrets_ACorrectionEndsTheFailureAndAnOperatorIsWarned(t *testing.T) {
	s := newFixture(t)
	billing := mcptest.NewServer(t, mcptest.Authenticate(func(token string) ([]mcptest.Tool, bool) { return nil, token == "right" }))
	asAdmin := s.runtime.Admin().As(ada)
	_, err := asAdmin.PutSecret(t.Context(), psych.Scope{Tenant: "acme"}, "billing-key", secret.NewText("wrong"), "")
	testfail.On(t, err)
	_, err = asAdmin.PutSpec(t.Context(), "acme", parseSpec(t,
		"name: biller\nmodel: gpt-5\nmcp_servers: [{name: billing, credential: billing-key, url: "+billing.URL()+"}]"), "")
	testfail.On(t, err)
	if _, err := s.runtime.Probe(t.Context(), ann.Scope, psych.ProbeTarget{Name: "billing", URL: billing.URL(), Credential: "billing-key"}); err == nil {
		t.Fatal("the server accepted the wrong secret")
	}
	scenario(t, s.signIn("ada", drive.Look{}), "operating.js", "correctSecret", nil, nil)
	page := s.signIn("oda", drive.Look{})
	scenario(t, page, "operating.js", "takeOverSecret", nil, nil)
	checkAccessible(t, page)
}
