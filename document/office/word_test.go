package office

import (
	"strings"
	"testing"
)

func complexField(data, code, result string) string {
	return `<r><fldChar fldCharType="begin">` + data + `</fldChar></r><r><instrText>` + code + `</instrText></r>` +
		`<r><fldChar fldCharType="separate"/></r>` + result + `<r><fldChar fldCharType="end"/></r>`
}

func wordCell(properties, text string) string {
	return "<tc><tcPr>" + properties + "</tcPr>" + para(run(text)) + "</tc>"
}

func wordDrawing(frame, content string) string {
	return "<r><drawing><" + frame + `><docPr id="1"/><graphic><graphicData>` + content + "</graphicData></graphic></" + frame + "></drawing></r>"
}

func wordTextExamples() map[string]example {
	const raised = `<vertAlign val="superscript"/>`
	const logo = `<pic><nvPicPr><cNvPr descr="Our logo"/></nvPicPr></pic>`
	textBox := "<txbxContent>" + para(run("Aside")) + "</txbxContent>"
	return map[string]example{
		"exponent and index": {
			file: wordFile(para(run("10"), runWith(raised, "1"), runWith(raised, "2"), run(" H"), runWith(`<position val="-6"/>`, "2"), run("O"))),
			want: "10<sup>12</sup> H<sub>2</sub>O",
		},
		"formats without a meaning": {
			file: wordFile(para(runWith("<b/>", "1"), runWith(`<strike val="0"/><vanish val="false"/>`, "0"), runWith(`<position val="1"/>`, "0"))),
			want: "100",
		},
		"equation": {
			file: wordFile(para(run("3"), "<oMath><f><num>", run("1"), "</num><den><rad><deg/><e>", run("2"), "</e></rad></den></f></oMath>")),
			want: `3$\frac{1}{\sqrt{2}}$`,
		},
		"matrix": {
			file: wordFile(para(`<oMath><d><dPr><begChr val="["/><endChr val=""/></dPr><e><m><mr><e>`, run("1"), "</e><e>", run("2"), "</e></mr></m></e></d></oMath>")),
			want: `$[\begin{matrix}1 & 2\end{matrix}$`,
		},
		"symbols": {
			file: wordFile(para(run("5 "), `<r><sym font="Symbol" char="F06D"/></r>`, run("g "), runWith(`<rFonts ascii="Symbol"/>`, "³ 2 µW"),
				runWith(`<rFonts ascii="Segoe UI Symbol"/>`, " m "), `<r><sym font="Wingdings" char="F0FC"/></r>`)),
			want: "5 µg ≥ 2 µΩ m ✓",
		},
		"unknown symbol": {
			file:  wordFile(para(run("5"), `<r><sym font="Dingbats" char="F041"/></r>`, run("0"))),
			want:  "5[symbol: Dingbats 41]0\n\n[not shown: 1 symbol]",
			warns: true,
		},
		"struck and hidden": {
			file: wordFile(para(runWith("<strike/>", "9"), runWith("<dstrike/>", "00 "), run("950"), runWith("<vanish/>", " at cost"))),
			want: "~~900~~ 950 [hidden: at cost]",
		},
		"hidden by a style": {
			file: wordFile(para(`<pPr><pStyle val="b"/></pPr>`, run("secret"), runWith(`<vanish val="0"/>`, " open"))).add(wordMain, "styles", "word/styles.xml", "styles",
				`<style styleId="a"><basedOn val="b"/><rPr><vanish/></rPr></style><style styleId="b"><basedOn val="a"/></style>`),
			want: "[hidden: secret] open",
		},
		"text that looks like Markdown": {
			file: wordFile(para(run("# of ~~items~~")) + para(run("#1 is ~5"))),
			want: `\# of \~\~items\~\~` + "\n\n#1 is ~5",
		},
		"tracked changes": {
			file: wordFile(para(`<del author="Ann"><r><delText>10</delText></r></del><ins author="Ann">`, run("20"), `</ins><moveFrom>`, run(" days"), "</moveFrom>")),
			want: "[deleted by Ann: 10][inserted by Ann: 20] [moved away: days]",
		},
		"marks across line breaks": {
			file: wordFile(para(`<del author="Ann"><r><delText>Pay to</delText><br/><delText>DE11</delText></r><r><cr/><br/></r>`,
				runWith("<strike/>", "now&#10;or never"), "</del>", run(" DE22"), runWith("<vanish/>", " at&#10;cost"))),
			want: "[deleted by Ann: Pay to]\n[deleted by Ann: DE11]\n\n[deleted by Ann: ~~now~~]\n[deleted by Ann: ~~or never~~] DE22 [hidden: at]\n[hidden: cost]",
		},
		"deleted text box": {
			file: wordFile(para("<del><r><pict><shape><textbox>", textBox, "</textbox></shape></pict></r></del>")),
			want: "[deleted: [text box]]\n[deleted: > Aside]",
		},
		"form fields": {
			file: wordFile(para(
				complexField(`<ffData><checkBox><default val="0"/><checked/></checkBox></ffData>`, "FORMCHECKBOX", ""),
				complexField(`<ffData><checkBox><default val="1"/><checked val="0"/></checkBox></ffData>`, "FORMCHECKBOX", ""),
				complexField(`<ffData><ddList><result val="1"/><listEntry val="Red"/><listEntry val="Blue"/></ddList></ffData>`, "FORMDROPDOWN", ""))),
			want: "☒☐[drop-down: Blue]",
		},
		"content controls": {
			file: wordFile(para(`<sdt><sdtPr><checkbox><checked val="1"/></checkbox></sdtPr><sdtContent/></sdt>`,
				`<sdt><sdtPr><showingPlcHdr/><dropDownList/></sdtPr><sdtContent>`, run(" Choose"), `</sdtContent></sdt>`,
				`<sdt><sdtPr><dropDownList lastValue="b"><listItem displayText="Blue" value="b"/></dropDownList></sdtPr></sdt>`)),
			want: "☒ [not filled in: Choose][drop-down: Blue]",
		},
		"links": {
			file: wordFile(para(`<hyperlink r:id="terms" anchor="fees">`, run("Ter"), run("ms"), `</hyperlink><hyperlink anchor="_Toc1">`, run(" and "), "</hyperlink>",
				complexField("", ` HYPERLINK "https://example.com/a b" \o "tip"`, run("more")))).link(wordMain, "hyperlink", "https://example.com/terms"),
			want: "[Terms](https://example.com/terms#fees) and [more](<https://example.com/a b>)",
		},
		"fields": {
			file:  wordFile(para(complexField("", "REF total", run("12 ")), complexField("", `XE "fees"`, ""), complexField("", `EQ \f(1,2)`, ""))),
			want:  "12 [uncalculated field: EQ \\f(1,2)]\n\n[not shown: 1 uncalculated field]",
			warns: true,
		},
		"phonetic guide": {
			file: wordFile(para("<r><ruby><rubyPr/><rt>", run("とうきょう"), "</rt><rubyBase>", run("東京"), "</rubyBase></ruby></r>")),
			want: "東京(とうきょう)",
		},
		"notes and comments": {
			file: wordFile(para(run("Pay "), `<commentRangeStart id="7"/>`, run("950"), `<commentRangeEnd id="7"/><r><commentReference id="7"/></r>`,
				`<r><rPr>`+raised+`</rPr><footnoteReference id="5"/></r>`)).
				add(wordMain, "footnotes", "word/footnotes.xml", "footnotes", `<footnote type="separator" id="0"/><footnote id="5">`+para(run("Net"))+"</footnote>").
				add(wordMain, "comments", "word/comments.xml", "comments", `<comment id="7" author="Ann">`+para(run("Too much"))+"</comment>"),
			want: "Pay 950[comment 1][^1]\n\n[^1]: Net\n\n[comment 1 by Ann on \"950\"] Too much",
		},
		"text box with a copy for older programs": {
			file: wordFile(para(run("10"), `<AlternateContent><Choice Requires="wps">`, wordDrawing("anchor", "<wsp><txbx>"+textBox+"</txbx></wsp>"),
				"</Choice><Fallback><r><pict><shape><textbox>", textBox, "</textbox></shape></pict></r></Fallback></AlternateContent>", run("0"))),
			want: "100\n\n[text box]\n> Aside",
		},
		"logo": {
			file: wordFile(para(wordDrawing("inline", logo), run(" Acme"))),
			want: "[picture: Our logo] Acme\n\n[not shown: 1 picture]",
		},
		"scan": {
			file:  wordFile(para(wordDrawing("inline", "<pic/>"))),
			want:  "[picture]\n\n[not shown: 1 picture]",
			warns: true,
		},
		"embedded object": {
			file:  wordFile(para(run("See "), wordDrawing("inline", "<pic/>"), wordDrawing("inline", "<pic/>"), `<r><object><shape/><OLEObject ProgID="Excel.Sheet.12"/></object></r>`)),
			want:  "See [picture][picture][embedded object: Excel.Sheet.12]\n\n[not shown: 2 pictures, 1 embedded object]",
			warns: true,
		},
		"missing footer": {
			file:  wordFile(para(run("Text"))).link(wordMain, "footer", "word/footer.xml"),
			want:  "Text\n\n[not shown: 1 damaged part]",
			warns: true,
		},
	}
}

