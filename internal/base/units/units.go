// Package units parses the durations and sizes that users write, and formats counts for them.
package units

import (
	"fmt"
	"math/big"
	"regexp"
	"strings"
	"time"
)

const (
	day    = 24 * time.Hour
	amount = `([0-9]+(?:\.[0-9]+)?)`
)

var (
	durationTerm = regexp.MustCompile(`^` + amount + ` *([a-zA-Z]+) *`)
	// isoDuration is ISO 8601 without years and months, which have no fixed length.
	isoDuration = regexp.MustCompile(`^P([0-9.]+W)?([0-9.]+D)?(?:T([0-9.]+H)?([0-9.]+M)?([0-9.]+S)?)?$`)
	sizePattern = regexp.MustCompile(`^` + amount + ` *([a-zA-Z]*)$`)

	durationUnits = map[string]time.Duration{
		"ms": time.Millisecond, "millisecond": time.Millisecond, "milliseconds": time.Millisecond,
		"s": time.Second, "sec": time.Second, "secs": time.Second, "second": time.Second, "seconds": time.Second,
		"m": time.Minute, "min": time.Minute, "mins": time.Minute, "minute": time.Minute, "minutes": time.Minute,
		"h": time.Hour, "hr": time.Hour, "hrs": time.Hour, "hour": time.Hour, "hours": time.Hour,
		"d": day, "day": day, "days": day, "w": 7 * day, "week": 7 * day, "weeks": 7 * day,
	}
	// sizeUnits omits a bare K, M and G, which are binary in Docker and decimal in Kubernetes.
	sizeUnits = map[string]int64{
		"": 1, "b": 1, "kb": 1e3, "mb": 1e6, "gb": 1e9, "tb": 1e12,
		"kib": 1 << 10, "mib": 1 << 20, "gib": 1 << 30, "tib": 1 << 40,
		"ki": 1 << 10, "mi": 1 << 20, "gi": 1 << 30, "ti": 1 << 40,
	}
)

// ParseDuration accepts Go's syntax, days and weeks, unit names, spaces and ISO 8601.
func ParseDuration(s string) (time.Duration, bool) {
	s = strings.TrimSpace(s)
	if duration, err := time.ParseDuration(s); err == nil {
		return duration, true
	}
	if iso := isoDuration.FindStringSubmatch(s); iso != nil {
		s = strings.ToLower(strings.Join(iso[1:], ""))
	}
	var total int64
	for {
		term := durationTerm.FindStringSubmatch(s)
		if term == nil || term[2] == "M" { // minutes or months
			return 0, false
		}
		value, ok := scale(term[1], int64(durationUnits[strings.ToLower(term[2])]))
		total += value
		if !ok || total < 0 {
			return 0, false
		}
		s = s[len(term[0]):]
		if s == "" {
			return time.Duration(total), true
		}
	}
}

// ParseSize returns the bytes in a size such as "16MiB" or "1.5 GB".
func ParseSize(s string) (int64, bool) {
	size := sizePattern.FindStringSubmatch(strings.TrimSpace(s))
	if size == nil {
		return 0, false
	}
	return scale(size[1], sizeUnits[strings.ToLower(size[2])])
}

// scale multiplies a decimal number by a unit, rounding down. It fails on overflow and for
// the unit 0.
func scale(decimal string, unit int64) (int64, bool) {
	const maxDigits = 40
	if unit == 0 || len(decimal) > maxDigits {
		return 0, false
	}
	value, _ := new(big.Rat).SetString(decimal) // it matches amount
	value.Mul(value, big.NewRat(unit, 1))
	product := new(big.Int).Quo(value.Num(), value.Denom())
	return product.Int64(), product.IsInt64()
}

// Plural formats a count with a noun that has a regular plural.
func Plural(count int, noun string) string {
	if count == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", count, noun)
}
