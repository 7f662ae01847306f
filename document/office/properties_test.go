package office

import (
	"fmt"
	"strings"
	"testing"
)

func numberedFile(levels, body string) file {
	return wordFile(body).add(wordMain, "numbering", "word/numbering.xml", "numbering",
		`<abstractNum abstractNumId="0">`+levels+`</abstractNum><num numId="1"><abstractNumId val="0"/></num>`)
}

func listLevelXML(depth int, format, label, rest string) string {
	return fmt.Sprintf(`<lvl ilvl="%d"><start val="1"/><numFmt val="%s"/><lvlText val=%q/>%s</lvl>`, depth, format, label, rest)
}

func listItems(depths ...int) (body string) {
	for _, depth := range depths {
		body += paraWith(fmt.Sprintf(`<numPr><ilvl val="%d"/><numId val="1"/></numPr>`, depth), "x")
	}
	return body
}

func wordPropertyExamples() map[string]example {
	chapter := listLevelXML(0, "upperRoman", "%1.", "")
	const dropCap = `<pPr><framePr dropCap="drop" lines="3"/></pPr>`
	const lowered = `<position val="-10"/>`
	const margins = `<headerReference type="default" r:id="all.xml"/><headerReference type="first" r:id="first.xml"/><footerReference type="even" r:id="even.xml"/>`
	withMargins := func(body string) file {
		return wordFile(body).
			add(wordMain, "header", "word/all.xml", "hdr", para(run("Acme"))).
			add(wordMain, "header", "word/first.xml", "hdr", para(run("DRAFT"))).
			add(wordMain, "footer", "word/even.xml", "ftr", para(run("Left")))
	}
	// withNotes returns a file in which each section has the given properties and two footnotes.
	withNotes := func(sections ...string) file {
		var body, notes string
		for i, properties := range sections {
			references := ""
			for _, id := range []int{2 * i, 2*i + 1} {
				references += fmt.Sprintf(`<r><footnoteReference id="%d"/></r>`, id)
				notes += fmt.Sprintf(`<footnote id="%d">%s</footnote>`, id, para(run("x")))
			}
			body += para("<pPr><sectPr>"+properties+"</sectPr></pPr>", references)
		}
		return wordFile(body).add(wordMain, "footnotes", "word/footnotes.xml", "footnotes", notes)
	}
	return map[string]example{
		"articles through all chapters": {
			file: numberedFile(chapter+listLevelXML(1, "decimal", "Article %2", `<lvlRestart val="0"/>`), listItems(0, 1, 1, 0, 1)),
			want: "I. x\n    Article 1 x\n    Article 2 x\nII. x\n    Article 3 x",
		},
		"restart after the first level only": {
			file: numberedFile(chapter+listLevelXML(1, "decimal", "%2.", "")+listLevelXML(2, "lowerLetter", "%3)", `<lvlRestart val="1"/>`), listItems(0, 1, 2, 1, 2, 0, 1, 2)),
			want: "I. x\n    1. x\n        a) x\n    2. x\n        b) x\nII. x\n    1. x\n        a) x",
		},
		"letters of other scripts": {
			file: numberedFile(listLevelXML(0, "russianLower", "%1)", "")+listLevelXML(1, "irohaFullWidth", "%2", "")+listLevelXML(2, "ideographTraditional", "%3", ""), listItems(0, 0, 1, 2, 2)),
			want: "а) x\nб) x\n    イ x\n        甲 x\n        乙 x",
		},
		"unknown labels": {
			file:  numberedFile(listLevelXML(0, `custom" format="a, ç, ĝ, ...`, "%1)", "")+listLevelXML(1, "decimal", "%2.", ""), listItems(0, 1)),
			want:  "1[list label: a, ç, ĝ, ...]) x\n    1. x\n\n[not shown: 1 list label]",
			warns: true,
		},
		"hidden labels and hidden empty items": {
			file: numberedFile(chapter+listLevelXML(1, "decimal", "%2.", "<rPr><vanish/></rPr>"),
				`<p><pPr><numPr><numId val="1"/></numPr><rPr><vanish/></rPr></pPr></p>`+listItems(0, 1)),
			want: "II. x\n    [hidden: 1.] x",
		},
		"level that names its style": {
			file: numberedFile(chapter+listLevelXML(1, "decimal", "%1.%2", `<pStyle val="Clause"/>`), listItems(0)+paraWith(`<pStyle val="Clause"/>`, "y")).
				add(wordMain, "styles", "word/styles.xml", "styles", `<style styleId="Clause"><pPr><numPr><numId val="1"/></numPr></pPr></style>`),
			want: "I. x\n    I.1 y",
		},
		"headers that are switched off": {
			file: withMargins(`<sectPr>` + margins + `<titlePg val="0"/></sectPr>`),
			want: "[header]\n\nAcme\n\n[hidden header]\n\nDRAFT\n\n[hidden footer]\n\nLeft",
		},
		"headers that a later section inherits and shows": {
			file: withMargins(para("<pPr><sectPr>"+margins+"</sectPr></pPr>")+`<sectPr><titlePg/><lnNumType countBy="5"/></sectPr>`).
				add(wordMain, "settings", "word/settings.xml", "settings", "<evenAndOddHeaders/>"),
			want: "[header]\n\nAcme\n\n[header]\n\nDRAFT\n\n[footer]\n\nLeft\n\n[not shown: 1 line numbering]",
		},
		"drop caps": {
			file: wordFile(para(dropCap, runWith(lowered, "T")) + para(run("here is no fee")) + para(dropCap, runWith(lowered, "A")) + para(run(" cat")) + para(run("End"))),
			want: "There is no fee\n\nA cat\n\nEnd",
		},
		"drop cap before a table, and a frame that is none": {
			file: wordFile(para(dropCap, run("T")) + "<tbl><tr>" + wordCell("", "1") + "</tr></tbl>" +
				para(`<pPr><framePr dropCap="none"/></pPr>`, run("H"), runWith(lowered, "2")) + para(run("O"))),
			want: "T\n\n| 1 |\n| --- |\n\nH<sub>2</sub>\n\nO",
		},
		"hidden counters": {
			file: wordFile(para(complexField("", ` SEQ CHAPTER \h \r 1`, ""), `<fldSimple instr="seq a\h \* MERGEFORMAT"/>`,
				strings.ReplaceAll(complexField("", "SEQ a", ""), "<r>", "<r><rPr><vanish/></rPr>"), run("Act"))),
			want: "Act",
		},
		"visible counters": {
			file:  wordFile(para(complexField("", `SEQ h`, ""), complexField("", `SEQ a \h \* ROMAN`, ""), complexField("", `REF a \h`, ""))),
			want:  `[uncalculated field: SEQ h][uncalculated field: SEQ a \h \* ROMAN][uncalculated field: REF a \h]` + "\n\n[not shown: 3 uncalculated fields]",
			warns: true,
		},
		"numbers of notes": {
			file: wordFile(para(`<r><footnoteReference id="1" customMarkFollows="1"/><t>*</t><footnoteReference id="2"/><endnoteReference id="1"/></r>`)).
				add(wordMain, "settings", "word/settings.xml", "settings", `<footnotePr><numStart val="12"/></footnotePr>`).
				add(wordMain, "footnotes", "word/footnotes.xml", "footnotes", `<footnote id="1">`+para(run("a"))+`</footnote><footnote id="2">`+para(run("b"))+"</footnote>"),
			want: "[^m1]*[^12][^e1]\n\n[^m1]: a\n\n[^12]: b",
		},
		"notes that restart in a section": {
			file: withNotes(`<footnotePr><numRestart val="eachSect"/></footnotePr>`, `<footnotePr><numRestart val="eachSect"/></footnotePr>`),
			want: "[^1][^2]\n\n[^3][^4]\n\n[^1]: x\n\n[^2]: x\n\n[^3]: [displayed as 1] x\n\n[^4]: [displayed as 2] x",
		},
		"notes that a section labels with letters": {
			file: withNotes(`<endnotePr><numFmt val="upperRoman"/></endnotePr>`, `<footnotePr><numFmt val="lowerLetter"/></footnotePr>`),
			want: "[^1][^2]\n\n[^3][^4]\n\n[^1]: x\n\n[^2]: x\n\n[^3]: [displayed as c] x\n\n[^4]: [displayed as d] x",
		},
		"notes whose section overrides the settings": {
			file: withNotes(`<footnotePr><numStart val="7"/></footnotePr>`).
				add(wordMain, "settings", "word/settings.xml", "settings", `<footnotePr><numFmt val="lowerRoman"/><numStart val="3"/></footnotePr>`),
			want: "[^3][^4]\n\n[^3]: [displayed as vii] x\n\n[^4]: [displayed as viii] x",
		},
		"notes that restart on each page": {
			file: withNotes(`<footnotePr><numRestart val="eachPage"/></footnotePr>`),
			want: "[^1][^2]\n\n[^1]: x\n\n[^2]: x\n\n[not shown: 1 per-page note numbering]",
		},
		"resolved comment in Word": {
			file: wordFile("").
				add(wordMain, "comments", "word/comments.xml", "comments",
					`<comment id="1"><p paraId="A">`+run("a")+`</p><p paraId="B">`+run("b")+`</p></comment><comment id="2"><p paraId="C">`+run("c")+"</p></comment>").
				add(wordMain, "commentsExtended", "word/states.xml", "commentsEx", `<commentEx paraId="B" done="1"/><commentEx paraId="C" done="0"/>`),
			want: "[resolved comment 1] a\nb\n\n[comment 2] c",
		},
	}
}

