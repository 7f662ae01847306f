package console_test

import (
	"slices"
	"testing"

	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
)

// Another test checks the accessibility of the demo's pages, but the demo shows neither an input request nor
// an authorization request.
func TestApprovals_InputAndAuthorizationAreAccessible(t *testing.T) {
	s := newFixture(t)
	s.start("ann", "support", "shop__order {}")
	s.start("ann", "sales", "crm__contacts {}")
	page := s.signIn("ann", drive.Look{Width: 375, Dark: true})
	page.Do(`
		await page.getByRole("button", { name: "Menu" }).click();
		await page.getByRole("link", { name: "Approvals" }).click();
		await page.getByText("Who is it for?").waitFor();
		await page.getByRole("button", { name: "Authorize" }).waitFor();
	`, nil, nil)
	checkAccessible(t, page)
}

// Every step works by keyboard, and the focus is always visible.
func TestApprovals_WorkByKeyboard(t *testing.T) {
	s := newFixture(t)
	s.start("ann", "support", "shop__drop {}")
	var passed []string
	s.browser.Open(t, drive.Look{}).Do(`
		await page.goto(given);
		await page.getByLabel("Token").waitFor();
		await page.keyboard.type("cho");
		await page.keyboard.press("Enter");
		await page.getByRole("heading", { name: "Overview" }).waitFor();
		const passed = [];
		const reach = async (name) => {
			for (let presses = 0; presses < 30; presses++) {
				await page.keyboard.press("Tab");
				const at = await page.evaluate(() => {
					const one = document.activeElement;
					if (one === document.body) return { name: "", seen: true }; // the focus wraps around
					const { outlineStyle, outlineWidth } = getComputedStyle(one);
					return { name: one.getAttribute("aria-label") ?? one.innerText ?? "", seen: outlineStyle !== "none" && outlineWidth !== "0px" };
				});
				if (!at.seen) throw new Error("the focus on " + at.name + " is not visible");
				if (at.name.startsWith(name)) return passed.push(name);
			}
			throw new Error(name + " is not reached");
		};
		await page.evaluate(() => document.activeElement.blur());
		await reach("Skip");
		await reach("Approvals");
		await page.keyboard.press("Enter");
		await page.getByRole("article", { name: "shop__drop" }).waitFor();
		await reach("Run of support");
		await reach("Arguments of shop__drop");
		await reach("Approve");
		await page.getByRole("button", { name: "Approve", disabled: false }).waitFor();
		await page.keyboard.press("Enter");
		await page.getByText("No pending requests.").waitFor();
		await seeEqual(() => page.evaluate(() => document.activeElement.innerText), "Approvals", "the focus after the decision");
		return passed;
	`, s.url, &passed)
	if want := []string{"Skip", "Approvals", "Run of support", "Arguments of shop__drop", "Approve"}; !slices.Equal(passed, want) {
		t.Errorf("focus order: %q", passed)
	}
}
