package page

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestUpdate_ReplacesOnlyOneGroup(t *testing.T) {
	file := filepath.Join(t.TempDir(), "page.md")
	page := func(rows, details string) string {
		return "above\n\n" + Header + "| [trips](#trips) | a |\n" + rows + "| [memory](#memory) | b |\n" +
			"\n### store\n\n| store | another table |\n" + details + "\n### memory\n\nMethod.\n\n" + detailsHeader + "| b | kept |\n"
	}
	want := page("| [store](#store) | z | 1 | yes |\n| [store](#store) | y | 2 |  |\n", "\n"+detailsHeader+"| z | p50 1 |\n| y | p50 2 |\n")
	for _, old := range []string{page("", ""), page("| [store](#store) | old |\n", "\n"+detailsHeader+"| old | stale |\n")} {
		if err := os.WriteFile(file, []byte(old), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := Update(file, file, "store", []string{"| z | 1 | yes | p50 1 |", "| y | 2 |  | p50 2 |"}); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(file); err != nil || string(got) != want {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	}
	if err := Update(file, file, "long", []string{"| z | 1 | yes | p50 1 |"}); err == nil {
		t.Error("a group without a method was added")
	}
}

func TestUpdate_LinksToASectionInTheOtherFile(t *testing.T) {
	directory := t.TempDir()
	table := filepath.Join(directory, "docs", "page.md")
	methods := filepath.Join(directory, "methods.md")
	const section = "\n### store\n\nMethod.\n"
	err := errors.Join(os.Mkdir(filepath.Dir(table), 0o700), os.WriteFile(table, []byte(Header), 0o600), os.WriteFile(methods, []byte(section), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	if err := Update(table, methods, "store", []string{"| z | 1 | yes | p50 1 |"}); err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]string{
		table:   Header + "| [store](../methods.md#store) | z | 1 | yes |\n",
		methods: section + "\n" + detailsHeader + "| z | p50 1 |\n",
	} {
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