func sheetPropertyExamples() map[string]example {
	const title = "[sheet \"S\"]\n"
	styled := func(rows, formats string) file {
		return sheetFile(rows, "").add(bookMain, "styles", "xl/styles.xml", "styleSheet", formats)
	}
	numbers := func(cells ...string) string {
		var row strings.Builder
		for _, one := range cells {
			style, value, _ := strings.Cut(one, ":")
			row.WriteString(`<c s="` + style + `"><v>` + value + "</v></c>")
		}
		return "<row>" + row.String() + "</row>"
	}
	return map[string]example{
		"times and dates with the same ID": {
			file: styled(numbers("0:0.375", "1:0.375", "0:46083", "1:46083.375"), `<cellXfs><xf numFmtId="34"/><xf numFmtId="56"/></cellXfs>`),
			want: title + "09:00:00,09:00:00,2026-03-02,2026-03-02T09:00:00",
		},
		"scaled numbers": {
			file: styled(numbers("1:1234567", "1:2000", "2:3000000")+numbers("1:0", "0:0", "0:5")+numbers("1:4000", "1:5000", "3:6000")+numbers("0:7")+numbers("1:8000"),
				`<numFmts><numFmt numFmtId="164" formatCode="#,##0,"/><numFmt numFmtId="165" formatCode="0.0,,"/><numFmt numFmtId="166" formatCode="#,##0"/></numFmts>`+
					`<cellXfs><xf/><xf numFmtId="164"/><xf numFmtId="165"/><xf numFmtId="166"/></cellXfs>`),
			want: title + "[the sheet displays the numbers in A1:B3, A5 divided by 1,000; the values below are not scaled]\n" +
				"[the sheet displays the numbers in C1 divided by 1,000,000; the values below are not scaled]\n1234567,2000,3000000\n0,0,5\n4000,5000,6000\n7\n8000",
		},
		"resolved comment in Excel": {
			file: sheetFile("", "").add(firstSheet, "threadedComment", "xl/threads.xml", "ThreadedComments",
				`<threadedComment ref="A1" done="1"><text>Wrong?</text></threadedComment><threadedComment ref="A1" parentId="1"><text>Fixed</text></threadedComment>`+
					`<threadedComment ref="B1" done="0"><text>Why?</text></threadedComment>`),
			want: title + "\n[resolved comment on A1] Wrong?\n[reply on A1] Fixed\n[comment on B1] Why?",
		},
		"margins and controls that are switched off": {
			file: sheetFile("", `<headerFooter differentOddEven="1"><evenFooter>Left</evenFooter><firstHeader>DRAFT</firstHeader></headerFooter><legacyDrawing r:id="controls.vml"/>`).
				add(firstSheet, "vmlDrawing", "xl/controls.vml", "xml", `<shape style="visibility:hidden"><textbox>Paid</textbox><ClientData ObjectType="Checkbox"/></shape>`),
			want: title + "\n[footer] Left\n\n[hidden header] DRAFT\n\n[hidden: ☐ Paid]",
		},
	}
}

