package console_test

import (
	"testing"

	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
)

func TestChat_ShowsReasoningUntilAnswerStarts(t *testing.T) {
	s := newFixture(t)
	id := s.start("ann", "support", "ponder this")
	page := s.signIn("ann", drive.Look{})
	page.Do(`
		await page.goto(given.url + "#/run/" + given.id);
		await page.locator("details.reasoning[open]").getByText("Let me think.").waitFor();
	`, object{"url": s.url, "id": id}, nil)
	if violations := page.Violations(); len(violations) > 0 {
		t.Errorf("accessibility: %v", violations)
	}
	close(s.resumeModel)
	page.Do(`
		await page.getByText("I read: ponder this").waitFor();
		await page.reload();
		await page.locator("details.reasoning:not([open]) summary").click();
		await page.getByText("Let me think.").waitFor();
	`, nil, nil)
}
