package harness

import (
	"os"
	"regexp"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// ReadFile returns a file, given its path from the repository root.
func ReadFile(t testing.TB, name string) string {
	t.Helper()
	data, err := os.ReadFile(testenv.Path(name))
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// Fenced returns a Markdown document's code blocks in one language.
func Fenced(document, language string) []string {
	var blocks []string
	for _, found := range regexp.MustCompile("(?ms)^```"+language+"\n(.*?)^```$").FindAllStringSubmatch(document, -1) {
		blocks = append(blocks, found[1])
	}
	return blocks
}
