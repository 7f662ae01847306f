package cli

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

func TestVersion_AgreesWithChangelog(t *testing.T) {
	changelog, err := os.ReadFile(testenv.Path("CHANGELOG.md"))
	if err != nil {
		t.Fatal(err)
	}
	release := regexp.MustCompile(`(?m)^## (\d+\.\d+\.\d+)`).FindSubmatch(changelog)
	if release == nil {
		t.Fatal("CHANGELOG.md has no release")
	}
	want := string(release[1])
	if strings.Contains(string(changelog), "\n## Unreleased\n") {
		want += "+dev"
	}
	for _, argument := range []string{"--version", "version"} {
		var out strings.Builder
		execute([]string{argument}, strings.NewReader(""), &out, &out)
		if !strings.HasPrefix(out.String(), "runtime version "+want+" ") {
			t.Errorf("%s printed %q; set sourceVersion to %q", argument, out.String(), want)
		}
	}
}
