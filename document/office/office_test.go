package office

import (
	"archive/zip"
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/content"
	"github.com/psych-systems/psych-go/internal/core/filename"
)

// openpyxl, XlsxWriter, python-docx and python-pptx wrote the files, and LibreOffice saved three of them again.
func TestRead_FilesOfOtherPrograms(t *testing.T) {
	const document = "# Report\n\nSales in Łódź rose\tby 5%.\nNext line.\n\n- First\n\n" +
		"| City | Q1 | Q2 |\n| --- | --- | --- |\n| A\\|B | | 7<br>est. |\n| Sum | [merged with left] | 7 |\n\nThe end.\n\n[footer]\n\nConfidential\n"
	const slides = "[slide 1]\n\n# Agenda\n\n- One\n- Two\n\n[notes]\n\nSpeak slowly.\n\n" +
		"[slide 2]\n\n# Figures\n\n| City | Sales |\n| --- | --- |\n| Łódź | 120 |\n"
	const sheets = "[sheet \"Sales\"]\nCity,Day,Amount,Share,Code,Paid\n\"Łódź, PL\",2026-03-02,1234.5 zł,25.6%,00042,TRUE\n" +
		"\"Two\nlines\",2026-03-04T14:30:00,0.3,,007,FALSE\n\nTotal,,=SUM(C2:C3)\n[rows 6 to 39 are empty]\nEnd\n\n[hidden sheet \"Rates\"]\n,1.5\n"
	const plan = "[sheet \"Plan\"]\n2,3,=A1*B1\n2026-03-02\n\n[sheet \"Chart\"]\n\n" +
		"[chart]\n> Type: bar\n>\n> | | Series 1 |\n> | --- | --- |\n> | | 2 |\n> | | 3 |\n"
	for name, want := range map[string]string{
		"python.docx":      document,
		"libreoffice.docx": document,
		"python.pptx":      slides,
		"libreoffice.pptx": slides,
		"openpyxl.xlsx":    sheets,
		"libreoffice.xlsx": strings.Replace(sheets, "=SUM(C2:C3)", "1234.8", 1),
		"xlsxwriter.xlsx":  plan,
	} {
		data := fixture(t, name)
		account := membudget.New(1<<30).Open("acme", "")
		got, err := read(membudget.With(t.Context(), account), data)
		if err != nil || string(got.Text) != want || got.Warning != "" || account.Used() != int64(len(got.Text)) {
			t.Errorf("%s: err = %v, warning = %q, %d bytes stay charged, and the text is\n%s\nwant\n%s", name, err, got.Warning, account.Used(), got.Text, want)
		}
		account.Close()
		if got := content.Binary(data, "", "", "").MediaType; got != filename.MediaType(name) {
			t.Errorf("%s has the type %s", name, got)
		}
	}
}

func TestRead_FileWithoutTextHasOnlyNotes(t *testing.T) {
	got, err := read(t.Context(), wordFile(para()).pack())
	if err != nil || string(got.Text) != "[the file has no text]\n" || got.NoteBytes != len(got.Text) {
		t.Errorf("got %q with %d bytes of notes, %v", got.Text, got.NoteBytes, err)
	}
}

// An element that the reader has never heard of is reported, with its text, wherever a file may have content.
func TestRead_ReportsUnknownMarkup(t *testing.T) {
	const slot = "<!--slot-->"
	const text = "<r>" + slot + "<t>1</t>" + slot + "</r>" + slot
	const cell = "<tr>" + slot + "<tc>%s</tc></tr>"
	for name, f := range map[string]file{
		wordMain: wordFile(slot + para(text, "<hyperlink>", slot, "</hyperlink><oMath>", text, "</oMath>") + "<tbl>" + slot + fmt.Sprintf(cell, slot) + "</tbl>" +
			para(wordDrawing("inline", slot+"<wsp>"+slot+"</wsp>"), "<r><pict>", slot, "<shape>", slot, "</shape></pict></r>")),
		firstSlide: slideFile(slot + "<grpSp>" + slot + slideShape("1", "", slot+para(text)) + "</grpSp>" +
			slideFrame(slot+"<tbl>"+slot+fmt.Sprintf(cell, "<txBody>"+slot+"</txBody>")+"</tbl>")),
		firstSheet: sheetFile(slot+"<row>"+slot+`<c t="inlineStr">`+slot+"<is>"+slot+"<t>1</t></is></c></row>", slot),
	} {
		pieces := strings.Split(f[name], slot)
		for i := 1; i < len(pieces); i++ {
			f[name] = strings.Join(pieces[:i], "") + "<novel><t>inside</t></novel>" + strings.Join(pieces[i:], "")
			got, err := read(t.Context(), f.pack())
			if err != nil || !bytes.Contains(got.Text, []byte("[unknown element: <novel> inside]")) || !strings.Contains(got.Warning, "1 unknown element") {
				t.Errorf("%s\ngives %+v, %v", f[name], got, err)
			}
		}
	}
}

