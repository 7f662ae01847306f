package office

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode"

	"golang.org/x/text/currency"

	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
)

// text returns the text of a cell with the literals that its format adds.
func (f *numberFormat) text(text string) string {
	switch s := f.forText; {
	case s == nil, s.hasNumber && !s.hasText: // "General" shows a text as it is
		return text
	case s.hasText:
		return strings.TrimLeft(s.prefix, " ") + text + strings.TrimRight(s.suffix, " ")
	}
	return labelled(text, f.forText.suffix)
}

// labelled returns a value for which the format displays only a label, as in "1 (Yes)", or nothing at all.
func labelled(value, label string) string {
	label = strings.TrimSpace(label)
	if label == "" && value != "0" {
		return hiddenMark.open + value + hiddenMark.close
	}
	if strings.Trim(label, "-–— ") == "" { // a dash or a blank for zero
		return value
	}
	return value + " (" + label + ")"
}

// storedNumber returns a number as a file stores it, with the meaning that its format adds. Other text stays as it is.
func (f *numberFormat) storedNumber(stored string, uses1904 bool) string {
	value, err := strconv.ParseFloat(strings.TrimSpace(stored), 64)
	if err != nil || math.IsInf(value, 0) || math.IsNaN(value) {
		return stored
	}
	s := f.sectionFor(value)
	switch {
	case s.isDuration:
		return duration(value)
	case s.hasDate, s.hasTime:
		return s.moment(value, uses1904)
	case !s.hasNumber:
		return labelled(decimal(value, 0), s.suffix)
	}
	return s.number(value)
}

// decimal returns value times 10 to the power of shift, with the 15 significant digits that Excel keeps. Further digits
// are noise from binary arithmetic, as in 0.30000000000000004.
func decimal(value float64, shift int) string {
	const significantDigits = 15
	const minPlainExponent, maxPlainExponent = -10, 20
	if value == 0 {
		return "0"
	}
	if value < 0 {
		return "-" + decimal(-value, shift)
	}
	mantissa, power, _ := strings.Cut(strconv.FormatFloat(value, 'e', significantDigits-1, 64), "e")
	exponent, _ := strconv.Atoi(power)
	exponent += shift
	digits := strings.TrimRight(strings.Replace(mantissa, ".", "", 1), "0")
	switch whole := exponent + 1; {
	case exponent < minPlainExponent, exponent > maxPlainExponent:
		return fmt.Sprintf("%sE%+d", strings.TrimSuffix(digits[:1]+"."+digits[1:], "."), exponent)
	case whole <= 0:
		return "0." + strings.Repeat("0", -whole) + digits
	case whole >= len(digits):
		return digits + strings.Repeat("0", whole-len(digits))
	default:
		return digits[:whole] + "." + digits[whole:]
	}
}

func (s section) number(value float64) string {
	digits := decimal(value, 0)
	if s.isPercentage {
		digits = decimal(value, 2) + "%"
	}
	isScaled := s.thousands > 0
	hasLiteralWithin := s.hasLiteralWithin()
	isCode := !s.hasFraction && strings.Trim(digits, "0123456789") == ""
	hasLeadingZeros := isCode && strings.Trim(s.prefix, "0") == ""
	// A digit beside the placeholders, as in 0"000", scales the value too.
	hasLiteralDigit := (endsInDigit.MatchString(s.prefix) && !hasLeadingZeros) || startsWithDigit.MatchString(s.suffix)
	// A code such as 012.345.678-90 has several literals, so none of them is a decimal point.
	isGroupedCode := isCode && !isScaled && len(placeholders.FindAllString(s.pattern, -1)) > 2
	if hasLiteralWithin && isGroupedCode {
		digits = s.withLeadingZeros(digits)
	}
	if isScaled || hasLiteralWithin || hasLiteralDigit {
		return strings.TrimSpace(currencyIn(s.prefix, "%s ") + digits + currencyIn(s.suffix, " %s"))
	}
	if isCode && strings.Contains(s.pattern, "-") {
		// With too few digits, the text would start with a hyphen, which reads as a minus sign.
		if code := fillPattern(s.pattern, digits); unicode.IsDigit(rune(code[0])) {
			return strings.TrimSpace(strings.TrimLeft(s.prefix, "-") + code + s.suffix)
		}
	}
	if isCode && value != 0 {
		digits = s.withLeadingZeros(digits)
	}
	prefix, suffix := withoutSigns(s.prefix, s.suffix, value < 0)
	return prefix + digits + suffix
}

