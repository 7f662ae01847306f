package console_test

import (
	"testing"

	"github.com/psych-systems/psych-go/approval"
	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/mcptest"
)

// Ann has no role. She stops a call that then succeeds, and asks for it again in a new chat.
func TestChat_LetsItsUserRepeatAStoppedCall(t *testing.T) {
	s := newFixture(t)
	if err := s.runtime.Reload(nil, approval.Rules{Selectors: []string{}}, loopback); err != nil {
		t.Fatal(err)
	}
	page := s.signIn("ann", drive.Look{})
	reached := make(chan struct{})
	released := make(chan struct{})
	s.shop.On(mcptest.CallOf("drop"), mcptest.Tell(reached).Then(mcptest.Until(released)).Once())
	id := s.start("ann", "support", `shop__drop {"id":1}`)
	<-reached
	if err := s.runtime.As(ann.Scope).Cancel(t.Context(), id); err != nil {
		t.Fatal(err)
	}
	repeat := s.start("ann", "support", `shop__drop {"id":1}`)
	close(released)
	page.Do(`
		await page.goto(given.url + "#/chat/" + given.id);
		const card = page.getByRole("article", { name: "shop__drop" });
		await card.getByText("This call was already made").waitFor();
		await card.getByText("This has already run. Run it again?").waitFor();
		await assertAbsent(card.getByRole("button", { name: "Edit" }));
		await assertAbsent(card.getByText(/no response|without a response/));
		await card.getByRole("button", { name: "Run again" }).click();
		await page.getByRole("button", { name: "Regenerate" }).waitFor();
	`, object{"url": s.url, "id": repeat}, nil)
	if calls := len(s.shop.Requests("tools/call")); calls != 2 {
		t.Errorf("the server got %d calls, want 2", calls)
	}
}
