package office

import (
	"encoding/csv"
	"fmt"
	"html"
	"maps"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func textCell(reference, text string) string {
	return `<c r="` + reference + `" t="inlineStr"><is><t>` + text + "</t></is></c>"
}

func richCell(vm string) string { return `<c t="e" vm="` + vm + `"><v>#VALUE!</v></c>` }

func richBlock(index string) string {
	return `<bk><extLst><ext><rvb i="` + index + `"/></ext></extLst></bk>`
}

func sheetExamples(t testing.TB) map[string]example {
	const title = "[sheet \"S\"]\n"
	const array = `<row><c><f t="array" ref="A1:B2">X1:Y2*2</f><v>0</v></c><c><v>0</v></c><c><v>0</v></c></row>` +
		`<row><c><v>0</v></c><c><v>7</v></c><c><v>0</v></c></row>`
	return map[string]example{
		"styles": {
			file: sheetFile(`<row><c s="1"><v>4006381333931</v></c><c s="2"><v>900</v></c><c s="3"><v>46083</v></c><c s="4" t="str"><v>ü</v></c></row>`, "").
				add(bookMain, "styles", "xl/styles.xml", "styleSheet", `<fonts><font/><font><strike/></font><font><name val="Wingdings"/></font></fonts>`+
					`<cellXfs><xf/><xf numFmtId="0"/><xf fontId="1"/><xf numFmtId="16"/><xf fontId="2"/></cellXfs>`),
			want: title + "4006381333931,~~900~~,2026-03-02,✓",
		},
		"dates from 1904": {
			file: sheetFile("<row><c><v>1</v></c></row>", "").
				add(bookMain, "styles", "xl/styles.xml", "styleSheet", `<cellXfs><xf numFmtId="14"/></cellXfs>`).
				replace(t, bookMain, "<sheets>", `<workbookPr date1904="1"/><sheets>`),
			want: title + "1904-01-02",
		},
		"shared strings": {
			file: sheetFile(`<row><c t="s"><v>0</v></c><c t="s"><v>1</v></c><c t="s"><v>2</v></c></row>`, "").add(bookMain, "sharedStrings", "xl/strings.xml", "sst",
				"<si>"+run("10")+runWith(`<vertAlign val="superscript"/>`, "6")+"</si><si><t>東京</t><rPh><t>トウキョウ</t></rPh></si>"+
					"<si><t>a_x000D_\nb _x005F_x0041_ max_x</t></si>"),
			want: title + "10<sup>6</sup>,東京,\"a\nb _x0041_ max_x\"\n\n[not shown: 1 phonetic guide]",
		},
		"hidden, merged and linked": {
			file: sheetFile(`<row r="1">`+textCell("B1", "Sales")+`</row><row r="2" hidden="1">`+textCell("B2", "Shop")+textCell("C2", "7")+"</row>",
				`<cols><col min="3" max="3" hidden="1"/><col min="9" max="16384" hidden="1"/></cols>`+
					`<mergeCells><mergeCell ref="B1:C1"/></mergeCells><hyperlinks><hyperlink ref="B2" r:id="shop"/></hyperlinks>`).
				link(firstSheet, "hyperlink", "https://example.com/shop"),
			want: title + "[hidden columns: C]\n,Sales [merged B1:C1]\n[hidden row] ,[Shop](https://example.com/shop),7",
		},
		"line breaks in a hidden row": {
			file: sheetFile(`<row r="1" hidden="1">`+textCell("A1", "Pay to&#10;DE11")+textCell("B1", "7")+`</row><row r="2">`+textCell("A2", "Pay to&#10;DE22")+"</row>", ""),
			want: title + "[hidden row] \"Pay to\n[hidden row] DE11\",7\n\"Pay to\nDE22\"",
		},
		"names and conditional formats": {
			file: sheetFile("<row><c><v>7</v></c></row>", "<conditionalFormatting/>").
				replace(t, bookMain, "</sheets>", `</sheets><definedNames><definedName name="Rate"/><definedName name="_xlnm.Print_Area"/></definedNames>`),
			want: title + "7\n\n[not shown: 1 conditional format, 1 named range]",
		},
		"distant cells": {
			file: sheetFile(`<row r="1">`+textCell("A1", "a")+textCell("XFD1", "b")+`</row><row r="1048576">`+textCell("XFD1048576", "c")+"</row>", ""),
			want: title + "a,[XFD1] b\n[rows 2 to 1048575 are empty]\n[XFD1048576] c",
		},
		"wide table": {
			file: sheetFile("<row>"+strings.Repeat("<c><v>1</v></c>", 40)+"</row><row>"+textCell("AN2", "x")+"</row>", ""),
			want: title + strings.Repeat("1,", 39) + "1\n" + strings.Repeat(",", 39) + "x",
		},
		"formulas": {
			file: sheetFile(`<row><c><f t="shared" si="0">X1*2</f></c><c><f t="shared" si="0"/></c><c t="e"><f>1/0</f><v>#DIV/0!</v></c><c><f>1-1</f><v>0</v></c></row>`, ""),
			want: title + "=X1*2,[formula filled from A1],#DIV/0!,0",
		},
		"newer errors, and a picture in a cell": {
			file: sheetFile(`<row>`+richCell("1")+richCell("2")+richCell("3")+richCell("9")+`<c t="e"><v>#VALUE!</v></c></row>`, "").
				add(bookMain, "sheetMetadata", "xl/metadata.xml", "metadata",
					`<metadataTypes><metadataType name="XLDAPR"/><metadataType name="XLRICHVALUE"/></metadataTypes>`+
						`<futureMetadata name="XLDAPR"><bk/></futureMetadata>`+
						`<futureMetadata name="XLRICHVALUE">`+richBlock("2")+richBlock("0")+richBlock("1")+`</futureMetadata>`+
						`<valueMetadata><bk><rc t="2" v="1"/></bk><bk><rc t="2" v="0"/></bk><bk><rc t="2" v="2"/></bk></valueMetadata>`).
				add(bookMain, "rdRichValueStructure", "xl/structures.xml", "rvStructures",
					`<s t="_error"><k n="colOffset"/><k n="errorType"/></s><s t="_localImage"><k n="id"/></s><s t="_error"><k n="errorType"/></s>`).
				add(bookMain, "rdRichValue", "xl/values.xml", "rvData", `<rv s="0"><v>0</v><v>8</v></rv><rv s="1"><v>8</v></rv><rv s="2"><v>13</v></rv>`),
			want:  title + "#SPILL!,#CALC!,[embedded object],[embedded object],#VALUE!\n\n[not shown: 2 embedded objects]",
			warns: true,
		},
		"formulas of the type text": {
			file: sheetFile(`<row><c t="str"><f>A2*B2</f></c><c t="str"><f>""</f><v/></c><c t="inlineStr"><f>X1</f><is><t>end</t></is></c></row>`, ""),
			want: title + "=A2*B2,,end",
		},
		"uncalculated array formula": {
			file: sheetFile(array+`<row><c><v>0</v></c></row>`, "").replace(t, bookMain, "</sheets>", `</sheets><calcPr fullCalcOnLoad="1"/>`),
			want: title + "=X1:Y2*2 [fills A1:B2],[array formula in A1],0\n[array formula in A1],7,0\n0",
		},
		"calculated array formula": {file: sheetFile(array, ""), want: title + "0,0,0\n0,7,0"},
		"parts at the root": {
			file: file{}.
				add("", "officeDocument", "book.xml", "workbook", `<sheets><sheet name="S" r:id="sheet.xml"/></sheets>`).
				add("book.xml", "worksheet", "sheet.xml", "worksheet", "<sheetData><row>"+textCell("A1", "Alby")+"</row></sheetData>"),
			want: title + "Alby",
		},
		"link from a formula": {
			file: sheetFile(`<row><c t="str"><f>HYPERLINK("https://example.com/a","Shop")</f><v>Shop</v></c></row>`, ""),
			want: title + "[Shop](https://example.com/a)",
		},
		"comments, controls and a footer": {
			file: sheetFile("", `<headerFooter><oddFooter>&amp;L&amp;"Arial"&amp;12R&amp;&amp;D&amp;R&amp;P</oddFooter></headerFooter><legacyDrawing r:id="controls.vml"/>`).
				add(firstSheet, "vmlDrawing", "xl/controls.vml", "xml", `<shape><ClientData ObjectType="Note"/></shape><shape><textbox>Paid<br></textbox>`+
					`<ClientData ObjectType="Checkbox"><Anchor>1, 0, 2, 0, 3, 0, 4, 0</Anchor><Checked>1</Checked></ClientData></shape>`).
				add(firstSheet, "comments", "xl/comments.xml", "comments",
					`<authors><author>Ann</author></authors><commentList><comment ref="B2" authorId="0"><text>`+run("Why?")+"</text></comment></commentList>"),
			want: title + "\n[footer] R&D [page]\n\n[at B3] ☒ Paid\n\n[comment by Ann on B2] Why?",
		},
	}
}

func TestSheets_KeepTheirMeaning(t *testing.T) { checkExamples(t, sheetExamples(t)) }

// The position of each cell can be recovered from the text, whose length follows the number of cells.
func TestSheets_CellsKeepTheirPlaces(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		place := rapid.Custom(func(rt *rapid.T) address {
			column := rapid.OneOf(rapid.IntRange(1, 40), rapid.IntRange(1, maxColumns)).Draw(rt, "column")
			return address{rapid.IntRange(1, 3).Draw(rt, "row"), column}
		})
		want := rapid.MapOfN(place, rapid.StringMatching(`[a-z][a-z,"|]{0,4}`), 1, 30).Draw(rt, "cells")
		var rows strings.Builder
		for at, text := range want {
			fmt.Fprintf(&rows, `<row r="%d">%s</row>`, at.row, textCell(at.String(), html.EscapeString(text)))
		}
		result, err := read(t.Context(), sheetFile(rows.String(), "").pack())
		if err != nil || len(result.Text) > 50*(len(want)+1) {
			rt.Fatalf("got %d bytes, %v", len(result.Text), err)
		}
		got := map[address]string{}
		for row, text := range strings.Split(string(result.Text), "\n")[1:] {
			fields, _ := csv.NewReader(strings.NewReader(text)).Read()
			at := address{row: row + 1}
			for _, field := range fields {
				at.column++
				if reference, rest, found := strings.Cut(field, "] "); found {
					at, _ = parseAddress(reference[1:])
					field = rest
				}
				if field != "" {
					got[at] = field
				}
			}
		}
		if !maps.Equal(got, want) {
			rt.Fatalf("the text is\n%s", result.Text)
		}
	})
}
