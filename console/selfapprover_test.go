package console_test

import (
	"testing"

	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

func TestApprovals_SelfApproverStartsInChatAndDecidesOnlyOwnCalls(t *testing.T) {
	testenv.Essential(t)
	s := newFixture(t)
	other := s.start("ann", "support", `shop__drop {"of":"ann"}`)
	own := s.start("sam", "support", `shop__drop {"of":"sam"}`)
	s.signIn("sam", drive.Look{}).Do(`
		await page.goto(given.url + "#/");
		await page.locator(".shell.bare").waitFor();
		await page.goto(given.url + "#/waiting/" + given.other);
		await page.getByText("This request was not found.").waitFor();
		await page.goto(given.url + "#/waiting");
		await page.getByRole("button", { name: "Approve" }).click();
		await page.getByText("No pending requests.").waitFor();
		await page.goto(given.url + "#/run/" + given.own);
		await page.getByText("I read: dropped").waitFor();
	`, object{"url": s.url, "own": own, "other": other}, nil)
	if sent := s.called("drop"); len(sent) != 1 || sent[0] != `{"of":"sam"}` {
		t.Errorf("the shop received %s", sent)
	}
}
