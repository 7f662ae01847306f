package journalformat

import (
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/journal"
)

// placeholder is the value of the column runs.owner for every unfinished Run. Its lease never expires, and the Run's
// expires_at is 0. The real values are in the columns executor and suspended_until, except in a row that release 0.1.0
// has written. The previous release and the schema's indexes rely on this layout.
const placeholder = "newer-version"

// SQL expressions for a Run's real owner and expiry, whichever version wrote the row. The
// schemas index these exact expressions.
const (
	Owner     = `(CASE runs.owner WHEN '` + placeholder + `' THEN runs.executor ELSE runs.owner END)`
	ExpiresAt = `(CASE runs.owner WHEN '` + placeholder + `' THEN runs.suspended_until ELSE runs.expires_at END)`
)

// OwnerColumn returns the value of the owner column for a Run that this version schedules.
func OwnerColumn(status journal.Status) string {
	if status.Ended() {
		return ""
	}
	return placeholder
}

// Column returns the least value of the format column after an append that changes a Run's owner, given the results of
// [Tag] for its records. An append that finishes the Run needs only the format of those records. For example, a Run of
// the previous release that this version has only cancelled can still be deleted by that release.
func Column(status journal.Status, tags []string) int {
	isCurrent := func(tag string) bool { return strings.HasSuffix(tag, currentSuffix) }
	if !status.Ended() || slices.ContainsFunc(tags, isCurrent) {
		return Current
	}
	return Previous
}
