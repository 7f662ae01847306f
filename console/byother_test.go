package console_test

import (
	"testing"

	psych "github.com/psych-systems/psych-go"
	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

func TestApprovals_OfferNoButtonThatByOtherWouldRefuse(t *testing.T) {
	testenv.Essential(t)
	s := newFixture(t)
	if err := s.runtime.SetTenants(map[string]psych.Tenant{"acme": {ApprovalsByOther: true}}); err != nil {
		t.Fatal(err)
	}
	own := s.start("cho", "support", "shop__drop {}")
	other := s.start("ann", "support", "shop__drop {}")
	s.signIn("cho", drive.Look{}).Do(`
		const card = page.getByRole("article", { name: "shop__drop" });
		await page.goto(given.url + "#/run/" + given.own);
		await card.getByText("Someone else must approve the calls of your own Runs.").waitFor();
		await assertAbsent(card.getByRole("button", { name: /Approve|Edit/ }), "cho may approve her own call");
		await card.getByRole("button", { name: "Deny" }).waitFor();
		// The address changes before the page does. A response that arrives in between renders the old card once more.
		await page.evaluate((id) => history.pushState(null, "", "#/run/" + id), given.other);
		await page.evaluate(() => document.querySelector(".menu-toggle").click());
		await page.evaluate(() => dispatchEvent(new HashChangeEvent("hashchange")));
		await card.getByRole("button", { name: "Approve" }).click();
		await page.getByText("cho approved shop__drop").waitFor();
	`, object{"url": s.url, "own": own, "other": other}, nil)
}
