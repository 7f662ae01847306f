package trust

import (
	"regexp"
	"strings"
	"unicode"
)

// The punctuation that may precede and follow a whole value within a word, as in (bob@acme.example).
const (
	opening = "([{\"'`*“‘„«"
	closing = ")]}\"'`*”’“».,;:!?"
)

// maxContext limits how much text around an occurrence is inspected, in bytes.
const maxContext = 2048

// form is a value and the properties that determine where it ends.
type form struct {
	text string
	// address is set for a word with an @, and locator for that or a URL.
	address, locator, number bool
	// mail is set for an e-mail address, which matches in any ASCII letter case. text is then in lower case.
	mail bool
}

var (
	decimal = regexp.MustCompile(`^-?\d+(\.\d+)?$`)
	iban    = regexp.MustCompile(`^[A-Z]{2}\d{2}[A-Z\d]{11,30}$`)
	quads   = regexp.MustCompile(`.{1,4}`)
	mailbox = regexp.MustCompile(`^[^@:/,;\s]+@[^@:/,;\s]+\.\pL[\pL\d-]+$`)
	// schemeless matches what a reader takes for a URL without its scheme: a host with a path, or one that starts with www.
	schemeless = regexp.MustCompile(`^(?:(?:[\pL\d-]+\.)+\pL{2,}(?::\d+)?/\S*|www\.(?:[\pL\d-]+\.)+\pL{2,}(?::\d+)?(?:[?#]\S*)?)$`)
)

// withoutHTTPS returns a URL as a user may type it, such as docs.example/pricing for https://docs.example/pricing. It
// returns any other text unchanged, including https://report.zip, because report.zip may be the name of a file.
func withoutHTTPS(text string) string {
	if rest, found := strings.CutPrefix(text, "https://"); found && schemeless.MatchString(rest) {
		return rest
	}
	return text
}

// formsOf returns the spellings that vouch for a value. The number 49.9 may be written 49.90, and an IBAN in groups of four
// or without spaces. There are none for a value that cannot be whole, such as "bob@acme.example." with its period.
func formsOf(text string, isNumber bool) (forms []form) {
	first := firstRune(text)
	last := lastRune(text)
	oneWord := !strings.ContainsFunc(text, unicode.IsSpace)
	endsInPunctuation := strings.ContainsRune(closing, last) && last != ')' && last != ']'
	switch {
	case text == "", unicode.IsSpace(first), unicode.IsSpace(last), strings.ContainsAny(text, "\r\n"), !balanced(text):
		return nil
	case oneWord && (strings.ContainsFunc(text, separates) || strings.ContainsRune(opening, first) || endsInPunctuation):
		return nil
	}
	spellings := []string{text}
	if _, fraction, hasPoint := strings.Cut(text, "."); isNumber && !hasPoint {
		spellings = append(spellings, text+".00")
	} else if isNumber && len(fraction) == 1 {
		spellings = append(spellings, text+"0")
	} else if compact := strings.ReplaceAll(text, " ", ""); iban.MatchString(compact) {
		spellings = []string{compact, strings.Join(quads.FindAllString(compact, -1), " ")}
	}
	isMail := mailbox.MatchString(text)
	if isMail {
		spellings = []string{lowerASCII(text)}
	}
	if typed := withoutHTTPS(text); typed != text {
		forms = append(forms, form{text: typed, locator: true})
	}
	for _, spelling := range spellings {
		forms = append(forms, form{
			mail:    isMail,
			text:    spelling,
			number:  decimal.MatchString(spelling),
			locator: oneWord && (strings.Contains(spelling, "@") || strings.Contains(spelling, "://")),
			address: oneWord && strings.Contains(spelling, "@") && !strings.ContainsAny(spelling, "/,;"),
		})
	}
	return forms
}

// lowerASCII converts only the letters A to Z, so every byte keeps its position.
func lowerASCII(text string) string {
	lower := []byte(text)
	for i, c := range lower {
		if 'A' <= c && c <= 'Z' {
			lower[i] += 'a' - 'A'
		}
	}
	return string(lower)
}

func balanced(text string) bool {
	return strings.Count(text, "(") == strings.Count(text, ")") && strings.Count(text, "[") == strings.Count(text, "]")
}

