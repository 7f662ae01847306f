package repo_test

import (
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// A decision without a call ID applies to whatever waits when it arrives, so readers must not copy one.
func TestManual_DecisionsNameTheirCall(t *testing.T) {
	decision := regexp.MustCompile(`runtime runs (approve|deny|answer) [$A-Z].*|(curl|api) .*runs/\S+/(approve|deny|answer)\b(.*\\\n)*.*`)
	named := regexp.MustCompile(`--call |call_id|\$DECISION`)
	found := 0
	err := filepath.WalkDir("docs", func(path string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(path, ".md") {
			for _, example := range decision.FindAllString(contentOf(t, path), -1) {
				if found++; !named.MatchString(example) {
					t.Errorf("%s: the example names no call: %s", path, example)
				}
			}
		}
		return err
	})
	if err != nil || found == 0 {
		t.Errorf("found %d examples: %v", found, err)
	}
}
