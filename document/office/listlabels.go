package office

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
)

// This file writes the number of a list's item in one of Word's formats, which ECMA-376 part 1 lists in 17.18.59. Text
// refers to an item by its label, as in "see б)", so a label that is a letter must stay that letter.

// alphabet is a sequence of labels.
type alphabet struct {
	letters string
	// repeats means that "aa" and "bb" follow "z", and wraps that "a" does. Otherwise later labels are not known.
	repeats, wraps bool
}

// alphabets holds the formats whose labels are letters. Word has no names for the Greek ones; see [levelFormat].
// The two formats for Hindi really have each other's names.
var alphabets = map[string]alphabet{
	"lowerLetter":          {letters: "abcdefghijklmnopqrstuvwxyz", repeats: true},
	"upperLetter":          {letters: "ABCDEFGHIJKLMNOPQRSTUVWXYZ", repeats: true},
	"russianLower":         {letters: "абвгдежзиклмнопрстуфхцчшщыэюя", repeats: true},
	"russianUpper":         {letters: "АБВГДЕЖЗИКЛМНОПРСТУФХЦЧШЩЫЭЮЯ", repeats: true},
	"arabicAlpha":          {letters: "أبتثجحخدذرزسشصضطظعغفقكلمنهوي", repeats: true},
	"arabicAbjad":          {letters: "أبجدهوزحطيكلمنسعفصقرشتثخذضظغ"},
	"hebrew1":              {letters: "אבגדהוזחטי"},
	"hebrew2":              {letters: "אבגדהוזחטיכלמנסעפצקרשת"},
	"hindiVowels":          {letters: "कखगघङचछजझञटठडढणतथदधन"},
	"hindiConsonants":      {letters: "अआइईउऊऋऌऍऎएऐऑऒओऔ"},
	"thaiLetters":          {letters: "กขคงจฉชซฌญฎฏฐฑฒณดตถทธนบปผฝพฟภมยรลวศษสหฬอฮ", repeats: true},
	"aiueo":                {letters: "ｱｲｳｴｵｶｷｸｹｺｻｼｽｾｿﾀﾁﾂﾃﾄﾅﾆﾇﾈﾉﾊﾋﾌﾍﾎﾏﾐﾑﾒﾓﾔﾕﾖﾗﾘﾙﾚﾛﾜｦﾝ", wraps: true},
	"aiueoFullWidth":       {letters: "アイウエオカキクケコサシスセソタチツテトナニヌネノハヒフヘホマミムメモヤユヨラリルレロワヲン", wraps: true},
	"iroha":                {letters: "ｲﾛﾊﾆﾎﾍﾄﾁﾘﾇﾙｦﾜｶﾖﾀﾚｿﾂﾈﾅﾗﾑｳヰﾉｵｸﾔﾏｹﾌｺｴﾃｱｻｷﾕﾒﾐｼヱﾋﾓｾｽﾝ", wraps: true},
	"irohaFullWidth":       {letters: "イロハニホヘトチリヌルヲワカヨタレソツネナラムウヰノオクヤマケフコエテアサキユメミシヱヒモセスン", wraps: true},
	"ganada":               {letters: "가나다라마바사아자차카타파하", wraps: true},
	"chosung":              {letters: "ㄱㄴㄷㄹㅁㅂㅅㅇㅈㅊㅋㅌㅍㅎ", wraps: true},
	"ideographTraditional": {letters: "甲乙丙丁戊己庚辛壬癸"},
	"ideographZodiac":      {letters: "子丑寅卯辰巳午未申酉戌亥"},
	"chicago":              {letters: "*†‡§", repeats: true},
	"α, β, γ, ...":         {letters: "αβγδε"},
	"Α, Β, Γ, ...":         {letters: "ΑΒΓΔΕ"},
}

// label returns the label for n, which counts from 1, or "" if that is not known.
func (a alphabet) label(n int) string {
	const maxRounds = 10
	letters := []rune(a.letters)
	letter := string(letters[(n-1)%len(letters)])
	round := (n-1)/len(letters) + 1
	switch {
	case round == 1, a.wraps:
		return letter
	case a.repeats && round <= maxRounds:
		return strings.Repeat(letter, round)
	}
	return ""
}

