package office

import (
	"strings"
	"testing"
)

func deleted(text string) string { return "<del><r><delText>" + text + "</delText></r></del>" }

func inserted(text string) string { return "<ins>" + run(text) + "</ins>" }

// commented is an example with one comment on all of its blocks.
func commented(blocks, wantBody, wantQuotation string) example {
	return example{
		file: wordFile(`<commentRangeStart id="1"/>`+blocks+`<commentRangeEnd id="1"/>`).
			add(wordMain, "comments", "word/comments.xml", "comments", `<comment id="1">`+para(run("Why?"))+"</comment>"),
		want: wantBody + "\n\n" + `[comment 1 on "` + wantQuotation + `"] Why?`,
	}
}

// quotedAlike is an example whose quotation equals its body.
func quotedAlike(blocks, want string) example { return commented(blocks, want, want) }

// changedCode returns the part of a [complexField]'s code in which a tracked change has replaced old.
func changedCode(old, replacement string) string {
	return "</instrText></r><del><r><delInstrText>" + old + "</delInstrText></r></del>" +
		"<ins><r><instrText>" + replacement + "</instrText></r></ins><r><instrText>"
}

func wordChangeExamples() map[string]example {
	replaced := deleted("100") + inserted("250")
	moved := "<moveFrom>" + run("100") + "</moveFrom><moveTo>" + run("250") + "</moveTo>"
	long := strings.Repeat("a", 97)
	shape := func(id, content string) string {
		return `<wsp><cNvPr id="` + id + `"/><txbx><txbxContent>` + para(content) + "</txbxContent></txbx></wsp>"
	}
	const connector = `<wsp><cNvCnPr><stCxn id="2"/><endCxn id="3"/></cNvCnPr></wsp>`
	return map[string]example{
		"replacement": quotedAlike(para(run("Pay "), replaced, run(" euros")), "Pay [deleted: 100][inserted: 250] euros"),
		"move":        quotedAlike(para(moved), "[moved away: 100][moved here: 250]"),
		"one digit":   quotedAlike(para(run("10"), deleted("0")), "10[deleted: 0]"),
		"split runs":  quotedAlike(para(deleted("1"), deleted("0"), inserted("2"), inserted("5")), "[deleted: 10][inserted: 25]"),
		"withdrawn":   quotedAlike(para(`<ins author="Ann">`, deleted("1"), run("2"), "</ins>"), "[inserted by Ann: [deleted: 1]2]"),
		"struck":      quotedAlike(para(runWith("<strike/>", "100"), run("250"), runWith("<vanish/>", "0")), "~~100~~250[hidden: 0]"),
		"exponent":    quotedAlike(para(run("10"), runWith(`<vertAlign val="superscript"/>`, "6")), "10<sup>6</sup>"),
		"paragraphs":  commented(para(deleted("100"))+para(inserted("250")), "[deleted: 100]\n\n[inserted: 250]", "[deleted: 100] [inserted: 250]"),
		"truncated":   commented(para(run(long), deleted("äöü"), inserted("x")), long+"[deleted: äöü][inserted: x]", long+"[deleted: ä…]"),
		"text box": commented(para("<del>", wordDrawing("anchor", shape("2", run("100"))), "</del>", run("250")),
			"250\n\n[deleted: [text box]]\n[deleted: > 100]", "[deleted: 100] 250"),
		"link": {
			file: wordFile(para(complexField("", `HYPERLINK "https://example.com/`+changedCode("100", "250")+`"`, replaced))),
			want: "[deleted: [100](https://example.com/100)][inserted: [250](https://example.com/250)]",
		},
		"field without a result": {
			file: wordFile(para(complexField("", "PAGEREF "+changedCode("old", "new"), ""))),
			want: "[field: PAGEREF new]",
		},
		"connected shapes": {
			file: wordFile(para(wordDrawing("anchor", "<wgp>"+shape("2", moved)+shape("3", replaced)+connector+"</wgp>"))),
			want: "[text box]\n> [moved away: 100][moved here: 250]\n\n[text box]\n> [deleted: 100][inserted: 250]\n\n" + `[line: "250" — "250"]`,
		},
		"unknown element": {
			file:  wordFile(para(run("Pay "), "<novel>", replaced, "</novel>")),
			want:  "Pay [unknown element: <novel> [deleted: 100] [inserted: 250]]\n\n[not shown: 1 unknown element]",
			warns: true,
		},
	}
}

func TestWord_SeparatesDeletedAndInsertedText(t *testing.T) { checkExamples(t, wordChangeExamples()) }

func TestWord_KeepsWhatOnlyResemblesAReplacement(t *testing.T) {
	link := complexField("", `HYPERLINK "https://example.com"`, run("Terms"))
	const shown = "[Terms](https://example.com)"
	long := strings.Repeat("ä", 50)
	checkExamples(t, map[string]example{
		"split number":    quotedAlike(para(run("100"), runWith("<b/>", "250")), "100250"),
		"tracked format":  quotedAlike(para(run("100"), runWith("<rPrChange><rPr><strike/></rPr></rPrChange>", "250")), "100250"),
		"typed mark":      quotedAlike(para(run("[deleted: 100]250")), "[deleted: 100]250"),
		"insertion alone": commented(para(run("100"), inserted("250")), "100[inserted: 250]", "100250"),
		"change outside":  commented(para(run("Pay "), `<commentRangeEnd id="1"/>`, deleted("100")), "Pay [deleted: 100]", "Pay"),
		"truncated":       commented(para(run(long+"ö")), long+"ö", long+"…"),
		"quoted link":     commented(para(link), shown, "Terms"),
		"deleted link":    {file: wordFile(para("<del>", link, "</del>")), want: "[deleted: " + shown + "]"},
		"inserted link":   {file: wordFile(para("<ins>", link, "</ins>")), want: "[inserted: " + shown + "]"},
		"withdrawn link":  {file: wordFile(para("<ins><del>", link, "</del></ins>")), want: "[inserted: [deleted: " + shown + "]]"},
	})
}
