package office

import (
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
)

// A number format, such as `#,##0.00 "kg";[Red]-#,##0.00 "kg"`, tells Excel how to display a cell. The display may round
// or scale the value, or show its sign as a colour, so the reader does not reproduce it. This file finds what a format
// adds to the meaning of a value, and numbers.go writes the value with that.

const (
	// maxFormat limits a format. Excel's own limit is 255 characters.
	maxFormat = 1 << 10
	// maxSections is the number of sections of a format: for positive numbers, negative numbers, zero and text.
	maxSections = 4
	// sectionBytes is the memory that is charged for one section.
	sectionBytes = 256
)

type numberFormat struct {
	numbers []section
	// forText is the section for cells with text, or nil.
	forText *section
}

// section is the part of a format that applies to some values.
type section struct {
	// operator and limit are a condition, as in "[>=1000]". operator is empty if there is none.
	operator string
	limit    float64

	// prefix and suffix are the literal texts around the value.
	prefix, suffix string
	// pattern has the placeholders for the digits before the decimal point and the literals between them, as in "000-0000".
	pattern string

	hasNumber, hasText, hasDate, hasTime bool
	isDuration, isPercentage             bool
	// hasOnlyDay means that the date has neither a year nor a month, and hasWeekday that it names the day of the week.
	hasOnlyDay, hasWeekday bool
	// hasFraction means that the section shows decimals, a fraction or an exponent.
	hasFraction bool
	// thousands is how often the display divides the value by 1,000. If it does, the suffix is not the value's unit.
	thousands int
}

var (
	generalFormat  = parseNumberFormat("General")
	percentFormat  = parseNumberFormat("0%")
	dateFormat     = parseNumberFormat("yyyy-mm-dd")
	timeFormat     = parseNumberFormat("hh:mm")
	dateTimeFormat = parseNumberFormat("yyyy-mm-dd hh:mm")
	durationFormat = parseNumberFormat("[h]:mm")
	// Some IDs mean a time in Chinese editions of Excel and a date in others. The file does not name the edition, but a
	// small value is no plausible date.
	timeOrDateFormat = parseNumberFormat("[<1000]hh:mm;yyyy-mm-dd")
)

// builtInFormat returns a format that a file need not define. The currency of such a format depends on the reader's
// system, so it is not known. The IDs are from ECMA-376 part 1, 18.8.30, and include those for East Asian languages and Thai.
func builtInFormat(id int) *numberFormat {
	switch id {
	case 9, 10, 67, 68:
		return percentFormat
	case 14, 15, 16, 17, 27, 28, 29, 30, 31, 36, 50, 51, 54, 57, 58, 71, 72, 73, 74, 81:
		return dateFormat
	case 18, 19, 20, 21, 32, 33, 45, 47, 75, 76, 78, 80:
		return timeFormat
	case 34, 35, 52, 53, 55, 56:
		return timeOrDateFormat
	case 22, 77:
		return dateTimeFormat
	case 46, 79:
		return durationFormat
	}
	return generalFormat
}

// generalNames matches "General", and the translations of it that some editions of Office store, above all in charts.
const generalNames = `generale?|geral|standardowy|standaard|standard|estándar|allmänt|yleinen|základní|обычный|основной|g/標準|g/通用格式|g/표준`

var generalToken = lazyregexp.New(`(?i)^(?:` + generalNames + `)$`)

// formatToken matches the next token of a format.
var formatToken = lazyregexp.New(`(?is)^(?:` + strings.Join([]string{
	`"[^"]*"?`,            // quoted text
	`[\\_*!].`,            // an escaped character, a space of its width, or a fill
	`\[s+\](?:[.,]0+)?`,   // elapsed seconds
	`\[[^\]]*\]?`,         // a colour, a condition, a currency, or elapsed time
	generalNames,          // the plain number
	`am/pm|a/p`,           // a clock of 12 hours
	`s+[.,]0+`,            // seconds with decimals
	`[0#?]+ ?/ ?[0-9#?]+`, // a fraction
	`e[+-][0#]+`,          // an exponent
	`.`,
}, "|") + `)`)

func parseNumberFormat(code string) *numberFormat {
	if len(code) > maxFormat || code == "" {
		code = "General"
	}
	sections := [][]string{nil}
	for code != "" {
		token := formatToken.FindString(code)
		code = code[len(token):]
		if token == ";" {
			sections = append(sections, nil)
		} else {
			sections[len(sections)-1] = append(sections[len(sections)-1], token)
		}
	}
	format := &numberFormat{}
	for i, tokens := range sections[:min(len(sections), maxSections)] {
		section := parseSection(tokens)
		if i == maxSections-1 || (section.hasText && !section.hasNumber) {
			format.forText = &section
		} else {
			format.numbers = append(format.numbers, section)
		}
	}
	return format
}

var (
	conditionToken = lazyregexp.New(`^\[(<=|>=|<>|<|>|=)\s*([^\]]+)\]$`)
	elapsedToken   = lazyregexp.New(`(?i)^\[(?:h+|m+|s+)\]`)
	currencyToken  = lazyregexp.New(`^\[\$([^\]-]*)`)
	dateLetters    = lazyregexp.New(`yy|dd|hh|ss|mmm`)
	fractionToken  = lazyregexp.New(`(?i)^(?:[0#?]+ ?/|e[+-])`)
)

