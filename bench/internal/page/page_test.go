package page

import (
	"os"
	"path/filepath"
	"testing"
)

func TestUpdate_ReplacesOnlyOneGroup(t *testing.T) {
	file := filepath.Join(t.TempDir(), "page.md")
	around := func(rows string) string { return "above\n\n" + Header + rows + "\n| network | another table |\n" }
	if err := os.WriteFile(file, []byte(around("| gateway | a |\n| network | old |\n| memory | b |\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := Update(file, "network", []string{"| z |", "| y |"}); err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile(file)
	if want := around("| gateway | a |\n| network | z |\n| network | y |\n| memory | b |\n"); err != nil || string(got) != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}
