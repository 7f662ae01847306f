package console_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/console"
	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/oidcprovider"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
)

// It has the rules and the groups of the guide. Ann requests a large payment, which finance and then the CFO approve.
func TestGroups_GuideWorksWithSSO(t *testing.T) {
	browser := useBrowser(t)
	provider := oidcprovider.Start(t, time.Hour)
	address := testenv.LoopbackAddress(t)
	url := "http://" + address + console.Path
	pay := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{
		Name:        "send",
		InputSchema: `{"type":"object","properties":{"to":{"type":"string"},"amount":{"type":"number"}}}`,
		Call:        func(context.Context, mcptest.Call) mcptest.Result { return mcptest.Text("paid") },
	}))
	guide := harness.Fenced(harness.ReadFile(t, "docs/guides/approvers.md"), "yaml")
	groups := regexp.MustCompile(`approver_groups: .*`).FindString(guide[1])
	oidc := fmt.Sprintf("{issuer: %q, fixed_tenant: acme, require: {}, audiences: [%[2]q], client_id: %[2]q, %s, console: {id_token: true}}",
		provider.Origin(), provider.RegisterPage(url), groups)
	directory := t.TempDir()
	for name, text := range map[string]string{
		"runtime.yaml": fmt.Sprintf("store: sqlite:runs.db\nspecs: hr.yaml\negress: {allow_http: true, allow_cidrs: [127.0.0.1/32]}\n"+
			"model: {base_url: %q}\nhttp: {listen: %q, public_url: %q, oidc: %s}\n%s", harness.ServeModel(t, &fixture{}), address, "http://"+address, oidc, guide[0]),
		"hr.yaml": fmt.Sprintf("name: hr\nmodel: gpt-5\nmcp_servers: [{name: pay, url: %q}]\n", pay.URL()),
	} {
		testfail.On(t, os.WriteFile(filepath.Join(directory, name), []byte(text), 0o600))
	}
	harness.Serve(t, filepath.Join(directory, "runtime.yaml"), address)

	given := object{"url": url, "screenshots": *screenshots}
	user := browser.Open(t, drive.Look{})
	scenario(t, user, "groups.js", "requestPayment", given, nil)
	for _, step := range []string{"findNothingAsIT", "approveAsFinance", "approveAsCFO"} {
		page := browser.Open(t, drive.Look{})
		scenario(t, page, "groups.js", step, given, nil)
		checkAccessible(t, page)
	}
	scenario(t, user, "groups.js", "seePayment", given, nil)
}

func newFixtureWithFinance(t *testing.T) *fixture {
	return newFixture(t, func(options *psych.Options) {
		options.Approvals.Custom = []approval.Rule{{Name: "drops", Tools: []string{"shop__drop"}, Then: journal.VerdictAsk, Approvers: []string{"finance"}}}
	})
}

func TestGroups_MemberDecidesWithoutReadingTheRun(t *testing.T) {
	testenv.Essential(t)
	s := newFixtureWithFinance(t)
	given := object{
		"several":     s.start("eve", "support", `shop__drop {"n":1} && shop__drop {"n":2} && shop__drop {"n":3}`),
		"screenshots": *screenshots,
	}
	page := s.signIn("fay", drive.Look{})
	scenario(t, page, "groups.js", "decideTogether", given, nil)
	harness.WaitFor(t, func() bool { return slices.Equal(s.called("drop"), []string{`{"n":1}`, `{"n":2}`}) })

	given["delegated"] = s.start("ann", "team", `shop_agent {"task":"stock_agent {\"task\":\"shop__drop {}\"}"}`)
	scenario(t, page, "groups.js", "openSubAgentsCall", given, nil)
	checkAccessible(t, page)
	scenario(t, page, "groups.js", "loseTheResponse", given, nil)
}

func TestGroups_AreGrantedOnTheTokensPage(t *testing.T) {
	s := newFixtureWithFinance(t)
	scenario(t, s.signIn("fay", drive.Look{}), "groups.js", "grantOwnGroup", nil, nil)
	scenario(t, s.signIn("oda", drive.Look{}), "groups.js", "grantAnyGroup", object{"screenshots": *screenshots}, nil)
}
