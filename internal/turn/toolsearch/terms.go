package toolsearch

import (
	"cmp"
	"slices"
	"strings"
	"unicode"
)

// terms returns the stemmed words of a text, without stop words or abbreviations.
func terms(text string) (found []string) {
	for _, word := range split(text[:min(len(text), maxField)]) {
		if expanded := cmp.Or(abbreviations[strings.TrimSuffix(word, "s")], abbreviations[word]); expanded != "" {
			found = append(found, terms(expanded)...)
		} else if !slices.Contains(stopWords, word) {
			found = append(found, stem(word))
		}
	}
	return found
}

// split returns the words of a text in lower case. A camelCase word yields itself and its
// parts. Each Han character is a word, because that script has no spaces.
func split(text string) (words []string) {
	for word := range strings.FieldsFuncSeq(text, func(r rune) bool { return !unicode.In(r, unicode.L, unicode.N, unicode.M) }) {
		start := 0
		previous := ' '
		for i, r := range word {
			startsCamelPart := unicode.IsLower(previous) && unicode.IsUpper(r)
			nextToHan := unicode.Is(unicode.Han, r) || unicode.Is(unicode.Han, previous)
			if i > 0 && (startsCamelPart || nextToHan) {
				words = append(words, strings.ToLower(word[start:i]))
				start = i
			}
			previous = r
		}
		if start > 0 {
			words = append(words, strings.ToLower(word[start:]))
		}
		words = append(words, strings.ToLower(word))
	}
	return words
}

// longVowel is a part of many words in kana, as in "カート", but Unicode assigns it to no script.
const longVowel = 'ー'

// trigrams returns each sequence of three letters in the Cyrillic, Arabic, Hebrew, Thai and kana words of a text. Whole words
// rarely match in those scripts: Russian changes their endings, Arabic and Hebrew attach articles and pronouns, and Thai and
// Japanese have no spaces.
func trigrams(text string) (found []string) {
	text = strings.Map(func(r rune) rune {
		switch {
		case unicode.In(r, unicode.Cyrillic, unicode.Arabic, unicode.Thai) && unicode.In(r, unicode.L, unicode.M):
			return unicode.ToLower(r)
		case unicode.IsMark(r): // the vowel marks of Arabic and Hebrew are optional
			return -1
		case unicode.In(r, unicode.Hebrew, unicode.Hiragana, unicode.Katakana) && unicode.IsLetter(r), r == longVowel:
			return r
		default:
			return ' '
		}
	}, text[:min(len(text), maxField)])
	for word := range strings.FieldsSeq(text) {
		letters := []rune(word)
		for i := range len(letters) - 2 {
			found = append(found, string(letters[i:i+3]))
		}
	}
	return found
}

// stem removes English inflections. The result is always a prefix of the word.
func stem(word string) string {
	const minLength = 3
	for _, suffixes := range [][]string{{"s"}, {"ing", "ion", "ed", "e"}, {"y", "i"}} {
		for _, suffix := range suffixes {
			if rest, ok := strings.CutSuffix(word, suffix); ok && len(rest) >= minLength {
				word = rest
				break
			}
		}
	}
	if n := len(word); n > minLength && word[n-1] == word[n-2] && 'a' <= word[n-1] && word[n-1] <= 'z' {
		return word[:n-1]
	}
	return word
}