func wordBlockExamples() map[string]example {
	styled := func(style, text string) string { return paraWith(`<pStyle val="`+style+`"/>`, text) }
	return map[string]example{
		"headings in any language": {
			file: wordFile(styled("berschrift2", "Zwei")+styled("Own", "Own")+styled("Contents", "Plain")+paraWith(`<outlineLvl val="2"/>`, "Three")).
				add(wordMain, "styles", "word/styles.xml", "styles", `<style styleId="berschrift2"><name val="heading 2"/></style>`+
					`<style styleId="Own"><basedOn val="berschrift2"/></style>`+
					`<style styleId="Contents"><basedOn val="berschrift2"/><pPr><outlineLvl val="9"/></pPr></style>`),
			want: "## Zwei\n\n## Own\n\nPlain\n\n### Three",
		},
		"cells stay under their headings": {
			file: wordFile("<tbl><tr>" + wordCell(`<vMerge val="restart"/>`, "City") + wordCell(`<gridSpan val="2"/>`, "Sales") + "</tr>" +
				"<tr>" + wordCell("<vMerge/>", "") + wordCell("", "Q1") + "<sdt><sdtContent>" + wordCell("", "Q2") + "</sdtContent></sdt></tr>" +
				`<tr><trPr><gridBefore val="1"/></trPr>` + wordCell("", "7") + "</tr>" +
				`<tr><trPr><del author="Ann"/></trPr>` + wordCell("", "Oslo") + "</tr></tbl>"),
			want: "| City | Sales | [merged with left] |\n| --- | --- | --- |\n| [merged with above] | Q1 | Q2 |\n| | 7 | |\n| [deleted by Ann: Oslo] | | |",
		},
		"table in a table": {
			file: wordFile("<tbl><tr><tc><tbl><tr>" + wordCell("", "1") + wordCell("", "2") + "</tr></tbl></tc></tr></tbl>"),
			want: "| <table><tr><td>1</td><td>2</td></tr></table> |\n| --- |",
		},
	}
}

