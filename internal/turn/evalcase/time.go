package evalcase

import (
	"cmp"
	"time"

	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/internal/base/timezone"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// SentAt returns the first of the times that is set, such as a steering message's and then its case's, or else the
// current time.
func SentAt(times ...string) time.Time {
	if at, ok := timezone.ParseTime(cmp.Or(times...)); ok {
		return at
	}
	return time.Now()
}

// checkTime checks the time and time_zone of the mapping at path.
func checkTime(path, at, zone string, found *strictyaml.Problems) {
	if _, ok := timezone.ParseTime(at); at != "" && !ok {
		found.Add(path+".time", "time must have a date, a time and an offset, such as 2026-03-02T08:00:00+01:00")
	}
	if _, err := timezone.Load(zone); err != nil {
		found.Add(path+".time_zone", "%v", err)
	}
}

// recordedTime returns the time of a message's record, or "" if no agent of the tree was told the time.
func recordedTime(version spec.Version, record journal.Record) string {
	if !version.UsesTime() {
		return ""
	}
	return record.At.UTC().Format(time.RFC3339)
}
