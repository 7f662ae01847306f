package console_test

import (
	"strings"
	"testing"

	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
)

// An approver sees the exact arguments, and the call is sent as shown.
func TestApprovals_CallIsSentAsShown(t *testing.T) {
	testenv.Essential(t)
	s := newFixture(t)
	const arguments = `{"order":12345678901234567890,"path":"<b>"}`
	id := s.start("ann", "support", "shop__drop "+arguments)
	page := s.signIn("cho", drive.Look{})
	var shown string
	page.Do(`
		await page.getByRole("navigation").getByRole("link", { name: "Approvals" }).click();
		const card = page.getByRole("article", { name: "shop__drop" });
		await card.getByText("This tool can delete or overwrite data").waitFor();
		await card.getByText("expires in").waitFor();
		return await card.getByRole("group").textContent(); // read once: the card must never show other arguments
	`, nil, &shown)
	if got := strings.NewReplacer("\n", "", " ", "").Replace(shown); got != arguments {
		t.Errorf("the approver is shown %s", got)
	}
	if sent := s.called("drop"); len(sent) > 0 {
		t.Errorf("the tool was called before the approval: %s", sent)
	}
	page.Do(`
		await page.getByRole("button", { name: "Approve" }).click();
		await page.getByText("No pending requests.").waitFor();
		await page.getByRole("status").getByText("shop__drop is approved.").waitFor();
		await page.goto(given.url + "#/run/" + given.id);
		await page.getByText("cho approved shop__drop").waitFor();
		await page.getByText("I read: dropped").waitFor();
	`, object{"url": s.url, "id": id}, nil)
	if sent := s.called("drop"); len(sent) != 1 || strings.NewReplacer(`\u003c`, "<", `\u003e`, ">").Replace(sent[0]) != arguments {
		t.Errorf("the shop received %s", sent)
	}
}

// A user who may not approve can still deny, and the model receives the reason.
func TestApprovals_DenialReasonReachesModel(t *testing.T) {
	testenv.Essential(t)
	s := newFixture(t)
	id := s.start("ann", "support", "shop__drop {}")
	s.signIn("ann", drive.Look{Width: 375}).Do(`
		await page.goto(given.url + "#/run/" + given.id);
		const card = page.getByRole("article", { name: "shop__drop" });
		await card.getByText("Only an approver can approve this call.").waitFor();
		await assertAbsent(card.getByRole("button", { name: "Approve" }), "she may approve");
		await card.getByLabel("Reason to deny").fill("I was wrong");
		await card.getByRole("button", { name: "Deny" }).click();
		await page.getByText("ann denied shop__drop: I was wrong").waitFor();
		await page.getByText("I read:").getByText("denied the call of shop__drop: I was wrong").waitFor();
	`, object{"url": s.url, "id": id}, nil)
	if sent := s.called("drop"); len(sent) > 0 {
		t.Errorf("it was called: %s", sent)
	}
}

func TestApprovals_InputRequestIsAnsweredInForm(t *testing.T) {
	s := newFixture(t)
	s.start("ann", "support", "shop__order {}")
	s.signIn("ann", drive.Look{}).Do(`
		await page.getByRole("navigation").getByRole("link", { name: "Approvals" }).click();
		await page.getByText("Who is it for?").waitFor();
		await page.getByLabel("Name").fill("Bo");
		await page.getByLabel("How many").fill("3");
		await page.getByLabel("Colour").selectOption("Dark blue");
		await page.getByLabel("As a gift").check();
		await page.getByLabel("Wishes").fill("none");
		await page.getByRole("button", { name: "Send" }).click();
		await page.getByText("No pending requests.").waitFor();
	`, nil, nil)
	answer := <-s.answers
	if answer != `{"who":{"action":"accept","content":{"name":"Bo","count":3,"colour":"navy","gift":true,"arguments":"none"}}}` {
		t.Errorf("the server received %s", answer)
	}
}

// called returns the arguments of each call to one of the shop's tools.
func (s *fixture) called(tool string) (arguments []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append(arguments, s.calls[tool]...)
}

// recordCall stores the arguments of a call.
func (s *fixture) recordCall(call mcptest.Call) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls[call.Tool] = append(s.calls[call.Tool], string(call.Arguments))
}

func TestApprovals_ShowTextOfSeveralLines(t *testing.T) {
	s := newFixture(t)
	id := s.start("ann", "support", `shop__drop {"body":"Dear Ann,\nthanks.","path":"C:\\new"}`)
	page := s.signIn("cho", drive.Look{})
	page.Do(`
		await page.goto(given.url + "#/run/" + given.id);
		await seeTexts(page.getByRole("article", { name: "shop__drop" }).getByRole("group"), given.want);
	`, object{"url": s.url, "id": id, "want": []string{"{\n  \"body\": ‹text 1›,\n  \"path\": \"C:\\\\new\"\n}", "Dear Ann,\nthanks."}}, nil)
	checkAccessible(t, page)
}
