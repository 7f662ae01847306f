package config

import (
	"strings"
	"time"

	"github.com/psych-systems/psych-go/document"
	"github.com/psych-systems/psych-go/narrow"
)

// maxSuspension is the upper limit of approvals.expire_after.
const maxSuspension = 365 * 24 * time.Hour

func (a Approvals) validate(found *document.Problems) {
	for i, selector := range a.Selectors {
		switch selector {
		case "@read-only", "@write", "@destructive":
		default:
			found.Add(document.Index("$.approvals.selectors", i), "the approval selector %.80q must be @read-only, @write or @destructive", selector)
		}
	}
	if a.ExpireAfter < time.Second || a.ExpireAfter > maxSuspension {
		found.Add("$.approvals.expire_after", "approvals.expire_after must be from 1s to 8760h")
	}
	validatePublicPatterns("$.approvals.always", a.Always, found)
	for i, name := range a.Always {
		if narrow.Reserved(name) {
			found.Add(document.Index("$.approvals.always", i), "%s is built in and cannot require approval; list the tools that it calls", name)
		}
	}
	validatePublicPatterns("$.approvals.never", a.Never, found)
}

// validatePublicPatterns rejects patterns that cannot match any public tool name, because the operator would
// rely on a rule that has no effect.
func validatePublicPatterns(path string, patterns []string, found *document.Problems) {
	for i, pattern := range patterns {
		stem, open := strings.CutSuffix(pattern, "*")
		serverless := !open && !strings.Contains(pattern, "__") && !narrow.Reserved(pattern)
		if pattern != "*" && !narrow.Legal(stem) || serverless {
			found.Add(document.Index(path, i), "the approval pattern %.80q must be a public name such as github__search, of at most %d letters, digits, \"_\" and \"-\", or a prefix followed by \"*\"", pattern, narrow.MaxName)
		}
	}
}