func TestWord_TextKeepsItsMeaning(t *testing.T) { checkExamples(t, wordTextExamples()) }

func TestWord_BlocksKeepTheirStructure(t *testing.T) { checkExamples(t, wordBlockExamples()) }

func TestWord_NumbersLists(t *testing.T) {
	in := func(list, level string) string {
		return paraWith(`<numPr><ilvl val="`+level+`"/><numId val="`+list+`"/></numPr>`, "x")
	}
	styled := paraWith(`<pStyle val="ListNumber"/>`, "x")
	body := styled + paraWith(`<pStyle val="ListNumber"/><numPr><numId val="0"/></numPr>`, "x") +
		`<p><pPr><pStyle val="ListNumber"/><rPr><del/></rPr></pPr></p>` + styled + paraWith(`<pStyle val="ListBullet2"/>`, "x") +
		in("90", "0") + in("90", "1") + in("90", "1") + in("90", "0") + in("90", "1") + in("91", "0") + in("92", "0") + in("92", "0") + in("93", "0") + in("90", "0") + in("90", "1") + in("99", "0") +
		`<tbl><tr><tc>` + styled + `</tc></tr></tbl>`
	const definitions = `<abstractNum abstractNumId="50">` +
		`<lvl ilvl="0"><start val="3"/><numFmt val="upperRoman"/><lvlText val="%1."/></lvl>` +
		`<lvl ilvl="1"><start val="1"/><numFmt val="lowerLetter"/><lvlText val="%1(%2)"/></lvl></abstractNum>` +
		`<num numId="90"><abstractNumId val="50"/></num><num numId="91"><abstractNumId val="50"/></num>` +
		`<num numId="92"><abstractNumId val="50"/><lvlOverride ilvl="0"><startOverride val="1"/></lvlOverride></num>` +
		`<num numId="93"><abstractNumId val="50"/><lvlOverride ilvl="0"><startOverride val="7"/></lvlOverride></num>`
	f := unpack(t, "python.docx").
		replace(t, wordMain, "<w:body>", "<w:body>"+body).
		replace(t, "word/numbering.xml", "</w:numbering>", definitions+"</w:numbering>")
	got, err := read(t.Context(), f.pack())
	const want = "1. x\n\nx\n\n2. x\n    - x\nIII. x\n    III(a) x\n    III(b) x\nIV. x\n    IV(a) x\nV. x\nI. x\nII. x\nVII. x\nVIII. x\n    VIII(a) x\n- x\n\n| 3. x |\n| --- |\n\n# Report"
	if err != nil || !strings.HasPrefix(string(got.Text), want) {
		t.Errorf("got %q, %v", got.Text, err)
	}
	got, err = read(t.Context(), f.replace(t, "word/numbering.xml", "<w:abstractNum ", "<< ").pack())
	if err != nil || !strings.HasPrefix(string(got.Text), "- x\n") || got.Warning != "not shown: 1 damaged part" {
		t.Errorf("with damaged definitions: %+v, %v", got, err)
	}
}