// sectionParser builds a section from its tokens.
type sectionParser struct {
	section
	// literal is the text since the last placeholder.
	literal string
	// letters holds the unquoted letters, in lower case. They are parts of a date, unless the section has a number.
	letters string
	// startsAsDate means that parts of a date precede the first placeholder for digits.
	startsAsDate bool
	// afterDigits means that the previous token was a placeholder for digits, or a comma after one.
	afterDigits bool
	// thousandsBeforePoint is the part of thousands that precedes the decimal point, as in "0,.00".
	thousandsBeforePoint int
}

func parseSection(tokens []string) section {
	var p sectionParser
	for _, token := range tokens {
		p.add(token)
	}
	p.suffix = p.literal
	if p.startsAsDate { // as in "dd.mm.yyyy 00:00"
		p.hasNumber = false
	}
	if !p.hasNumber && !p.hasText {
		p.hasTime = p.hasTime || strings.ContainsAny(p.letters, "hs")
		hasMonth := strings.Contains(p.letters, "m") && !p.hasTime // beside hours or seconds, "m" means minutes
		p.hasDate = hasMonth || strings.ContainsAny(p.letters, "yd") || strings.Contains(p.letters, "aaa") || strings.Contains(p.letters, "ge")
		p.hasOnlyDay = p.hasDate && !hasMonth && !strings.ContainsAny(p.letters, "yg") && !strings.Contains(p.letters, "mmm")
		p.hasWeekday = strings.Contains(p.letters, "ddd") || strings.Contains(p.letters, "aaa")
	}
	// A section that has only a colour or a condition shows the plain number.
	if len(tokens) > 0 && p.literal == "" && !slices.ContainsFunc(tokens, func(token string) bool { return token[0] != '[' }) {
		p.hasNumber = true
	}
	return p.section
}

func (p *sectionParser) add(token string) {
	lower := strings.ToLower(token)
	afterDigits := p.afterDigits
	p.afterDigits = false
	switch {
	case token == "0", token == "#", token == "?":
		p.addDigits(token)
	case generalToken.MatchString(token):
		p.addDigits("#")
	case token == "." && (afterDigits || (!p.hasNumber && p.letters == "")), fractionToken.MatchString(token):
		p.hasFraction = true
		p.thousandsBeforePoint = p.thousands
		p.addDigits("")
	case token == "," && afterDigits: // it divides by 1000, unless further digits make it a separator of groups
		p.thousands++
		p.afterDigits = true
	case token == "%":
		p.isPercentage = true
		p.afterDigits = afterDigits
	case token == "@":
		if !p.hasText && !p.hasNumber {
			p.prefix = p.literal
			p.literal = ""
		}
		p.hasText = true
	case token[0] == '[':
		p.addBracket(token)
	case token[0] == '"':
		p.literal += strings.Trim(token, `"`)
	case token[0] == '\\', token[0] == '!':
		p.literal += token[1:]
	case token[0] == '_', token[0] == '*': // only for alignment
	case lower == "am/pm", lower == "a/p":
		p.hasTime = true
	default:
		p.literal += token
		if first, _ := utf8.DecodeRuneInString(lower); 'a' <= first && first <= 'z' {
			p.letters += string(first)
		}
	}
}

// addDigits adds a placeholder for digits.
func (p *sectionParser) addDigits(placeholder string) {
	if !p.hasNumber {
		p.prefix = p.literal
		p.startsAsDate = dateLetters.MatchString(p.letters)
	} else if !p.hasFraction || placeholder != "" {
		p.pattern += p.literal
	}
	if !p.hasFraction {
		p.pattern += placeholder
	}
	p.thousands = p.thousandsBeforePoint // a comma that digits follow does not divide
	p.literal = ""
	p.hasNumber = true
	p.afterDigits = true
}

func (p *sectionParser) addBracket(token string) {
	if condition := conditionToken.FindStringSubmatch(token); condition != nil {
		if limit, err := strconv.ParseFloat(strings.TrimSpace(condition[2]), 64); err == nil {
			p.operator = condition[1]
			p.limit = limit
		}
	}
	if currency := currencyToken.FindStringSubmatch(token); currency != nil {
		p.literal += currency[1]
	}
	if elapsedToken.MatchString(token) {
		p.isDuration = true
	}
}

// sectionFor returns the section that applies to a value.
func (f *numberFormat) sectionFor(value float64) section {
	for i, section := range f.numbers {
		isLast := i == len(f.numbers)-1
		var applies bool
		switch {
		case section.operator != "":
			applies = section.accepts(value)
		case isLast:
			applies = true
		case i == 0:
			applies = value > 0 || (value == 0 && len(f.numbers) == 2)
		default:
			applies = value < 0
		}
		if applies {
			return section
		}
	}
	return section{hasNumber: true}
}

func (s section) accepts(value float64) bool {
	switch {
	case value < s.limit:
		return strings.Contains(s.operator, "<")
	case value > s.limit:
		return strings.Contains(s.operator, ">")
	}
	return strings.Contains(s.operator, "=")
}
