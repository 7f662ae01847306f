package console_test

import (
	"strings"
	"testing"

	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/mcptest"
)

func TestApprovals_WordEachReason(t *testing.T) {
	s := newFixture(t)
	s.limitRefunds("shop__drop")
	id := s.start("ann", "support", `shop__drop {"amount":300}`)
	page := s.signIn("cho", drive.Look{})
	page.Do(capture+`
		await page.goto(given.url + "#/waiting/" + given.id);
		const card = page.getByRole("article", { name: "shop__drop" });
		await card.getByText(/^This tool can delete or overwrite data.*Such tools need approval\.$/).waitFor();
		await card.getByText("Adding 300 would exceed the limit of 250 per user and month in the rule refunds: Ask finance. So far, 0 is used.").waitFor();
		await capture("approval-total");
	`, object{"url": s.url, "id": id, "screenshots": *screenshots}, nil)
}

func TestApprovals_ShowRetrievedPassagesApart(t *testing.T) {
	s := newFixture(t)
	var quotes []string
	s.signIn("cho", drive.Look{}).Do(`
		const response = await page.request.post(given.api + "/v1/chat/completions", {
			headers: { Authorization: "Bearer ann", "Psych-Context-End": "then" },
			data: { model: "support", messages: [{ role: "user", content: 'shop__find {"size":"Größe"} then shop__drop {}' }] },
		});
		await page.goto(given.url + "#/waiting/" + response.headers()["psych-run"]);
		const card = page.getByRole("article", { name: "shop__drop" });
		await card.getByRole("heading", { name: "which the user did not type" }).waitFor();
		return await card.locator("h3:has-text('asked') + blockquote, h3:has-text('did not type') + blockquote").allTextContents();
	`, object{"url": s.url, "api": s.apiURL}, &quotes)
	if len(quotes) != 2 || quotes[0] != "shop__drop {}" || quotes[1] != `shop__find {"size":"Größe"} then ` {
		t.Errorf("the card quotes %q", quotes)
	}
}

func TestApprovals_NameTheAuthorOfEachMessage(t *testing.T) {
	s := newFixture(t)
	id := s.start("ann", "support", "ponder this")
	page := s.signIn("cho", drive.Look{})
	page.Do(`
		const message = { messageId: "1", taskId: given.id, role: "ROLE_USER", parts: [{ text: "shop__drop {}" }] };
		const response = await page.request.post(given.api + "/a2a/support", {
			headers: { Authorization: "Bearer ann", "A2A-Version": "1.0" },
			data: { jsonrpc: "2.0", id: 1, method: "SendMessage", params: { message, configuration: { returnImmediately: true } } },
		});
		if (!(await response.json()).result) throw new Error(await response.text());
	`, object{"api": s.apiURL, "id": id}, nil)
	close(s.resumeModel)
	var shown []string
	page.Do(`
		await page.goto(given.url + "#/waiting/" + given.id);
		const card = page.getByRole("article", { name: "shop__drop" });
		await card.getByRole("heading", { name: "Another agent asked" }).waitFor();
		return await card.locator("h3:has-text('asked'), h3:has-text('asked') + blockquote").allTextContents();
	`, object{"url": s.url, "id": id}, &shown)
	if got := strings.Join(shown, "|"); got != "acme/ann asked|ponder this|Another agent asked for acme/ann|shop__drop {}" {
		t.Errorf("the card shows %s", got)
	}
}

// The responses to the first two calls are lost. Approving the second call clears the first.
func TestApprovals_ShowEachEarlierUnknownCall(t *testing.T) {
	s := newFixture(t)
	s.shop.On(mcptest.CallOf("drop"), mcptest.Close())
	id := s.start("ann", "support", `shop__drop {"id":1} then shop__drop {"id":2}`)
	var shown []string
	s.signIn("cho", drive.Look{}).Do(`
		const card = page.getByRole("article", { name: "shop__drop" });
		await page.goto(given.url + "#/waiting/" + given.id);
		await card.getByRole("button", { name: "Approve", exact: true }).click();
		await card.getByText("An earlier call of this tool got no response").waitFor();
		await card.getByRole("button", { name: "Approve", exact: true }).click();

		const headers = { Authorization: "Bearer ann" };
		const run = given.api + "/v1/runs/" + given.id;
		await page.request.get(run + "/events", { headers });
		const next = await page.request.post(run + "/follow-up", { headers, data: { input: 'shop__drop {"id":3}', wait: true } });
		await page.goto(given.url + "#/waiting/" + (await next.json()).run_id);
		await card.getByText("2 earlier calls without a response").click();
		await card.getByRole("heading", { name: "Earlier call 2, whose repeat was approved" }).waitFor();
		return await card.getByLabel(/^Arguments of earlier call/).allTextContents();
	`, object{"url": s.url, "api": s.apiURL, "id": id}, &shown)
	if got := strings.Join(strings.Fields(strings.Join(shown, "")), ""); got != `{"id":2}{"id":1}` {
		t.Errorf("the card shows the earlier calls %s, want the open one and then the cleared one", got)
	}
}
