package repo_test

import (
	"regexp"
	"strings"
	"testing"
)

// A decision without a call ID applies to whatever waits when it arrives, so readers must not copy one.
func TestManual_DecisionsNameTheirCall(t *testing.T) {
	decision := regexp.MustCompile(`runtime runs (approve|deny|answer) [$A-Z].*|(curl|api) .*runs/\S+/(approve|deny|answer)\b(.*\\\n)*.*`)
	named := regexp.MustCompile(`--call |call_id|\$DECISION`)
	found := 0
	for path, text := range pages(t) {
		if !strings.HasPrefix(path, "docs/") && !strings.HasPrefix(path, "examples/") {
			continue
		}
		for _, example := range decision.FindAllString(text, -1) {
			found++
			if !named.MatchString(example) {
				t.Errorf("%s: the example names no call: %s", path, example)
			}
		}
	}
	if found == 0 {
		t.Error("found no example of a decision")
	}
}
