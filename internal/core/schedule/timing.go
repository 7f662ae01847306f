package schedule

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	cron "github.com/netresearch/go-cron"

	"github.com/psych-systems/psych-go/internal/base/timezone"
	"github.com/psych-systems/psych-go/journal"
)

const (
	maxCronBytes = 512
	// searchYears covers the longest gap between two leap days, from 2096 to 2104.
	searchYears = 9
)

// parser accepts five fields. By default it would require both day fields to match, where POSIX requires either, and
// reject a step that is as long as its range, as in */60.
var parser = cron.MustNewParser(cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.DowOrDom | cron.LenientSteps).WithMaxSearchYears(searchYears)

// cronItem matches one item of a field's list, such as "*", "5", "mon-fri" or "0-30/10". The parser's own errors for
// extensions such as "L" name options that a user cannot set.
var cronItem = regexp.MustCompile(`^(\*|\?|(\d+|[A-Za-z]{3})(-(\d+|[A-Za-z]{3}))?)(/\d+)?$`)

// Timing computes the times of a schedule.
type Timing struct {
	// cron is nil for a single time.
	cron cron.Schedule
	zone *time.Location
	at   time.Time
}

// ParseTiming validates the Cron, At and TimeZone of the settings.
func ParseTiming(settings journal.ScheduleSettings) (Timing, error) {
	zone, err := timezone.Load(settings.TimeZone)
	switch {
	case err != nil:
		return Timing{}, invalid("time_zone: %v", err)
	case (settings.Cron == "") == settings.At.IsZero():
		return Timing{}, invalid(`set either cron, such as "0 8 * * 1-5", or at, such as "2030-01-31T08:00:00+01:00"`)
	case settings.Cron == "":
		return Timing{zone: zone, at: settings.At}, nil
	case len(settings.Cron) > maxCronBytes || len(strings.Fields(settings.Cron)) != 5:
		return Timing{}, invalid(`cron %.80q must have five fields: minute, hour, day of the month, month and day of the week, as in "0 8 * * 1-5"`, settings.Cron)
	}
	fields := strings.Fields(settings.Cron)
	for item := range strings.SplitSeq(strings.Join(fields, ","), ",") {
		if !cronItem.MatchString(item) {
			return Timing{}, invalid("cron %.80q is invalid: %.40q must be *, a number, a name or a range, with an optional step, as in 5, mon-fri or */15", settings.Cron, item)
		}
	}
	parsed, err := parser.Parse("TZ=UTC " + strings.Join(fields, " "))
	if err != nil {
		return Timing{}, invalid("cron %.80q is invalid: %v", settings.Cron, err)
	}
	return Timing{cron: parsed, zone: zone}, nil
}

// cronFields describes the fields of an expression, in their order.
var cronFields = []struct {
	length int
	unit   string
	advice string
}{
	{60, "minutes", `use the hour field: "0 */2 * * *" fires every 2 hours, and the two schedules "0 */3 * * *" and "30 1-23/3 * * *" every 90 minutes`},
	{24, "hours", `use a day field: "0 8 * * mon,wed,fri" fires on three days of each week`},
	{31, "days", `use the month field: "0 8 1 */2 *" fires every 2 months`},
	{12, "months", `name the month, as in "0 8 1 jan *", or set at for a single time`},
	{7, "days", `use the day of the month: "0 8 1,15 * *" fires twice a month`},
}

// checkSteps rejects a step that is longer than its field. A step restarts with each range, so "*/90 * * * *" would fire
// hourly. [ParseTiming] must have accepted the expression.
func checkSteps(expression string) error {
	for i, text := range strings.Fields(expression) {
		field := cronFields[i]
		for item := range strings.SplitSeq(text, ",") {
			_, digits, _ := strings.Cut(item, "/")
			if step, _ := strconv.Atoi(digits); step > field.length {
				return invalid("cron %.80q would not fire every %d %s, because that field restarts after %d; %s",
					expression, step, field.unit, field.length, field.advice)
			}
		}
	}
	return nil
}

// Next returns the first time after the given one, or the zero time.
//
// The expression is evaluated on wall-clock readings, which daylight saving neither skips nor repeats. Each reading
// fires at the first instant at which the zone's clock has reached it. For example, in Berlin 02:30 fires at 03:00 on
// the last Sunday of March, and only at the first 02:30 on the last Sunday of October.
func (t Timing) Next(after time.Time) time.Time {
	if t.cron == nil {
		if t.at.After(after) {
			return t.at.In(t.zone)
		}
		return time.Time{}
	}
	for reading := t.cron.Next(after.UTC().Add(t.offset(after))); !reading.IsZero(); reading = t.cron.Next(reading) {
		if at := t.reached(reading); at.After(after) {
			return at.In(t.zone)
		}
	}
	return time.Time{}
}

func (t Timing) offset(at time.Time) time.Duration {
	_, seconds := at.In(t.zone).Zone()
	return time.Duration(seconds) * time.Second
}

// reached returns the first instant at which the zone's clock shows a reading, given in UTC, or a later one.
func (t Timing) reached(reading time.Time) time.Time {
	const margin = 24 * time.Hour // more than any zone's offset
	before := t.offset(reading.Add(-margin))
	after := t.offset(reading.Add(margin))
	for _, offset := range []time.Duration{before, after} {
		if at := reading.Add(-offset); t.offset(at) == offset {
			return at
		}
	}
	change, _ := reading.Add(-before).In(t.zone).ZoneBounds()
	return change
}

// Until returns the last n times from first to now, oldest first. first must be one of the schedule's times.
func (t Timing) Until(first, now time.Time, n int) (times []time.Time) {
	// The window grows, so that a long downtime does not enumerate each of its minutes.
	for window := time.Hour; ; window *= 4 {
		next := first
		whole := now.Sub(first) <= window
		if !whole {
			next = t.Next(now.Add(-window))
		}
		for times = nil; !next.IsZero() && !next.After(now); next = t.Next(next) {
			times = append(times, next)
		}
		if whole || len(times) >= n {
			return times[max(len(times)-n, 0):]
		}
	}
}
