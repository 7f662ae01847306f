package console_test

import (
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
)

// limitRefunds gives each of acme's users a total of 250 for the argument amount of a tool.
func (s *fixture) limitRefunds(tool string) {
	s.t.Helper()
	testenv.AvoidMidnight()
	total := &approval.Total{Of: "args.amount", Max: new(250.0), Per: "user", Period: "month"}
	rule := approval.Rule{Name: "refunds", Tools: []string{tool}, Total: total, Then: journal.VerdictAsk, Reason: "Ask finance."}
	if err := s.runtime.SetTenants(map[string]psych.Tenant{"acme": {Rules: []approval.Rule{rule}}}); err != nil {
		s.t.Fatal(err)
	}
}

func TestTotals_AreShownToTheirUserAndCorrectedByAnOperator(t *testing.T) {
	testenv.Essential(t)
	s := newFixture(t)
	s.limitRefunds("shop__find")
	id := s.start("ann", "support", `shop__find {"amount":200.5}`)
	if _, err := s.runtime.Wait(t.Context(), id); err != nil {
		t.Fatal(err)
	}
	s.signIn("ann", drive.Look{Width: 375}).Do(`
		await page.goto(given.url + "#/waiting");
		await page.getByRole("group", { name: "Totals" }).getByText("200.5 of 250").waitFor();
		await assertAbsent(page.getByRole("button", { name: "Correct" }), "she may correct it");
	`, object{"url": s.url}, nil)
	page := s.signIn("root", drive.Look{})
	page.Do(`
		await page.goto(given.url + "#/usage");
		await page.getByRole("button", { name: "Correct refunds of acme/ann" }).click();
		await page.getByLabel("Difference").fill("-100");
		// The first response is lost, and the operator tries again.
		await page.route("**/v1/totals/correct", (route) => route.fetch().then(() => route.abort()), { times: 1 });
		await Promise.all([
			page.waitForEvent("requestfailed", (request) => request.method() === "POST"),
			page.getByRole("dialog").getByRole("button", { name: "Correct" }).click(),
		]);
		await page.getByRole("dialog").getByRole("button", { name: "Correct" }).click();
		await page.getByRole("dialog").waitFor({ state: "detached" });
		await page.reload();
		await page.getByRole("group", { name: "Totals" }).getByText(/^100.5 of 250/).waitFor();
	`, object{"url": s.url}, nil)
	checkAccessible(t, page)
}