// However a paragraph is split into runs, each character keeps its order and exactly its own marks.
func TestRead_MarksEncloseTheirText(t *testing.T) {
	properties := map[string]string{"struck": "<strike/>", "hidden": "<vanish/>", "raised": `<vertAlign val="superscript"/>`}
	switches := map[string]string{"~~": "struck", "[hidden: ": "hidden", "]": "hidden", "<sup>": "raised", "</sup>": "raised"}
	tokens := regexp.MustCompile(`~~|\[hidden: |\]|</?sup>|\d`)
	rapid.Check(t, func(rt *rapid.T) {
		var runs, want []string
		for range rapid.IntRange(1, 8).Draw(rt, "runs") {
			text := rapid.StringMatching(` ?[0-9]{1,3} ?`).Draw(rt, "text")
			active := map[string]bool{}
			markup := ""
			for _, name := range slices.Sorted(maps.Keys(properties)) {
				active[name] = rapid.Bool().Draw(rt, name)
				if active[name] {
					markup += properties[name]
				}
			}
			runs = append(runs, runWith(markup, text))
			for _, digit := range strings.TrimSpace(text) {
				want = append(want, fmt.Sprint(string(digit), active))
			}
		}
		result, err := read(t.Context(), wordFile(para(runs...)).pack())
		var got []string
		active := map[string]bool{"struck": false, "hidden": false, "raised": false}
		for _, token := range tokens.FindAllString(string(result.Text), -1) {
			if name := switches[token]; name != "" {
				active[name] = !active[name]
			} else {
				got = append(got, fmt.Sprint(token, active))
			}
		}
		if err != nil || !slices.Equal(got, want) {
			rt.Fatalf("%s gives %q, %v", runs, result.Text, err)
		}
	})
}

func TestRead_RejectsDamagedAndOversizedFiles(t *testing.T) {
	var bomb bytes.Buffer
	writer := zip.NewWriter(&bomb)
	_, _ = writer.CreateRaw(&zip.FileHeader{Name: wordMain, Method: zip.Deflate, UncompressedSize64: maxUnpacked + 1})
	_ = writer.Close()
	longURL := "https://example.com/" + strings.Repeat("x", 500_000)
	repeatedURL := wordFile(strings.Repeat(para(`<hyperlink r:id="a"/>`, run("x")), 1000)).link(wordMain, "hyperlink", longURL+"/a")
	for name, test := range map[string]struct {
		data []byte
		want error
	}{
		"cut off":        {fixture(t, "python.docx")[:5000], errDamaged},
		"oversized":      {bomb.Bytes(), errTooLarge},
		"password":       {[]byte("\xD0\xCF\x11\xE0\xA1\xB1\x1A\xE1"), content.ErrLockedOffice},
		"invalid XML":    {wordFile("<p>").pack(), errDamaged},
		"deep nesting":   {wordFile(strings.Repeat("<a>", 300) + strings.Repeat("</a>", 300)).pack(), errTooComplex},
		"huge tag":       {wordFile("<a " + strings.Repeat(`a="" `, 300_000) + "/>").pack(), errTooComplex},
		"huge grid":      {wordFile("<tbl><tr>" + strings.Repeat("<tc/>", 10_000) + "</tr>" + strings.Repeat("<tr/>", 10_000) + "</tbl>").pack(), errTooComplex},
		"repeated URL":   {repeatedURL.pack(), errTooComplex},
		"invalid sheet":  {sheetFile("<row>", "").pack(), errDamaged},
		"invalid styles": {sheetFile("", "").add(bookMain, "styles", "xl/styles.xml", "styleSheet", "<").pack(), errDamaged},
		"repeated sheet": {unpack(t, "openpyxl.xlsx").replace(t, bookMain, `r:id="rId2"`, `r:id="rId1"`).pack(), errDamaged},
	} {
		if got, err := read(t.Context(), test.data); !errors.Is(err, test.want) {
			t.Errorf("%s: got %.100q, %v", name, got.Text, err)
		}
	}
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := read(cancelled, fixture(t, "python.docx")); !errors.Is(err, context.Canceled) {
		t.Errorf("after cancellation, err = %v", err)
	}
}

func TestRead_LimitsTheText(t *testing.T) {
	long := strings.Repeat("é", maxText/64)
	for name, f := range map[string]file{
		"one paragraph": wordFile(para(run("x"), strings.Repeat(run(long), 33))),
		"a shared string": sheetFile("<row>"+strings.Repeat(`<c t="s"><v>0</v></c>`, 10_000)+"</row>", "").
			add(bookMain, "sharedStrings", "xl/strings.xml", "sst", "<si><t>"+long+"</t></si>"),
	} {
		got, err := read(t.Context(), f.pack())
		if err != nil || len(got.Text) > maxText+100 || !bytes.HasSuffix(got.Text, []byte("é\n[truncated: the text exceeds 16 MiB]\n")) || got.Warning == "" {
			t.Errorf("%s: got %d bytes, the warning %q, and %v", name, len(got.Text), got.Warning, err)
		}
	}
}

