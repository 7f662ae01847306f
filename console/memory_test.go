package console_test

import (
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/core/memories"
	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/journal"
)

func TestMemory_EditClearAndDelete(t *testing.T) {
	s := newFixture(t)
	for _, path := range []string{"MEMORY.md", "old/a #1.md"} {
		key := journal.MemoryKey{Scope: ann.Scope, Name: "support", Path: path}
		file := memories.NewFile(key, []byte(markup), []journal.Label{{Name: "untrusted"}}, "run_writer", time.Now())
		if err := s.store.(journal.MemoryStore).ChangeMemory(t.Context(), journal.MemoryChange{MemoryFile: file}); err != nil {
			t.Fatal(err)
		}
	}
	page := s.signIn("ann", drive.Look{})
	page.Do(`
		await page.getByRole("link", { name: "Memory" }).click();
		await page.getByRole("link", { name: "run_writer" }).first().waitFor();
		await page.getByRole("button", { name: "Open MEMORY.md" }).click();
		await page.getByRole("textbox", { name: "Content" }).fill("Likes tea.");
		await page.getByLabel("Clear its labels: untrusted").check();
		await page.getByRole("button", { name: "Save" }).click();
		await page.getByRole("cell", { name: "the user" }).waitFor();
	`, nil, nil)
	checkAccessible(t, page)
	page.Do(`
		await page.getByRole("button", { name: "Delete old/a #1.md" }).click();
		await page.getByRole("dialog").getByRole("button", { name: "Delete", exact: true }).click();
		await page.getByRole("link", { name: "run_writer" }).waitFor({ state: "detached" });
	`, nil, nil)
	if files, err := s.runtime.AgentMemory(ann.Scope, "").List(t.Context()); err != nil || len(files) != 1 || files[0].Size != 10 || files[0].Labels != nil {
		t.Errorf("List = %+v, %v; want the edited file without labels", files, err)
	}
}
