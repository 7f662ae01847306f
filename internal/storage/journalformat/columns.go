package journalformat

import "github.com/psych-systems/psych-go/journal"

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