// placed returns a box of 20% by 10% of the slide that has its corner at the given percentages.
func placed(role, text string, x, y int) string {
	transform := fmt.Sprintf(`<spPr><xfrm><off x="%d" y="%d"/><ext cx="1828800" cy="685800"/></xfrm></spPr>`, x*91440, y*68580)
	return strings.Replace(slideShape("1", role, para(run(text))), "<txBody>", transform+"<txBody>", 1)
}

func slidePropertyExamples(t testing.TB) map[string]example {
	const letters = `<lstStyle><lvl1pPr><buAutoNum type="alphaLcParenR"/></lvl1pPr></lstStyle>`
	two := para(run("x")) + para(run("y"))
	return map[string]example{
		"list that its shape numbers": {
			file: slideFile(slideShape("1", "", letters+two+paraWith("<buNone/>", "End")+paraWith(`<buAutoNum type="circleNumDbPlain"/>`, "z")+para(run("w")))),
			want: "[slide 1]\n\na) x\nb) y\n\nEnd\n\n① z\na) w",
		},
		"lists that the layout and the master number": {
			file: slideFile(slideShape("1", `<ph idx="1"/>`, two)+slideShape("2", `<ph idx="2"/>`, two)+slideShape("3", `<ph type="title"/>`, para(run("T")))+slideShape("4", "", para(run("Free")))).
				replace(t, firstSlide, "<sld ", `<sld showMasterSp="0" `).
				add(firstSlide, "slideLayout", "ppt/layout.xml", "sldLayout", slideShape("1", `<ph idx="1"/>`, letters)+slideShape("2", `<ph idx="2"/>`, "")+slideShape("3", "", para(run("Logo")))).
				add("ppt/layout.xml", "slideMaster", "ppt/master.xml", "sldMaster", `<txStyles><bodyStyle><lvl1pPr><buAutoNum type="romanUcPeriod" startAt="3"/></lvl1pPr></bodyStyle></txStyles>`),
			want: "[slide 1]\n\na) x\nb) y\nIII. x\nIV. y\n\n# T\n\nFree",
		},
		"boxes out of order": {
			file: slideFile(placed("", "Revenue", 10, 20) + placed("", "40", 50, 50) + placed("", "Costs", 10, 50) + placed("", "90", 50, 20)),
			want: "[slide 1]\n\n" + placesNote + "\n\n[x 10-30%, y 20-30%]\nRevenue\n\n[x 50-70%, y 50-60%]\n40\n\n[x 10-30%, y 50-60%]\nCosts\n\n[x 50-70%, y 20-30%]\n90",
		},
		"boxes in order, with a late title and rows that overlap": {
			file: slideFile(placed("", "Revenue", 10, 20) + placed("", "90", 50, 19) + placed("", "Costs", 10, 28) + placed("", "40", 50, 28) + placed(`<ph type="title"/>`, "T", 0, 0)),
			want: "[slide 1]\n\nRevenue\n\n90\n\nCosts\n\n40\n\n# T",
		},
		"box that its group moves": {
			file: slideFile(placed("", "90", 50, 20) + `<grpSp><grpSpPr><xfrm><off x="0" y="1371600"/><ext cx="914400" cy="685800"/>` +
				`<chOff x="7315200" y="5486400"/><chExt cx="1828800" cy="685800"/></xfrm></grpSpPr>` + placed("", "Revenue", 80, 80) + "</grpSp>"),
			want: "[slide 1]\n\n" + placesNote + "\n\n[x 50-70%, y 20-30%]\n90\n\n[x 0-10%, y 20-30%]\nRevenue",
		},
		"scaled axes": {
			file: chartFile(`<chart><plotArea><valAx><dispUnits><builtInUnit val="millions"/></dispUnits></valAx><valAx><numFmt formatCode="#,##0,"/></valAx>` +
				`<valAx><numFmt formatCode="#,##0"/></valAx></plotArea></chart>`),
			want: "[slide 1]\n\n[chart]\n> [the axis displays its numbers in millions; the values here are not scaled]\n>\n" +
				"> [the axis displays its numbers divided by 1,000; the values here are not scaled]",
		},
		"first number, and a resolved comment": {
			file: slideFile("").replace(t, deckMain, "<presentation ", `<presentation firstSlideNum="0" `).
				add(firstSlide, "comments", "ppt/comments.xml", "cmLst", `<cm status="resolved"><txBody>`+para(run("Empty?"))+"</txBody></cm>"),
			want: "[slide 0]\n\n[resolved comment] Empty?",
		},
	}
}