// numerals holds the formats whose first numbers have characters of their own. Later numbers are written in digits.
var numerals = map[string]string{
	"decimalEnclosedCircle":        "①②③④⑤⑥⑦⑧⑨⑩⑪⑫⑬⑭⑮⑯⑰⑱⑲⑳",
	"decimalEnclosedCircleChinese": "①②③④⑤⑥⑦⑧⑨⑩",
	"decimalEnclosedParen":         "⑴⑵⑶⑷⑸⑹⑺⑻⑼⑽⑾⑿⒀⒁⒂⒃⒄⒅⒆⒇",
	"decimalEnclosedFullstop":      "⒈⒉⒊⒋⒌⒍⒎⒏⒐⒑⒒⒓⒔⒕⒖⒗⒘⒙⒚⒛",
	"ideographEnclosedCircle":      "㈠㈡㈢㈣㈤㈥㈦㈧㈨㈩",
	"ideographLegalTraditional":    "壹貳參肆伍陸柒捌玖",
	"chineseLegalSimplified":       "壹贰叁肆伍陆柒捌玖",
}

// countingFormats lists the formats that write 23 as 二十三.
var countingFormats = []string{"chineseCounting", "chineseCountingThousand", "japaneseCounting", "taiwaneseCounting", "taiwaneseCountingThousand"}

// digitFormats lists the formats whose labels are numbers, such as "Three", "3rd" or "๓". Digits mean the same.
var digitFormats = []string{
	"", "decimal", "decimalFullWidth", "decimalFullWidth2", "decimalHalfWidth", "numberInDash",
	"ordinal", "cardinalText", "ordinalText", "dollarText", "bahtText",
	"ideographDigital", "japaneseLegal", "japaneseDigitalTenThousand", "taiwaneseDigital",
	"koreanDigital", "koreanDigital2", "koreanCounting", "koreanLegal",
	"hindiNumbers", "hindiCounting", "thaiNumbers", "thaiCounting", "vietnameseCounting",
	"bullet", // an inner level's label may include the number of a level with bullets
}

// paddedFormat matches a custom format such as "001, 002, 003, ...".
var paddedFormat = lazyregexp.New(`^(0{1,9}1), `)

// itemNumber writes n in a format. If the label is not known, it writes digits and a placeholder.
func (r *reader) itemNumber(format string, n int) string {
	if label, isKnown := knownLabel(format, n); isKnown {
		return label
	}
	return strconv.Itoa(n) + r.omit(unknownLabel, format)
}

func knownLabel(format string, n int) (label string, isKnown bool) {
	const maxRoman = 3999
	const maxCounted = 99
	if padded := paddedFormat.FindStringSubmatch(format); padded != nil {
		return fmt.Sprintf("%0*d", len(padded[1]), n), true
	}
	letters, isAlphabet := alphabets[format]
	characters := []rune(numerals[format])
	isCounting := slices.Contains(countingFormats, format)
	isRoman := format == "lowerRoman" || format == "upperRoman"
	switch {
	case format == "none":
		return "", true
	case format == "decimalZero":
		return fmt.Sprintf("%02d", n), true
	case format == "hex":
		return fmt.Sprintf("%X", n), true
	case n < 1:
		return strconv.Itoa(n), true
	case isAlphabet:
		label = letters.label(n)
		return label, label != ""
	case n <= len(characters):
		return string(characters[n-1]), true
	case isCounting && n <= maxCounted:
		return counted(n), true
	case format == "lowerRoman" && n <= maxRoman:
		return roman(n), true
	case format == "upperRoman" && n <= maxRoman:
		return strings.ToUpper(roman(n)), true
	}
	isNumber := len(characters) > 0 || isCounting || isRoman || slices.Contains(digitFormats, format)
	return strconv.Itoa(n), isNumber
}

// counted writes a number from 1 to 99 in Chinese characters.
func counted(n int) string {
	digits := []string{"", "一", "二", "三", "四", "五", "六", "七", "八", "九"}
	tens, ones := n/10, n%10
	switch tens {
	case 0:
		return digits[ones]
	case 1:
		return "十" + digits[ones]
	}
	return digits[tens] + "十" + digits[ones]
}

func roman(n int) string {
	values := []int{1000, 900, 500, 400, 100, 90, 50, 40, 10, 9, 5, 4, 1}
	var text strings.Builder
	for i, numeral := range strings.Fields("m cm d cd c xc l xl x ix v iv i") {
		text.WriteString(strings.Repeat(numeral, n/values[i]))
		n %= values[i]
	}
	return text.String()
}
