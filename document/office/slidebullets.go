package office

import (
	"cmp"
	"math"
	"strconv"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/truncate"
)

// bulletStyle is how the paragraphs of one level in a shape are labelled. The zero value inherits.
type bulletStyle struct {
	isSet bool
	// label is that of a bullet, and scheme names a numbering, such as "alphaLcParenR". Plain text has neither.
	label, scheme string
	start         int
}

// readBulletStyle reads the properties of a paragraph, or of one level of a list style.
func readBulletStyle(properties *node) bulletStyle {
	numbering := properties.child("buAutoNum")
	switch {
	case numbering != nil:
		scheme := truncate.Bytes(cmp.Or(numbering.attr("type"), "arabicPeriod"), maxSetting)
		return bulletStyle{isSet: true, scheme: scheme, start: integer(numbering.attr("startAt"), 1, math.MaxInt16)}
	case properties.child("buChar") != nil, properties.child("buBlip") != nil:
		return bulletStyle{isSet: true, label: bulletLabel(properties.child("buChar").attr("char"), properties.child("buFont").attr("typeface"))}
	}
	return bulletStyle{isSet: properties.child("buNone") != nil}
}

// bulletStyles holds a style for each level.
type bulletStyles [listLevels]bulletStyle

func readBulletStyles(listStyle *node) (styles bulletStyles) {
	for i := range styles {
		styles[i] = readBulletStyle(listStyle.child("lvl" + strconv.Itoa(i+1) + "pPr"))
	}
	return styles
}

func (s bulletStyles) over(base bulletStyles) bulletStyles {
	for i := range s {
		s[i] = cmp.Or(s[i], base[i])
	}
	return s
}

// shapeCounter counts the numbered paragraphs of one shape.
type shapeCounter [listLevels]struct {
	style bulletStyle
	count int
}

// next returns the number of a paragraph. A paragraph with another style, or at an outer level, restarts a numbering.
func (c *shapeCounter) next(depth int, style bulletStyle) int {
	clear(c[depth+1:])
	level := &c[depth]
	if level.style != style {
		level.style = style
		level.count = 0
	}
	level.count++
	return style.start + level.count - 1
}

// schemeFormats holds Word's format for each first part of a scheme's name.
var schemeFormats = map[string]string{
	"arabic":           "decimal",
	"arabicDb":         "decimal",
	"alphaLc":          "lowerLetter",
	"alphaUc":          "upperLetter",
	"romanLc":          "lowerRoman",
	"romanUc":          "upperRoman",
	"circleNumDb":      "decimalEnclosedCircle",
	"circleNumWdBlack": "decimalEnclosedCircle",
	"circleNumWdWhite": "decimalEnclosedCircle",
	"ea1Chs":           "chineseCounting",
	"ea1Cht":           "taiwaneseCounting",
	"ea1JpnChsDb":      "japaneseCounting",
	"ea1JpnKor":        "japaneseCounting",
	"arabic1":          "arabicAlpha",
	"arabic2":          "arabicAbjad",
	"hebrew2":          "hebrew2",
	"thaiAlpha":        "thaiLetters",
	"thaiNum":          "thaiNumbers",
	"hindiAlpha":       "hindiConsonants",
	"hindiAlpha1":      "hindiVowels",
	"hindiNum":         "hindiNumbers",
}

// schemeEndings holds the punctuation for each last part of a scheme's name.
var schemeEndings = map[string]mark{"ParenBoth": {"(", ")"}, "ParenR": {"", ")"}, "Period": {"", "."}, "Minus": {"", "-"}, "Plain": {}}

// autoNumber returns the label of a numbered paragraph. For example, the scheme "alphaLcParenR" gives "a)".
func (r *reader) autoNumber(scheme string, n int) string {
	for ending, punctuation := range schemeEndings {
		if start, found := strings.CutSuffix(scheme, ending); found {
			return punctuation.open + r.itemNumber(cmp.Or(schemeFormats[start], scheme), n) + punctuation.close
		}
	}
	return r.itemNumber(scheme, n) + "."
}