// hasLiteralWithin reports whether a literal between the digits may act as a decimal point, as in 0"."000.
func (s section) hasLiteralWithin() bool { return strings.Trim(s.pattern, "0#?-() ,'\u00a0") != "" }

// withLeadingZeros adds the zeros that the pattern displays before the digits, as "0# ## ## ## ##" does for a phone number.
func (s section) withLeadingZeros(digits string) string {
	positions := strings.Join(placeholders.FindAllString(s.pattern, -1), "")
	unfilled := positions[:max(len(positions)-len(digits), 0)]
	return strings.Repeat("0", strings.Count(unfilled, "0")) + digits
}

var (
	placeholders    = lazyregexp.New(`[0#?]+`)
	endsInDigit     = lazyregexp.New(`(?:\d[.,]?|^\.)$`)
	startsWithDigit = lazyregexp.New(`^[., ]?\d`)
	// currencyWord matches a currency's symbol, its usual abbreviation, or what may be its ISO code.
	currencyWord = lazyregexp.New(`(?:\b(?:US|HK|NZ|NT|AU|CA|MX|[ACRS]))?\p{Sc}|zł|Kč|\bkr\b|\bFt\b|円|元|원|[A-Z]{3}\b`)
)

// currencyIn returns the currency within the literal of a scaled number, such as "€" for " Mio. €". The rest, such as
// "K" or "kg", is true only of the scaled number. layout adds a space to a currency that is written in letters.
func currencyIn(literal, layout string) string {
	for _, word := range currencyWord.FindAllString(literal, -1) {
		if strings.ContainsFunc(word, func(c rune) bool { return unicode.Is(unicode.Sc, c) }) {
			return word
		}
		isCode := len(word) == 3 && word == strings.ToUpper(word) && word[0] < unicode.MaxASCII
		if _, err := currency.ParseISO(word); err == nil || !isCode {
			return fmt.Sprintf(layout, word)
		}
	}
	return ""
}

// withoutSigns removes the signs and the accountant's parentheses from the literals around a number, which has its own
// sign. The hyphen of a prefix such as "INV-" stays, unless a minus sign follows it.
func withoutSigns(prefix, suffix string, isNegative bool) (string, string) {
	const signs = "+-−– "
	if strings.Count(prefix, "(") > strings.Count(prefix, ")") {
		prefix = strings.Replace(prefix, "(", "", 1)
		if i := strings.LastIndexByte(suffix, ')'); i >= 0 {
			suffix = suffix[:i] + suffix[i+1:]
		}
	}
	prefix = strings.TrimLeft(prefix, signs)
	if isNegative || !endsInHyphenatedWord.MatchString(prefix) {
		if bare := strings.TrimRight(prefix, signs); strings.Contains(prefix[len(bare):], " ") {
			prefix = bare + " "
		} else {
			prefix = bare
		}
	}
	return prefix, strings.TrimRight(strings.TrimPrefix(suffix, "-"), "-−– ")
}

var endsInHyphenatedWord = lazyregexp.New(`[\pL\d]-$`)

