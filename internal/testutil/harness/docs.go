package harness

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

// ReadFile returns a file, given its path from the repository root.
func ReadFile(t testing.TB, name string) string {
	t.Helper()
	data, err := os.ReadFile(testenv.Path(name))
	testfail.On(t, err)
	return string(data)
}

// ReadSection returns the text of a Markdown page from a second-level heading to the next one.
func ReadSection(t testing.TB, page, heading string) string {
	t.Helper()
	_, rest, found := strings.Cut(ReadFile(t, page), "\n## "+heading+"\n")
	if !found {
		t.Fatalf("%s has no section %q", page, heading)
	}
	section, _, _ := strings.Cut(rest, "\n## ")
	return section
}

// Fenced returns a Markdown document's code blocks in one language.
func Fenced(document, language string) []string {
	var blocks []string
	for _, found := range regexp.MustCompile("(?ms)^```"+language+"\n(.*?)^```$").FindAllStringSubmatch(document, -1) {
		blocks = append(blocks, found[1])
	}
	return blocks
}
