package console_test

import (
	"fmt"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	_ "github.com/psych-systems/psych-go/approval/cel"
	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/mcptest"
)

// capture defines a function for a page's script that saves a screenshot if the -screenshots flag is set.
const capture = `const capture = async (name) => given.screenshots && page.screenshot({ path: given.screenshots + "/" + name + ".png", fullPage: true });`

func TestApprovals_ShowRuleAndLabelsAndAcceptEdits(t *testing.T) {
	s := newFixture(t)
	err := s.runtime.Reload(nil, approval.Rules{
		Labels: map[string][]string{"untrusted": {"shop__find"}},
		Custom: []approval.Rule{
			{Name: "no-leaks", Tools: []string{"shop__drop"}, When: "'untrusted' in labels", Then: "ask", Reason: "May delete\u202e data."},
			{Name: "keep-root", Tools: []string{"shop__drop"}, When: "args.path == '/'", Then: "deny"},
		},
	}, loopback)
	if err != nil {
		t.Fatal(err)
	}
	const edited = `{"order":12345678901234567891,"path":"/b"}`
	given := object{
		"url": s.url, "id": s.start("cho", "support", "shop__find {}"), "edited": edited, "screenshots": *screenshots,
		"input": "shop__drop {\"order\":12345678901234567890,\"path\":\"/é\u200d\u3164\U000e0041\"}",
	}
	s.signIn("cho", drive.Look{}).Do(capture+`
		await page.goto(given.url + "#/chat/" + given.id);
		await page.getByRole("button", { name: "Regenerate" }).waitFor();
		await page.getByLabel("Message", { exact: true }).fill(given.input);
		await page.keyboard.press("Enter");
		await page.getByRole("article", { name: "shop__drop" }).waitFor();
		await page.getByRole("link", { name: "Trace" }).last().click();
		await page.getByRole("heading", { name: "Timeline" }).waitFor();
		const card = page.getByRole("article", { name: "shop__drop" });
		await card.getByText(/no-leaks.*May deleteU\+202E data/).waitFor();
		await card.getByRole("group").getByText("/é\\u200d\\u3164\\udb40\\udc41").waitFor();
		const source = card.getByRole("listitem").filter({ hasText: "untrusted" }).getByRole("link", { name: "shop__find" });
		await seeEqual(async () => (await source.getAttribute("href")).endsWith(given.id), true, "the label links to another Run");

		await card.getByRole("button", { name: "Edit" }).click();
		await card.getByRole("button", { name: "Edit as JSON" }).click();
		const editor = card.getByLabel("Edited arguments");
		const json = await editor.inputValue(); // read once: it must hide nothing from the start
		if (!json.includes("\\u200d\\u3164\\udb40\\udc41")) throw new Error("the editor hides characters");
		for (const [text, error] of [["{", "not valid JSON"], ["null", "must be a JSON object"], ['{"path":"/"}', "keep-root"]]) {
			await editor.fill(text);
			await card.getByRole("button", { name: "Approve with these arguments" }).click();
			await card.getByRole("alert").getByText(error).waitFor();
		}
		await capture("approval-edit");
		await editor.fill(given.edited);
		await card.getByRole("button", { name: "Approve with these arguments" }).click();
		await page.getByText("cho approved shop__drop with edited arguments").last().waitFor();
		await page.getByText("I read: dropped").waitFor();
		await page.getByRole("button", { name: "Waiting for approval" }).click();
		await page.getByRole("group", { name: "Requested arguments" }).getByText("12345678901234567890").waitFor();
		await page.getByRole("group", { name: "Edited arguments" }).getByText("12345678901234567891").waitFor();
		await page.getByRole("button", { name: "shop__drop" }).click();
		await page.getByText("decided by no-leaks").waitFor();
		await capture("approval-edited");
	`, given, nil)
	if sent := s.called("drop"); len(sent) != 1 || sent[0] != edited {
		t.Errorf("the shop received %s", sent)
	}
}

func TestTools_ShowPinDifferencesAfterRefresh(t *testing.T) {
	s := newFixture(t)
	const definition = `{"inputSchema":{"type":"object"},"annotations":{"destructiveHint":true}}`
	pins, err := psych.ParsePins("pins.yaml", fmt.Appendf(nil,
		"servers: [{server: %q, tools: [{name: drop, description: [Drops.], definition: '%s'}]}]", s.shop.URL(), definition))
	if err != nil {
		t.Fatal(err)
	}
	s.runtime.SetPins(pins)
	s.shop.SetTools(mcptest.Tool{Name: "drop", Definition: `{"name":"drop","description":"Drops.",` + definition[1:]})
	page, given := s.signIn("root", drive.Look{}), object{"url": s.url, "screenshots": *screenshots}
	page.Do(`
		await page.goto(given.url + "#/tools/support");
		await page.getByText("shop__drop").waitFor();
		await assertAbsent(page.getByText("from the pins"), "an unchanged server has differences");
	`, given, nil)
	s.shop.SetTools(mcptest.Tool{Name: "export"},
		mcptest.Tool{Name: "drop", Definition: `{"name":"drop","description":"Drops.\u200b <b>",` + strings.Replace(definition[1:], "destructive", "readOnly", 1)})
	page.Do(capture+`
		await page.goto(given.url + "#/servers");
		await page.getByRole("button", { name: "Refresh shop" }).first().click();
		await page.getByText("The server now lists 2 tools.").waitFor();
		await page.goto(given.url + "#/supervision");
		await page.getByRole("button", { name: "Refresh the tools of shop" }).click();
		await page.getByText("shop for acme/root now lists 2 tools.").waitFor();
		await capture("refresh");
		await page.goto(given.url + "#/tools/support");
		await page.getByText("2 differences from the pins").waitFor();
		await page.getByRole("group", { name: "Difference in shop: drop" }).getByText('"Drops.\\u200b <b>"').waitFor();
		await page.getByText("Withheld: changed since it was pinned: description, annotations.").waitFor();
		await capture("pins");
	`, given, nil)
}

func TestApprovals_EditStringsAsText(t *testing.T) {
	s := newFixture(t)
	const arguments = `{"order":12345678901234567890,"price":1.50,"path":"\/a","body":%s,"mixed":"a\r\nb\n","hidden":"a\u200bb"}`
	page := s.signIn("cho", drive.Look{})
	for _, asJSON := range []bool{false, true} {
		id := s.start("cho", "support", "shop__drop "+fmt.Sprintf(arguments, `"Hello,\r\nBye"`))
		page.Do(capture+`
			await page.goto(given.url + "#/run/" + given.id);
			await page.getByRole("heading", { name: "Timeline" }).waitFor();
			const card = page.getByRole("article", { name: "shop__drop" });
			await card.getByRole("button", { name: "Edit" }).click();
			const body = card.getByRole("textbox", { name: "body" });
			await seeValue(body, "Hello,\nBye");
			await assertCount(card.getByRole("textbox"), 4, "only the numbers, path and body fit a field");
			await body.fill('Hello "Bob",\nBye');
			await capture("approval-edit-text");
			if (given.asJSON) await card.getByRole("button", { name: "Edit as JSON" }).click();
			await card.getByRole("button", { name: "Approve with these arguments" }).click();
			await page.getByText("I read: dropped").waitFor();
		`, object{"url": s.url, "id": id, "asJSON": asJSON, "screenshots": *screenshots}, nil)
	}
	want := fmt.Sprintf(arguments, `"Hello \"Bob\",\r\nBye"`)
	if sent := s.called("drop"); len(sent) != 2 || sent[0] != want || sent[1] != want {
		t.Errorf("the shop received %s, want %s twice", sent, want)
	}
}