// sparseWorkbook returns 500 sheets that each have their first and their last cell.
func sparseWorkbook() []byte {
	f := file{}
	var list strings.Builder
	for i := range 500 {
		fmt.Fprintf(&list, `<sheet name="S%d" r:id="%d.xml"/>`, i, i)
		rows := fmt.Sprintf(`<row r="1"><c><v>1</v></c></row><row r="%d"><c r="XFD%[1]d"><v>2</v></c></row>`, maxRows)
		f.add(bookMain, "worksheet", fmt.Sprintf("xl/%d.xml", i), "worksheet", "<sheetData>"+rows+"</sheetData>")
	}
	return f.add("", "officeDocument", bookMain, "workbook", "<sheets>"+list.String()+"</sheets>").pack()
}

func TestRead_SparseSheetsStayShort(t *testing.T) {
	got, err := read(t.Context(), sparseWorkbook())
	if err != nil || len(got.Text) > 500*100 || bytes.Count(got.Text, []byte("[XFD1048576] 2")) != 500 {
		t.Errorf("got %d bytes, %v", len(got.Text), err)
	}
}

// FuzzRead changes the XML of a file, which the checksums of an archive would protect. Its input has the name and the
// content of each entry, separated by NUL.
func FuzzRead(f *testing.F) {
	for _, examples := range []map[string]example{
		wordTextExamples(), wordBlockExamples(), wordPropertyExamples(), wordChangeExamples(),
		slideExamples(f), slidePropertyExamples(f), sheetExamples(f), sheetPropertyExamples(),
	} {
		for _, name := range slices.Sorted(maps.Keys(examples)) {
			var fields []string
			for _, entry := range slices.Sorted(maps.Keys(examples[name].file)) {
				fields = append(fields, entry, examples[name].file[entry])
			}
			f.Add(strings.Join(fields, "\x00"))
		}
	}
	f.Fuzz(func(t *testing.T, input string) {
		entries := file{}
		for pair := range slices.Chunk(strings.Split(input, "\x00"), 2) {
			entries[pair[0]] = pair[len(pair)-1]
		}
		account := membudget.New(1<<30).Open("acme", "")
		defer account.Close()
		got, err := read(membudget.With(t.Context(), account), entries.pack())
		if account.Used() != int64(len(got.Text)) {
			t.Errorf("%d bytes stay charged for a text of %d", account.Used(), len(got.Text))
		}
		if err == nil && (!utf8.Valid(got.Text) || !bytes.Contains(got.Text, []byte(got.Warning))) {
			t.Errorf("got %+v", got)
		}
	})
}

// A part that a file lists and lacks costs only its own content.
func TestRead_ContinuesAfterAMissingPart(t *testing.T) {
	const row = "<row><c><v>7</v></c></row>"
	const damaged = "[damaged part]\n\n[not shown: 1 damaged part]"
	withoutParts := func(rows string) file {
		return sheetFile(rows, "").link(bookMain, "styles", "xl/styles.xml").link(bookMain, "sharedStrings", "xl/strings.xml")
	}
	checkExamples(t, map[string]example{
		"unused styles and strings": {file: withoutParts(row), want: "[sheet \"S\"]\n7"},
		"used strings":              {file: withoutParts(`<row><c t="s"><v>0</v></c></row>`), want: "[sheet \"S\"]\n" + damaged, warns: true},
		"a sheet": {
			file:  sheetFile(row, "").replace(t, bookMain, "</sheets>", `<sheet name="T" r:id="gone"/></sheets>`),
			want:  "[sheet \"S\"]\n7\n\n[sheet \"T\"]\n\n" + damaged,
			warns: true,
		},
		"a slide": {
			file:  slideFile("").replace(t, deckMain, "</sldIdLst>", `<sldId r:id="gone"/></sldIdLst>`),
			want:  "[slide 1]\n\n[slide 2]\n\n" + damaged,
			warns: true,
		},
	})
}

func TestRead_MemoryFollowsWhatIsKept(t *testing.T) {
	charged := func(f file) int {
		r := &reader{ctx: t.Context(), opened: map[string]bool{}, omitted: map[omission]int{}}
		r.convert(f.pack())
		if r.err != nil {
			t.Fatal(r.err)
		}
		return r.usage.charged - maxToken*tokenCopies
	}
	const rows = 5000
	row := "<tr><tc><tcPr>" + strings.Repeat(`<shd val="clear"/>`, 20) + "</tcPr>" + para(run("7")) + "</tc></tr>"
	if got := charged(wordFile("<tbl>" + strings.Repeat(row, rows) + "</tbl>")); got > rows*500 {
		t.Errorf("a table of %d short rows takes %d bytes", rows, got)
	}
	const count = 250_000
	if got := charged(sheetFile("", "").add(bookMain, "sharedStrings", "xl/strings.xml", "sst", strings.Repeat("<si/>", count))); got < count*24 {
		t.Errorf("%d empty strings are charged as %d bytes", count, got)
	}
}

func TestRead_EscapesEachLineThatLooksLikeMarkdown(t *testing.T) {
	lines := "<r><t># of days</t><br/><t>&gt; 5</t><br/><t>```</t><br/><t>#1 | a &gt; b</t></r>"
	checkExamples(t, map[string]example{"lines": {file: wordFile(para(lines)), want: "\\# of days\n\\> 5\n\\```\n#1 | a > b"}})
}
