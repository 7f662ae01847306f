package timezone

import (
	"strings"
	"time"
)

// ParseTime parses a date and time with an offset, as a user types or pastes it. Besides RFC 3339, it accepts what date(1),
// git, Python and SQL databases print: a space before the time or the offset, an offset such as +0100, +01 or UTC, lower
// case, and a time without seconds. It rejects a time without an offset, whose meaning would depend on the machine.
func ParseTime(text string) (_ time.Time, ok bool) {
	text = strings.ToUpper(strings.TrimSpace(text))
	if start, isUTC := strings.CutSuffix(text, "UTC"); isUTC {
		text = start + "Z"
	}
	for _, date := range []string{"2006-01-02T", "2006-01-02 "} {
		for _, clock := range []string{"15:04:05", "15:04", "15:04:05 ", "15:04 "} {
			for _, offset := range []string{"Z07:00", "Z0700", "Z07"} {
				if parsed, err := time.Parse(date+clock+offset, text); err == nil {
					return parsed, true
				}
			}
		}
	}
	return time.Time{}, false
}

// ParseBound parses the start or end of a period in a search or report. It is like [ParseTime], but also accepts a date,
// which stands for its midnight in UTC.
func ParseBound(text string) (_ time.Time, ok bool) {
	if date, err := time.Parse(time.DateOnly, text); err == nil {
		return date, true
	}
	if parsed, ok := ParseTime(text); ok {
		return parsed, true
	}
	// An unescaped "+" in a URL's query arrives as a space.
	space := strings.LastIndexByte(text, ' ')
	if space < 0 {
		return time.Time{}, false
	}
	return ParseTime(text[:space] + "+" + text[space+1:])
}
