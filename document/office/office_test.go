package office

import (
	"archive/zip"
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/base/memory"
	"github.com/psych-systems/psych-go/internal/core/content"
	"github.com/psych-systems/psych-go/internal/core/filename"
)

func fixture(t testing.TB, name string) []byte {
	data, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// openpyxl, XlsxWriter, python-docx and python-pptx wrote the files, and LibreOffice saved three of them again.
func TestRead_FilesOfOtherPrograms(t *testing.T) {
	const document = "# Report\nSales in Łódź rose\tby 5%.\nNext line.\n- First\n| City | Q1 | Q2 |\n| A\\|B | | 7 est. |\n| Sum | | 7 |\nThe end.\n" +
		"\n[footer]\nConfidential\n"
	const slides = "[slide 1]\nAgenda\nOne\nTwo\n[notes]\nSpeak slowly.\n\n[slide 2]\nFigures\n| City | Sales |\n| Łódź | 120 |\n"
	const sheets = "[sheet \"Sales\"]\nCity,Day,Amount,Share,Code,Paid\n\"Łódź, PL\",02.03.2026,\"1,234.50 zł\",25.6%,00042,TRUE\n" +
		"\"Two\nlines\",2026-03-04 14:30,0.3,,007,FALSE\n\nTotal,,=SUM(C2:C3)\n[rows 6 to 39 are empty]\nEnd\n\n[hidden sheet \"Rates\"]\n,1.5\n"
	for name, want := range map[string]string{
		"python.docx": document, "libreoffice.docx": document, "python.pptx": slides, "libreoffice.pptx": slides,
		"openpyxl.xlsx": sheets, "libreoffice.xlsx": strings.Replace(sheets, "=SUM(C2:C3)", "1234.8", 1),
		"xlsxwriter.xlsx": "[sheet \"Plan\"]\n2,3,=A1*B1\n2026-03-02\n",
	} {
		data := fixture(t, name)
		account := memory.New(1<<30).Open("acme", "")
		got, err := read(memory.With(t.Context(), account), data)
		if err != nil || string(got) != want || account.Used() != int64(len(got)) {
			t.Errorf("%s: err = %v, %d bytes stay charged, and the text is\n%s\nwant\n%s", name, err, account.Used(), got, want)
		}
		account.Close()
		if got := content.Binary(data, "", "", "").MediaType; got != filename.MediaType(name) {
			t.Errorf("%s has the type %s", name, got)
		}
	}
}

// edited returns a fixture in which the first occurrence of old in one entry is replaced.
func edited(t testing.TB, name, entry, old, replacement string) []byte {
	return replaced(t, fixture(t, name), entry, old, replacement)
}

func replaced(t testing.TB, data []byte, entry, old, replacement string) []byte {
	archive, err := zip.NewReader(bytes.NewReader(data), int64(len(data)))
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	writer := zip.NewWriter(&out)
	for _, file := range archive.File {
		source, _ := file.Open()
		text, _ := io.ReadAll(source)
		if file.Name == entry {
			if !bytes.Contains(text, []byte(old)) {
				t.Fatalf("%s lacks %q: %.2000s", entry, old, text)
			}
			text = bytes.Replace(text, []byte(old), []byte(replacement), 1)
		}
		target, _ := writer.CreateHeader(&zip.FileHeader{Name: file.Name})
		_, _ = target.Write(text)
	}
	if err := writer.Close(); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

func TestRead_ShowsTrackedChangesAsAccepted(t *testing.T) {
	got, err := read(t.Context(), edited(t, "python.docx", "word/document.xml", "<w:body>", `<w:body><w:p><w:del><w:r><w:delText>10</w:delText></w:r></w:del>`+
		`<w:moveFrom><w:r><w:t>moved</w:t></w:r></w:moveFrom><w:ins><w:r><w:t>20</w:t><w:instrText>PAGE</w:instrText></w:r></w:ins></w:p>`))
	if err != nil || !strings.HasPrefix(string(got), "20\n# Report") {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestRead_RejectsDamagedAndOversizedFiles(t *testing.T) {
	var bomb bytes.Buffer
	writer := zip.NewWriter(&bomb)
	_, _ = writer.CreateRaw(&zip.FileHeader{Name: "word/document.xml", Method: zip.Deflate, UncompressedSize64: maxUnpacked + 1})
	_ = writer.Close()
	const body, sheet = "word/document.xml", "xl/worksheets/sheet1.xml"
	for name, test := range map[string]struct {
		data []byte
		want error
	}{
		"cut off":          {fixture(t, "python.docx")[:5000], errDamaged},
		"oversized":        {bomb.Bytes(), errTooLarge},
		"invalid XML":      {edited(t, "python.docx", body, "</w:body>", ""), errDamaged},
		"deep nesting":     {edited(t, "python.docx", body, "<w:body>", "<w:body>"+strings.Repeat("<a>", 300)+strings.Repeat("</a>", 300)), errTooComplex},
		"huge tag":         {edited(t, "python.docx", body, "<w:body>", "<w:body><a "+strings.Repeat(`a="" `, 300_000)+"/>"), errTooComplex},
		"huge row":         {edited(t, "openpyxl.xlsx", sheet, "</row>", "<c><is>"+strings.Repeat("<r/>", 70_000)+"</is></c></row>"), errTooComplex},
		"repeating format": {edited(t, "openpyxl.xlsx", "xl/styles.xml", "dd.mm.yyyy", "@@@@@"), errTooComplex},
		"invalid sheet":    {edited(t, "openpyxl.xlsx", sheet, "</row>", ""), errDamaged},
		"repeated sheet":   {edited(t, "openpyxl.xlsx", "xl/workbook.xml", `r:id="rId2"`, `r:id="rId1"`), errDamaged},
	} {
		if got, err := read(t.Context(), test.data); !errors.Is(err, test.want) {
			t.Errorf("%s: got %.100q, %v", name, got, err)
		}
	}
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := read(cancelled, fixture(t, "python.docx")); !errors.Is(err, context.Canceled) {
		t.Errorf("after cancellation, err = %v", err)
	}
}

func TestRead_LimitsTheText(t *testing.T) {
	got, err := read(t.Context(), edited(t, "python.docx", "word/document.xml", "The end.", strings.Repeat(strings.Repeat("é", maxText/64)+"</w:t><w:t>", 33)))
	if err != nil || len(got) > maxText+100 || !strings.HasSuffix(string(got), "é\n[truncated: the text exceeds 16 MiB]\n") {
		t.Errorf("got %d bytes, %v", len(got), err)
	}
}

func TestRead_NumbersLists(t *testing.T) {
	item := func(properties string) string {
		return `<w:p><w:pPr>` + properties + `</w:pPr><w:r><w:t>x</w:t></w:r></w:p>`
	}
	in := func(list, level string) string {
		return item(`<w:numPr><w:ilvl w:val="` + level + `"/><w:numId w:val="` + list + `"/></w:numPr>`)
	}
	styled := item(`<w:pStyle w:val="ListNumber"/>`)
	body := styled + item(`<w:pStyle w:val="ListNumber"/><w:numPr><w:numId w:val="0"/></w:numPr>`) +
		`<w:p><w:pPr><w:pStyle w:val="ListNumber"/><w:rPr><w:del/></w:rPr></w:pPr></w:p>` + styled +
		in("90", "0") + in("90", "1") + in("90", "1") + in("90", "0") + in("90", "1") + in("91", "0") + in("92", "0") + in("92", "0") + in("99", "0") +
		`<w:tbl><w:tr><w:tc>` + styled + `</w:tc></w:tr></w:tbl>`
	const definitions = `<w:abstractNum w:abstractNumId="50">` +
		`<w:lvl w:ilvl="0"><w:start w:val="3"/><w:numFmt w:val="upperRoman"/><w:lvlText w:val="%1."/></w:lvl>` +
		`<w:lvl w:ilvl="1"><w:start w:val="1"/><w:numFmt w:val="lowerLetter"/><w:lvlText w:val="%1(%2)"/></w:lvl></w:abstractNum>` +
		`<w:num w:numId="90"><w:abstractNumId w:val="50"/></w:num><w:num w:numId="91"><w:abstractNumId w:val="50"/></w:num>` +
		`<w:num w:numId="92"><w:abstractNumId w:val="50"/><w:lvlOverride w:ilvl="0"><w:startOverride w:val="1"/></w:lvlOverride></w:num>`
	data := edited(t, "python.docx", "word/document.xml", "<w:body>", "<w:body>"+body)
	data = replaced(t, data, "word/styles.xml", "</w:styles>", `<w:style><w:tblPr><w:tblBorders><w:start w:val="single"/></w:tblBorders></w:tblPr></w:style></w:styles>`)
	got, err := read(t.Context(), replaced(t, data, "word/numbering.xml", "</w:numbering>", definitions+"</w:numbering>"))
	const want = "1. x\nx\n2. x\nIII. x\nIII(a) x\nIII(b) x\nIV. x\nIV(a) x\nV. x\nI. x\nII. x\n- x\n| 3. x |\n# Report"
	if err != nil || !strings.HasPrefix(string(got), want) {
		t.Errorf("got %q, %v", got, err)
	}
	if got, err = read(t.Context(), replaced(t, data, "word/numbering.xml", "<w:abstractNum ", "<< ")); err != nil || !strings.HasPrefix(string(got), "- x\n") {
		t.Errorf("with damaged definitions: %q, %v", got, err)
	}
}
