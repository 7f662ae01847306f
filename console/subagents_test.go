package console_test

import (
	"testing"

	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
)

func TestChat_ShowsTheCallsOfAWorkingSubAgent(t *testing.T) {
	s := newFixture(t)
	// The first call of shop_agent has no such tool. Its second starts stock_agent, which pauses.
	id := s.start("ann", "team", `shop_agent {"task":"made_up {} \u0074hen stock_agent {\"task\":\"pause here\"}"}`)
	page := s.signIn("ann", drive.Look{})
	page.Do(`
		await page.goto(given.url + "#/chat/" + given.id);
		const calls = page.getByRole("list", {name: "Latest calls of shop_agent"}).getByRole("listitem");
		await seeTexts(calls, ["Stock agent running"]);
	`, object{"url": s.url, "id": id}, nil)
	if violations := page.Violations(); len(violations) > 0 {
		t.Errorf("accessibility: %v", violations)
	}
	close(s.resumeModel)
	page.Do(`await page.getByRole("list", {name: "Latest calls of shop_agent"}).waitFor({state: "detached"});`, nil, nil)
}