func TestProperties_DecideNumberingAndVisibility(t *testing.T) {
	checkExamples(t, wordPropertyExamples())
	checkExamples(t, sheetPropertyExamples())
	checkExamples(t, slidePropertyExamples(t))
}

func TestLabels_AreThoseOfWord(t *testing.T) {
	for _, test := range []struct {
		format string
		n      int
		want   string
	}{
		{"lowerLetter", 28, "bb"},
		{"russianLower", 10, "к"},
		{"russianUpper", 99, "ММММ"},
		{"aiueo", 99, "ｷ"},
		{"aiueoFullWidth", 1000, "メ"},
		{"iroha", 999, "ﾕ"},
		{"irohaFullWidth", 9999, "ヨ"},
		{"thaiLetters", 99, "ดดด"},
		{"arabicAlpha", 99, "ضضضض"},
		{"hindiVowels", 9, "झ"},
		{"chineseCounting", 10, "十"},
		{"japaneseCounting", 23, "二十三"},
		{"chineseCounting", 120, "120"},
		{"decimalEnclosedCircle", 21, "21"},
		{"ordinalText", 3, "3"},
		{"001, 002, 003, ...", 12, "012"},
		{"ideographTraditional", 11, ""},
		{"lowerLetter", 1 << 30, ""},
		{"ideographZodiacTraditional", 1, ""},
	} {
		got, isKnown := knownLabel(test.format, test.n)
		if isKnown != (test.want != "") || (isKnown && got != test.want) {
			t.Errorf("%d in %s = %q, %t; want %q", test.n, test.format, got, isKnown, test.want)
		}
	}
}

func TestScales_AreOnlyDivisions(t *testing.T) {
	for format, want := range map[string]scale{
		"#,##0,": 1, `0.0,,"M"`: 2, "0,.0": 1, "# ##0,": 1, thousandsAndMillions: 2, `0\.0,"万円"`: otherScale,
		"#,##0": unscaled, "#,##0.00": unscaled, `0","`: unscaled, `#,##0,",000"`: unscaled, "mmm d, yyyy": unscaled, "0;0,": unscaled,
	} {
		if got := parseNumberFormat(format).scaleOf("1234567"); got != want {
			t.Errorf("the format %s has the scale %d, want %d", format, got, want)
		}
	}
}
