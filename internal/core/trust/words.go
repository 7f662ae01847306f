package trust

import (
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// separates reports whether r is never part of an address, a URL or a number.
func separates(r rune) bool {
	return unicode.IsSpace(r) || strings.ContainsRune("<>、。，；：！？（）「」『』", r)
}

// isSentenceMark reports whether r is a dash, a bracket or other sentence punctuation outside ASCII, such as an ellipsis
// or an Arabic comma. Such a mark ends a value, but a value may also contain one, as the URL of the page Bose–Einstein
// does. Hyphens, apostrophes and quotation marks are not included.
func isSentenceMark(r rune) bool {
	if r < utf8.RuneSelf {
		return false
	}
	return strings.ContainsRune("‒–—―⸺⸻〜〰︱︲﹘…‥¿¡", r) || unicode.In(r, unicode.Terminal_Punctuation, unicode.Ps, unicode.Pe)
}

// isCJK reports whether r is a Chinese, Japanese or Korean letter.
func isCJK(r rune) bool {
	return r == 'ー' || unicode.In(r, unicode.Han, unicode.Bopomofo, unicode.Hiragana, unicode.Katakana, unicode.Hangul)
}

// isEmoji reports whether r is an emoji or a similar pictogram. That includes the keycap that ends 1️⃣, but not a symbol
// that stands for a letter, such as ⓔ.
func isEmoji(r rune) bool {
	const keycap = '\u20e3'
	if r == keycap || (0x1f300 <= r && r <= 0x1faff) || strings.ContainsRune("™↔⤴⤵◻◼◽◾", r) {
		return true
	}
	return unicode.Is(unicode.So, r) && r != utf8.RuneError && norm.NFKC.IsNormalString(string(r))
}

// isEmojiModifier reports whether r is an invisible character that may follow an emoji: a variation selector, a joiner, or
// one of the tags that spell a region's flag.
func isEmojiModifier(r rune) bool {
	return r == '\ufe0e' || r == '\ufe0f' || r == '\u200d' || (0xe0020 <= r && r <= 0xe007f)
}

// withinEmoji shortens left and right, the rest of an address's word, to the nearest emoji on each side.
func withinEmoji(left, right string) (string, string) {
	if rest := afterLast(left, isEmoji); rest != left {
		left = strings.TrimLeftFunc(rest, isEmojiModifier)
	}
	rest := upTo(right, isEmoji)
	next := strings.TrimLeftFunc(right[len(rest):], func(r rune) bool { return isEmoji(r) || isEmojiModifier(r) })
	label, hasDot := strings.CutPrefix(next, ".")
	if hasDot && unicode.IsLetter(firstRune(label)) { // the domain continues in bob@acme.com.☃.ws
		return left, right
	}
	return left, rest
}

// isDirectionMark reports whether r is an invisible character that controls the direction of text. Editors and contact
// lists put these around Latin text within Arabic or Hebrew.
func isDirectionMark(r rune) bool { return r >= utf8.RuneSelf && unicode.Is(unicode.Bidi_Control, r) }

func withoutDirectionMarks(text string) string {
	// In UTF-8, each mark starts with one of these bytes. Searching for them is much faster than decoding the text.
	if strings.IndexByte(text, 0xe2) < 0 && strings.IndexByte(text, 0xd8) < 0 {
		return text
	}
	return strings.Map(func(r rune) rune {
		if isDirectionMark(r) {
			return -1
		}
		return r
	}, text)
}

// upTo returns the part of text before the first rune for which ends is true, or all of text.
func upTo(text string, ends func(rune) bool) string {
	if i := strings.IndexFunc(text, ends); i >= 0 {
		return text[:i]
	}
	return text
}

// afterLast returns the part of text after the last rune for which ends is true, or all of text.
func afterLast(text string, ends func(rune) bool) string {
	if i := strings.LastIndexFunc(text, ends); i >= 0 {
		_, size := utf8.DecodeRuneInString(text[i:])
		return text[i+size:]
	}
	return text
}

func firstWord(text string) string { return upTo(text, separates) }

func lastWord(text string) string { return afterLast(text, separates) }

func firstRune(text string) rune {
	r, _ := utf8.DecodeRuneInString(text)
	return r
}

func lastRune(text string) rune {
	r, _ := utf8.DecodeLastRuneInString(text)
	return r
}

// restOfWord returns the characters to the left and right of an occurrence of f that belong to the same word. before and
// after are the text around the occurrence. For example, the word of bob@acme.example has "(" and ")." in
// "Bob (bob@acme.example).", and nothing else in "请把摘要发给bob@acme.example。".
func (f form) restOfWord(before, after string) (left, right string) {
	left = lastWord(before)
	right = firstWord(after)
	if strings.HasSuffix(before, "<"+left) {
		left, right = f.inSlackLink(left, right)
	}
	if !f.continuesToTheLeft(left) {
		left = afterLast(left, isSentenceMark)
	}
	if !f.continuesToTheRight(right) {
		right = upTo(right, isSentenceMark)
	}
	isOwnAddress := f.mail && !strings.Contains(left, "://") // one within a URL is a part of that URL
	if isOwnAddress {
		left, right = withinEmoji(left, right)
	}
	// These languages put no spaces between words. But an address that has such letters itself could end anywhere.
	if isOwnAddress && !strings.ContainsFunc(f.text, isCJK) {
		left = afterLast(left, isCJK)
		if rest := upTo(right, isCJK); !strings.HasSuffix(rest, ".") { // the domain continues in bob@acme.com.中国
			right = rest
		}
	}
	return left, right
}

var slackLink = regexp.MustCompile(`^(?:mailto:|https?://)[^|]+\|`)

// inSlackLink handles a word that follows "<". Slack writes a link as <target|label>. If the word is such a link, and f
// lies within its target or label, inSlackLink removes the other part from left or right.
func (f form) inSlackLink(left, right string) (string, string) {
	labelStart := len(slackLink.FindString(left + f.text + right))
	end := len(left) + len(f.text)
	switch {
	case labelStart <= len(left):
		return left[labelStart:], right
	case labelStart > end:
		return left, right[:labelStart-end-len("|")]
	}
	return left, right
}

// continuesToTheLeft reports whether the sentence mark at the end of left, if there is one, belongs to a number that f is
// a part of. It does between digits, as in 555–0100, and as a minus sign, as in –50.
func (f form) continuesToTheLeft(left string) bool {
	mark, size := utf8.DecodeLastRuneInString(left)
	if !isSentenceMark(mark) || !unicode.IsDigit(firstRune(f.text)) {
		return false
	}
	previous := lastRune(left[:len(left)-size])
	isMinus := f.number && unicode.Is(unicode.Pd, mark) && !unicode.IsLetter(previous)
	return isMinus || unicode.IsDigit(previous)
}

// continuesToTheRight reports whether right starts with a sentence mark that lies between two digits of a number.
func (f form) continuesToTheRight(right string) bool {
	mark, size := utf8.DecodeRuneInString(right)
	return unicode.IsDigit(lastRune(f.text)) && isSentenceMark(mark) && unicode.IsDigit(firstRune(right[size:]))
}
