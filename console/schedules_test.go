package console_test

import (
	"testing"

	"github.com/psych-systems/psych-go/access/admin"
	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
)

func TestSchedules_CreatePauseAndEdit(t *testing.T) {
	s := newFixture(t)
	page := s.signIn("ann", drive.Look{})
	page.Do(`
		await page.getByRole("link", { name: "Schedules" }).click();
		await page.getByRole("button", { name: "New schedule" }).click();
		await page.getByRole("combobox", { name: "Spec" }).selectOption("support");
		await page.getByRole("textbox", { name: "Input" }).fill("hello");
		await page.getByRole("textbox", { name: "Cron" }).fill("0 0 1 1 *");
		await page.getByRole("textbox", { name: "Time zone" }).fill("Asia/Tokyo");
		await page.getByRole("combobox", { name: "Overlap" }).selectOption("queue");
		await page.getByRole("button", { name: "Save" }).click();
		await page.getByText(/^Jan 1, .*00:00 Asia.Tokyo$/).waitFor();
		await page.getByRole("button", { name: "Pause sch_" }).click();
		await page.getByText("paused by ann").waitFor();
		await page.getByText("Paused the schedule of support for acme/ann").waitFor();
		await page.getByRole("button", { name: "Run now sch_" }).click();
		await page.getByRole("table").getByRole("link").waitFor();
		await page.getByRole("button", { name: "Edit sch_" }).click();
		await page.getByRole("textbox", { name: "Cron" }).fill("0 8 2 1 *");
		await page.getByRole("button", { name: "Save" }).click();
		await page.getByText("0 8 2 1 *").waitFor();

		// A schedule that cannot be decrypted is listed with neither a cron expression nor a time.
		const list = await page.request.get(new URL("/v1/schedules", page.url()).href, { headers: { Authorization: "Bearer ann" } });
		const [schedule] = (await list.json()).schedules;
		const damaged = { ...schedule, cron: undefined, next: [], paused_reason: "[damaged]" };
		await page.route(/\/v1\/schedules(\?|$)/, (route) => route.fulfill({ json: { schedules: [damaged] } }));
		await page.reload();
		await assertLacks(page.getByRole("row").filter({ hasText: "[damaged]" }), /Invalid Date/);
	`, nil, nil)
	checkAccessible(t, page)
	got, _, err := s.runtime.Schedules(ann.Scope).List(t.Context(), ann.Scope, admin.Page{})
	if err != nil || len(got) != 1 || got[0].Status != "paused" || got[0].Spec != "support" || got[0].Overlap != "queue" || len(got[0].Recent) != 1 {
		t.Errorf("List = %+v, %v; want the edited schedule with its other settings and one Run", got, err)
	}
}

func TestChat_SendsTheBrowsersTimeZone(t *testing.T) {
	s := newFixture(t)
	s.signIn("ann", drive.Look{}).Do(`
		await page.goto(given + "#/chat?agent=support");
		await page.evaluate(() => { Intl.DateTimeFormat.prototype.resolvedOptions = () => ({ timeZone: "Asia/Calcutta" }); });
		const sent = page.waitForRequest((request) => request.method() === "POST" && request.url().endsWith("/v1/runs"));
		await page.getByRole("textbox", { name: "Message" }).fill("hello");
		await page.getByRole("button", { name: "Send" }).click();
		const zone = (await sent).postDataJSON().time_zone;
		if (zone !== "Asia/Calcutta") throw new Error("the message has the zone " + zone);
		await page.getByText("I read: hello").first().waitFor();
	`, s.url, nil)
}
