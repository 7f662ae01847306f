package charset

import (
	"bytes"
	"cmp"
	"math"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/unicode/norm"
)

// Detection decodes a sample in each encoding, and estimates how surprising the result is in each language that uses the
// encoding. The unit of such a cost is about one bit. For example, "Łódź" has three common Polish letters, whereas the same
// bytes as "£ódŸ" have a currency sign within a word and a capital at its end.
const (
	// costForeign is the cost of a character that the language does not use.
	costForeign = 14
	// costMisplaced is added for a character in an unlikely place, such as a capital after a small letter.
	costMisplaced = 7
	// maxCostPerByte separates text from binary data, and oddCostPerByte ordinary Western text from a guess.
	maxCostPerByte, oddCostPerByte = 12, 7.5
	// closeCost is the difference below which another reading is plausible too.
	closeCost = 5
	// maxSample limits the bytes that are examined.
	maxSample = 2 << 10
)

// alphabets lists the languages of each single-byte encoding. A language is its letters outside ASCII, the most frequent
// first. Of two equally good readings, the earlier one wins.
var alphabets = []struct {
	encoding string
	// rarity is added to the cost, so that a common encoding or language wins a close contest.
	rarity    float64
	languages []string
}{
	{windows1252, 0, []string{"üäöß", "éèàêâçôîûùëïœü", "óíáéñúüºª", "ãçéáíóõêúâàôºª", "àèòùéì", "äåöé", "øåæé", "ëéïèöü", "éóàèíçòúïü"}},
	{windows1252, 4, []string{"äõüöšž", "áíðóúéþöæý"}},
	{"windows-1250", 1.5, []string{"łęąóżśćńź", "íáéěýžčřšůúňťď", "áíýčžúéšľťóňôďäĺŕ", "éáöóőüíúű", "čšžćđ", "ăţşîâ"}},
	{"windows-1254", 1.5, []string{"ıüşçğöİâîû"}},
	{"windows-1257", 2, []string{"ėšųžįąūčę", "āēīšņūļžķģč", "äõüöšž"}},
	{"iso-8859-2", 3, []string{"łęąóżśćńź", "íáéěýžčřšůúňťď", "čšžćđ"}},
	{"windows-1251", 1, []string{"оеаинтсрвлкмдпуяыьгзбчйхжшюцщэфъё", "оанивітерксдлумпязьбгчйхцїжюшєщфґ"}},
	{"koi8-r", 6, []string{"оеаинтсрвлкмдпуяыьгзбчйхжшюцщэфъё"}},
	{"windows-1253", 2, []string{"αοτεινρσπκμυηλςίόάέδγήωχύθφώβξζψϊΐϋ"}},
	{"windows-1255", 2, []string{"יוהלראתבמשנםעדקחפסכגטצןזךףץ"}},
	{"windows-1256", 2, []string{"اليمونرتبةعدسفهكقأحجشطصىخإضزثذغئءظآؤپچکگ"}},
	{"windows-874", 2, []string{"านรอกเงม่ยล้วัดีทสติะปบคหแพขจใไชุืโู็์ำึผถซศณธษญภฟฉฐๆ๊ฮฝ"}},
}

// multiByte lists the encodings of Japanese, Korean and Chinese. Each stores its frequent characters in one range of codes.
var multiByte = []struct {
	encoding     string
	first, last  uint16
	frequentCost float64
	hasKana      bool
}{
	{"shift_jis", 0x889f, 0x9872, 10, true},
	{"euc-kr", 0xb0a1, 0xc8fe, 9.5, false},
	{"gb18030", 0xb0a1, 0xd7f9, 10, false},
	{"euc-jp", 0xb0a1, 0xcfd3, 10.2, true},
	{"big5", 0xa440, 0xc67e, 10.5, false},
}

// reading is the sample in one encoding.
type reading struct {
	encoding string
	text     []rune
	cost     float64
}

// detect decodes data that is neither UTF-8 nor UTF-16. The result is a guess, unless it is ordinary text in Windows-1252 with no
// other plausible reading, such as "Größe".
func detect(data []byte) (Text, bool) {
	sample, highBytes := sampleOf(data)
	readings := readingsOf(sample)
	for _, best := range readings {
		if best.cost > maxCostPerByte*float64(highBytes+2) {
			break
		}
		if text, ok := decodeAs(best.encoding, data); ok {
			isPlausible := func(other reading) bool {
				return other.cost < best.cost+closeCost && !slices.Equal(other.text, best.text)
			}
			isOdd := best.cost > oddCostPerByte*float64(highBytes)
			return Text{text, best.encoding, best.encoding != windows1252 || isOdd || slices.ContainsFunc(readings, isPlausible)}, true
		}
	}
	return Text{}, false
}

// sampleOf returns the first distinct words that have bytes outside ASCII, and the number of those bytes. No encoding here
// uses a byte below '0' within a character.
func sampleOf(data []byte) (sample []byte, highBytes int) {
	seen := map[string]bool{}
	for start, end, high := 0, 0, 0; end <= len(data) && len(sample) < maxSample; end++ {
		if end < len(data) && data[end] >= '0' && end-start < maxSample {
			if data[end] >= utf8.RuneSelf {
				high++
			}
			continue
		}
		if word := data[start:end]; high > 0 && !seen[string(word)] {
			seen[string(word)] = true
			sample = append(append(sample, word...), ' ')
			highBytes += high
		}
		if end-start == maxSample {
			break
		}
		start = end + 1
		high = 0
	}
	return sample, highBytes
}

