package console_test

import (
	"testing"

	"github.com/psych-systems/psych-go/access/admin"
	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/spec"
)

func TestVersions_ShowDifferencesAndSkills(t *testing.T) {
	s := newFixture(t)
	var latest spec.Version
	for i, instructions := range []string{"Be brief.", "Be kind."} {
		var err error
		latest, err = spec.New(spec.Spec{Name: "desk", Instructions: instructions, Model: spec.Model{Model: "gpt-5"}, Skills: []spec.Skill{{Files: map[string]spec.SkillFile{
			"SKILL.md": {Text: "---\nname: refunds\ndescription: Refunds.\n---\nCheck the date."}, "scripts/total.py": {Text: "print(42)"},
		}}}})
		if err == nil {
			_, err = s.runtime.Admin().PutSpec(t.Context(), "acme", latest, []string{"", admin.AnyETag}[i])
		}
		if err == nil {
			_, err = s.runtime.Start(t.Context(), ann.Scope, latest, "Hello")
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	page := s.signIn("ada", drive.Look{})
	page.Do(`
		await page.evaluate(() => { location.hash = "#/agent/desk?tab=versions"; });
		await page.getByRole("button", { name: "Definition of " + given }).click();
		await seeTexts(page.locator(".diff-line:is(.added, .removed)"), ["- instructions: Be brief.", "+ instructions: Be kind."]);
	`, latest.Hash()[:8], nil)
	checkAccessible(t, page)
	page.Do(`
		await page.keyboard.press("Escape");
		await page.getByRole("button", { name: "Read refunds" }).click();
		await page.getByText("Check the date.").waitFor();
		await page.getByRole("dialog").getByRole("combobox").selectOption("scripts/total.py");
		await page.getByText("print(42)").waitFor();
	`, nil, nil)
	checkAccessible(t, page)
}
