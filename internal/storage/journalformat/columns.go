package journalformat

import (
	"strconv"
	"strings"

	"github.com/psych-systems/psych-go/journal"
)

// Format 1 predates the format column of the runs table, so its Orphans query cannot
// filter on it. Newer versions therefore set the two columns that the query does read:
// owner to a placeholder whose lease never expires, and expires_at to 0. The real values
// are in executor and suspended_until.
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
	if !status.Ended() {
		return Current
	}
	format := 1
	for _, tag := range tags {
		_, number, _ := strings.Cut(tag, "@")
		tagged, _ := strconv.Atoi(number) // format 1 has no number
		format = max(format, tagged)
	}
	return format
}