// readingsOf returns the readings of a sample, the best one first.
func readingsOf(sample []byte) (readings []reading) {
	decode := func(name string) []rune {
		text, _ := lookup(name).NewDecoder().Bytes(sample) // it replaces invalid bytes
		return bytes.Runes(text)
	}
	for _, script := range alphabets {
		r := reading{script.encoding, decode(script.encoding), math.Inf(1)}
		for _, letters := range script.languages {
			r.cost = min(r.cost, script.rarity+costOf(r.text, alphabet([]rune(letters)).cost))
		}
		readings = append(readings, r)
	}
	for _, candidate := range multiByte {
		text := decode(candidate.encoding)
		encoder := lookup(candidate.encoding).NewEncoder()
		readings = append(readings, reading{candidate.encoding, text, 1 + costOf(text, func(before, r, after rune) float64 {
			cost := 2.0 * (costForeign - 4)
			code := codeOf(encoder, r)
			secondByteFits := code&0xff >= 0xa1 || candidate.first&0xff < 0xa1
			switch {
			case r >= 'ぁ' && r <= 'ー' && candidate.hasKana, r >= '\u3000' && r <= '】', r >= '！' && r <= '～', r >= '‘' && r <= '”':
				cost = 7
			case r >= 'ｦ' && r <= 'ﾟ' && candidate.encoding == "shift_jis": // one byte each
				cost = 6
			case code >= candidate.first && code <= candidate.last && secondByteFits:
				cost = candidate.frequentCost
			case unicode.Is(unicode.Han, r):
				cost = 17
			}
			return cost + costIf(isASCIILetter(before) || isASCIILetter(after), costMisplaced)
		})})
	}
	slices.SortStableFunc(readings, func(a, b reading) int { return cmp.Compare(a.cost, b.cost) })
	return readings
}

// codeOf returns the two bytes of a character, or 0 if it has another length.
func codeOf(encoder *encoding.Encoder, r rune) uint16 {
	if code, err := encoder.String(string(r)); err == nil && len(code) == 2 {
		return uint16(code[0])<<8 | uint16(code[1])
	}
	return 0
}

// costOf adds up the costs of the characters outside ASCII, each of which depends on its neighbours.
func costOf(text []rune, cost func(before, r, after rune) float64) (total float64) {
	before := ' '
	for i, r := range text[:max(len(text)-1, 0)] { // the last one is a space
		if r == utf8.RuneError || unicode.IsControl(r) {
			total += 3 * costForeign
		} else if r >= utf8.RuneSelf {
			total += cost(before, r, text[i+1])
		}
		before = r
	}
	return total
}

func costIf(condition bool, cost float64) float64 {
	if condition {
		return cost
	}
	return 0
}

func isASCIILetter(r rune) bool { return r < utf8.RuneSelf && unicode.IsLetter(r) }

// alphabet holds a language's letters outside ASCII, the most frequent first.
type alphabet []rune

func (a alphabet) cost(before, r, after rune) float64 {
	rank := slices.IndexFunc(a, func(letter rune) bool { return letter == r || letter == unicode.ToLower(r) })
	if rank < 0 && (!unicode.IsLetter(r) || r == 'µ') {
		return symbolCost(before, r, after)
	}
	cost := costIf(unicode.IsUpper(r), 1) + costIf(unicode.IsUpper(r) && unicode.IsLower(before), costMisplaced)
	switch {
	case rank < 0:
		return cost + costForeign
	case !unicode.Is(unicode.Latin, r):
		isAlone := !unicode.IsLetter(before) && !unicode.IsLetter(after)
		return cost + 3 + float64(rank)/7 + costIf(isAlone || isASCIILetter(before) || isASCIILetter(after), costMisplaced)
	}
	cost += 3 + float64(rank)/4 + costIf(strings.ContainsRune("ðÐğĞß", r) && !unicode.IsLetter(before), costMisplaced) // these start no word
	for _, neighbour := range [...]rune{before, after} {
		if unicode.IsLetter(neighbour) { // vowels and consonants tend to alternate, as in "crème" and unlike in "crčme"
			cost += costIf(isVowel(neighbour) == isVowel(r), 1.5) + costIf(neighbour >= utf8.RuneSelf, 2)
		}
	}
	return cost
}

func isVowel(r rune) bool {
	base, _ := utf8.DecodeRuneInString(norm.NFD.String(string(unicode.ToLower(r))))
	return strings.ContainsRune("aeiouyæøœı", base)
}

func symbolCost(before, r, after rune) float64 {
	letterBefore := unicode.IsLetter(before)
	letterAfter := unicode.IsLetter(after)
	switch {
	case r == before, strings.ContainsRune("’–—´", r):
		return 4
	case strings.ContainsRune("“”„‘«»…•°®™¿¡·،؟µ\u00a0", r), (r == '²' || r == '³') && before == 'm':
		return 4.5 + costIf(letterBefore && letterAfter, costMisplaced)
	case strings.ContainsRune("€£¥¢§©±×÷½¼¾²³№", r):
		return 4.5 + costIf(letterBefore || letterAfter, costMisplaced)
	}
	return costForeign
}