// occursIn reports whether text has f as a whole value. It adds its work to *cost, and gives up beyond maxCost.
func (f form) occursIn(text string, cost *int) bool {
	*cost += 1 + len(text)/scannedBytesPerCost
	if !strings.ContainsFunc(f.text, isDirectionMark) { // a value with marks must occur with them
		text = withoutDirectionMarks(text)
	}
	if f.mail {
		text = lowerASCII(text)
	}
	for from := 0; *cost <= maxCost; {
		i := strings.Index(text[from:], f.text)
		if i < 0 {
			return false
		}
		start := from + i
		end := from + i + len(f.text)
		before := text[max(0, start-maxContext):start]
		after := text[end:min(len(text), end+maxContext)]
		*cost += 1 + (len(lastWord(before))+len(f.text)+len(firstWord(after)))/bytesPerCost
		left, right := f.restOfWord(before, after)
		if len(left) < maxContext && len(right) < maxContext && f.fillsWord(left, right) && !f.continues(before, after) {
			return true
		}
		from = start + 1
	}
	return false
}

// fillsWord reports whether the rest of f's word, to its left and right, is only punctuation.
func (f form) fillsWord(left, right string) bool {
	if f.locator && strings.HasSuffix(left, "](") && strings.HasPrefix(right, ")") && !strings.Contains(left, "/") { // a Markdown link
		left = ""
	}
	if f.address && !strings.ContainsAny(left+right, `/"`) { // one of a list, or after "mailto:"
		left = left[strings.LastIndexAny(left, ",;:")+1:]
		if i := strings.IndexAny(right, ",;"); i >= 0 {
			right = right[:i]
		}
	}
	isCurrency := func(r rune) bool { return f.number && unicode.Is(unicode.Sc, r) }
	return strings.TrimFunc(left, func(r rune) bool { return strings.ContainsRune(opening, r) || isCurrency(r) }) == "" &&
		strings.TrimFunc(right, func(r rune) bool { return strings.ContainsRune(closing, r) || isCurrency(r) }) == ""
}

// continues reports whether f is a part of a name, such as "Ann Lee", or of a number in groups, such as "DE89 3704 0044".
func (f form) continues(before, after string) bool {
	if f.locator {
		return false
	}
	next, rest := wordAfter(strings.TrimPrefix(after, ")"))
	second, _ := wordAfter(rest)
	if joins(lastWord(f.text), next, second) {
		return true
	}
	next, rest = wordBefore(before)
	second, _ = wordBefore(rest)
	// "Sam. Ann Lee" has two names, but "(555) 0100" is one number.
	return !strings.ContainsAny(next[max(0, len(next)-1):], ".,;:!?") && joins(firstWord(f.text), next, second)
}

func isGap(r rune) bool { return unicode.Is(unicode.Zs, r) }

// wordAfter returns the word that follows the spaces at the start of text, or "" if text starts otherwise.
func wordAfter(text string) (word, rest string) {
	rest = strings.TrimLeftFunc(text, isGap)
	if len(rest) < len(text) {
		word = upTo(firstWord(rest), isSentenceMark)
	}
	return word, rest[len(word):]
}

func wordBefore(text string) (word, rest string) {
	rest = strings.TrimRightFunc(text, isGap)
	if len(rest) < len(text) {
		word = afterLast(lastWord(rest), isSentenceMark)
	}
	return word, rest[:len(rest)-len(word)]
}

// joins reports whether the word at the edge of a value belongs with the next one, which is followed by second.
func joins(edge, next, second string) bool {
	isNumberGroup := func(word string) bool { return isGroup(word) && hasDigit(word) }
	continuesNumber := isNumberGroup(next) || (isBankCode(next) && isNumberGroup(second))
	if isGroup(edge) && continuesNumber {
		return true
	}
	return isCapitalized(edge) && isCapitalized(next)
}

func hasDigit(word string) bool { return strings.ContainsFunc(word, unicode.IsDigit) }

// isGroup reports whether a word can be a group of an account or telephone number, as "DE89", "NWBK" and "(555)" can.
func isGroup(word string) bool {
	return (hasDigit(word) && !strings.ContainsFunc(word, func(r rune) bool { return unicode.IsLower(r) || unicode.Is(unicode.Sc, r) })) || isBankCode(word)
}

func isBankCode(word string) bool {
	return len(word) == 4 && !strings.ContainsFunc(word, func(r rune) bool { return r < 'A' || r > 'Z' })
}

func isCapitalized(word string) bool {
	first := firstRune(strings.TrimLeft(word, opening))
	return unicode.IsUpper(first) && !hasDigit(word)
}
