package page

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

var (
	withGoal    = Row{Measurement: "z", Result: "1", Goal: "2", GoalMet: "yes", Limit: "3", WithinLimit: "yes", Details: "p50 1"}
	withoutGoal = Row{Measurement: "y", Result: "5", Limit: "4", WithinLimit: "no", Details: "p50 5"}
)

func TestUpdate_ReplacesOnlyOneGroup(t *testing.T) {
	file := filepath.Join(t.TempDir(), "page.md")
	page := func(rows, details string) string {
		return "above\n\n" + Header + "| [bill](#bill) | a |\n" + rows + "| [servers](#servers) | b |\n" +
			"\n### catalogue\n\n| catalogue | another table |\n" + details + "\n### servers\n\nMethod.\n\n" + detailsHeader + "| b | kept |\n"
	}
	want := page("| [catalogue](#catalogue) | z | 1 | 2 | yes | 3 | yes |\n| [catalogue](#catalogue) | y | 5 | none | | 4 | no |\n",
		"\n"+detailsHeader+"| z | p50 1 |\n| y | p50 5 |\n")
	for _, old := range []string{page("", ""), page("| [catalogue](#catalogue) | old |\n", "\n"+detailsHeader+"| old | stale |\n")} {
		if err := os.WriteFile(file, []byte(old), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := Update(file, file, "catalogue", []Row{withGoal, withoutGoal}); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(file); err != nil || string(got) != want {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	}
	if err := Update(file, file, "long", []Row{withoutGoal}); err == nil {
		t.Error("a group without a method was added")
	}
}

func TestUpdate_WritesAGuardOnlyToItsSection(t *testing.T) {
	directory := t.TempDir()
	main := filepath.Join(directory, "page.md")
	guards := filepath.Join(directory, "guards.md")
	const section = "\n### store\n\nMethod.\n\n" + guardsHeader
	err := errors.Join(os.WriteFile(main, []byte(Header), 0o600), os.WriteFile(guards, []byte(section+"| old |\n"), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	if err := Update(main, guards, "store", []Row{withoutGoal}); err != nil {
		t.Fatal(err)
	}
	if err := Update(main, guards, "store", []Row{withGoal}); err == nil {
		t.Error("a goal was dropped")
	}
	for file, want := range map[string]string{main: Header, guards: section + "| y | 5 | 4 | no | p50 5 |\n"} {
		if got, err := os.ReadFile(file); err != nil || string(got) != want {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	}
}

func TestPage_ListsGroupsInOrder(t *testing.T) {
	text, err := os.ReadFile("../../../docs/internals/performance.md")
	_, below, _ := strings.Cut(string(text), Header)
	table, _, _ := strings.Cut(below, "\n\n")
	if err != nil || table == "" {
		t.Fatalf("the page has no table (%v)", err)
	}
	previous := 0
	for line := range strings.Lines(table) {
		if rank(line) < previous || rank(line) == len(order) {
			t.Errorf("the group %s is out of order, or missing from the variable order", groupOf(line))
		}
		previous = rank(line)
	}
}
