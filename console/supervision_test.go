package console_test

import (
	"testing"

	drive "github.com/psych-systems/psych-go/mcptest/browser"
)

func TestSupervision_CountsAReadyConnectionAsFailingAfterARecentCrash(t *testing.T) {
	s := newFixture(t)
	s.start("root", "support", "shop__find {}")
	s.signIn("root", drive.Look{}).Do(`
		let change;
		await page.route("**/v1/connections*", async (route) => {
			const body = await (await route.fetch()).json();
			for (const one of body.connections) Object.assign(one, { state: "ready" }, change);
			await route.fulfill({ json: body });
		});
		await page.goto(given.url + "#/supervision");
		for (const [restarts, last_error, badge] of [[7, "", "connected"], [7, "it crashed", "failing"], [0, "one call failed", "connected"]]) {
			change = { restarts, last_error };
			await page.reload();
			await page.locator("li.connection").getByText(badge, { exact: true }).waitFor();
		}
		await page.unrouteAll({ behavior: "ignoreErrors" });
	`, object{"url": s.url}, nil)
}