// fillPattern writes digits into the pattern of a postal code or a phone number, such as "00000-0000", from the right.
func fillPattern(pattern, digits string) string {
	filled := ""
	characters := []rune(pattern)
	for i := len(characters) - 1; i >= 0; i-- {
		switch character := characters[i]; {
		case !strings.ContainsRune("0#?", character):
			filled = string(character) + filled
		case digits != "":
			filled = digits[len(digits)-1:] + filled
			digits = digits[:len(digits)-1]
		case character == '0':
			filled = "0" + filled
		}
	}
	return digits + filled
}

// Excel stores a date or a time as a number of days, and displays it to the millisecond at most.
const (
	millisecondsPerDay = 24 * 60 * 60 * 1000
	// maxDays is the number for 10000-01-01.
	maxDays = 2_958_466
)

// timeZone matches a zone at the end of a format, as in `hh:mm "UTC"`.
var timeZone = lazyregexp.New(` (?:UTC|GMT|[A-Z]{1,3}[SDE]T)$`)

// moment returns a date, a time of day or both, in ISO 8601. It includes what the value has and the format hides.
func (s section) moment(value float64, uses1904 bool) string {
	// With a format for the time alone, a value of a few days is a sum of hours, and not a date in 1900.
	const maxDaysOfSum = 1000
	isSum := !s.hasDate && (value < 0 || value >= 1) && value < maxDaysOfSum
	if isSum {
		return duration(value)
	}
	if s.hasOnlyDay && value >= 0 && value < maxDaysOfSum {
		return s.fewDays(value, uses1904)
	}
	if value < 0 || value >= maxDays {
		return decimal(value, 0)
	}
	milliseconds := int64(math.Round(value * millisecondsPerDay))
	days := int(milliseconds / millisecondsPerDay)
	milliseconds %= millisecondsPerDay
	timeOfDay := clock("%02d", milliseconds) + timeZone.FindString(s.suffix)
	hasDay := days > 0 || (uses1904 && s.hasDate)
	switch {
	case !hasDay && s.hasTime:
		return timeOfDay
	case !hasDay:
		return decimal(value, 0)
	case milliseconds == 0 && !s.hasTime:
		return date(days, uses1904)
	}
	return date(days, uses1904) + "T" + timeOfDay
}

// fewDays returns a small value whose format has neither a year nor a month. That is no date in 1900, but a result of
// WEEKDAY with the format "ddd", or a duration with a format such as `d "days" hh:mm`.
func (s section) fewDays(value float64, uses1904 bool) string {
	dayZero := time.Saturday
	if uses1904 {
		dayZero = time.Friday
	}
	switch {
	case s.hasWeekday:
		return labelled(decimal(value, 0), ((dayZero + time.Weekday(value)) % 7).String())
	case s.hasTime:
		return duration(value)
	}
	return decimal(value, 0)
}

func date(days int, uses1904 bool) string {
	// Excel takes 1900 for a leap year, so its day 60 does not exist, and the later days are shifted by one.
	const missingDay = 60
	start := time.Date(1899, time.December, 31, 0, 0, 0, 0, time.UTC)
	switch {
	case uses1904:
		start = time.Date(1904, time.January, 1, 0, 0, 0, 0, time.UTC)
	case days == missingDay:
		return "1900-02-29"
	case days > missingDay:
		days--
	}
	return start.AddDate(0, 0, days).Format(time.DateOnly)
}

// duration returns a number of days in hours, as in "36:30:00".
func duration(days float64) string {
	switch {
	case math.Abs(days) >= maxDays:
		return decimal(days, 0)
	case days < 0:
		return "-" + duration(-days)
	}
	return clock("%d", int64(math.Round(days*millisecondsPerDay)))
}

// clock returns hours in the given layout, followed by minutes, seconds and any milliseconds.
func clock(hoursLayout string, milliseconds int64) string {
	seconds := milliseconds / 1000
	text := fmt.Sprintf(hoursLayout+":%02d:%02d", seconds/3600, seconds/60%60, seconds%60)
	if milliseconds%1000 != 0 {
		text += fmt.Sprintf(".%03d", milliseconds%1000)
	}
	return text
}
