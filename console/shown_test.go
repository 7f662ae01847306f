package console_test

import (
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
	s.signIn("cho", drive.Look{}).Do(`
		const response = await page.request.post(given.api + "/v1/chat/completions", {
			headers: { Authorization: "Bearer ann", "Psych-Context-End": "then" },
			data: { model: "support", messages: [{ role: "user", content: 'shop__find {"size":"Größe"} then shop__drop {}' }] },
		});
		await page.goto(given.url + "#/waiting/" + response.headers()["psych-run"]);
		const card = page.getByRole("article", { name: "shop__drop" });
		await card.getByRole("heading", { name: "which the user did not type" }).waitFor();
		const quotes = card.locator("h3:has-text('asked') + blockquote, h3:has-text('did not type') + blockquote");
		await seeTexts(quotes, ["shop__drop {}", 'shop__find {"size":"Größe"} then ']);
	`, object{"url": s.url, "api": s.apiURL}, nil)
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
	page.Do(`
		await page.goto(given.url + "#/waiting/" + given.id);
		const card = page.getByRole("article", { name: "shop__drop" });
		await card.getByRole("heading", { name: "Another agent asked" }).waitFor();
		const messages = card.locator("h3:has-text('asked'), h3:has-text('asked') + blockquote");
		await seeTexts(messages, ["acme/ann asked", "ponder this", "Another agent asked for acme/ann", "shop__drop {}"]);
	`, object{"url": s.url, "id": id}, nil)
}

// The responses to the first two calls are lost. Approving the second call clears the first.
func TestApprovals_ShowEachEarlierUnknownCall(t *testing.T) {
	s := newFixture(t)
	s.shop.On(mcptest.CallOf("drop"), mcptest.Close())
	id := s.start("ann", "support", `shop__drop {"id":1} then shop__drop {"id":2}`)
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
		const earlier = async () => (await card.getByLabel(/^Arguments of earlier call/).allTextContents()).join("").replaceAll(/\s/g, "");
		await seeEqual(earlier, '{"id":2}{"id":1}', "want the open call and then the cleared one");
	`, object{"url": s.url, "api": s.apiURL, "id": id}, nil)
}
