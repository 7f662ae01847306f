package runs_test

import (
	"archive/zip"
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	_ "github.com/psych-systems/psych-go/document/office"
	"github.com/psych-systems/psych-go/internal/core/content"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// attachmentQuoter follows a script, and adds the attachments that it has received to its final response.
type attachmentQuoter struct{}

func (attachmentQuoter) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	response, err := harness.ScriptFollower{}.Generate(ctx, request, onText)
	for _, part := range request.Messages[0].Parts[1:] {
		if len(response.ToolCalls) == 0 {
			response.Text += "\nattached: " + part.Text + string(part.Data)
		}
	}
	return response, err
}

func runWithAttachment(t *testing.T, options psych.Options, name string, data []byte, calls ...string) (psych.Runs, string, psych.Result) {
	t.Helper()
	options.Model = psych.UseModel(attachmentQuoter{})
	runtime := harness.Start(t, options)
	run, err := runtime.Start(t.Context(), harness.Acme, harness.Agent(t, func(s *spec.Spec) { s.Files = true }), oneTurn(calls...),
		psych.Attach(model.Part{Type: model.PartFile, Name: name, Data: data}))
	if err != nil {
		t.Fatal(err)
	}
	result, err := run.Wait(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return runtime.Runs(), run.ID(), result
}

func TestOffice_ModelReadsTextAndFilesKeepTheOriginal(t *testing.T) {
	t.Parallel()
	for _, store := range []journal.Store{memory.New(0), harness.NewStore(t)} {
		for name, want := range map[string]string{"python.docx": "| Sum | [merged with left] | 7 |", "libreoffice.xlsx": "2026-03-02", "python.pptx": "Speak slowly."} {
			data, err := os.ReadFile(testenv.Path("document", "office", "testdata", name))
			if err != nil {
				t.Fatal(err)
			}
			runs, id, result := runWithAttachment(t, psych.Options{Store: store}, name, data, harness.OnPath("read_file", "/files/"+name))
			if strings.Count(result.Text, want) != 2 || len(result.Warnings) > 0 {
				t.Errorf("%s: the model read %.2000q, with the warnings %q", name, result.Text, result.Warnings)
			}
			if file, err := runs.ReadFile(t.Context(), id, "/files/"+name); err != nil || !bytes.Equal(file.Data, data) {
				t.Errorf("%s: the stored file has changed; err = %v", name, err)
			}
			_, _, result = runWithAttachment(t, psych.Options{Store: store}, name, data[:len(data)-10], harness.OnPath("read_file", "/files/"+name))
			if !strings.Contains(result.Text, "cannot read /files/"+name+": it is damaged") || len(result.Warnings) != 1 || !strings.Contains(result.Warnings[0], "damaged") {
				t.Errorf("damaged %s: the model read %.2000q, with the warnings %q", name, result.Text, result.Warnings)
			}
		}
	}
}

// officeFile returns a fixture in which the first occurrence of old in one entry is replaced.
func officeFile(t *testing.T, name, entry, old, replacement string) []byte {
	source, err := zip.OpenReader(testenv.Path("document", "office", "testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	defer source.Close()
	var data bytes.Buffer
	archive := zip.NewWriter(&data)
	for _, file := range source.File {
		text, _ := fs.ReadFile(source, file.Name)
		if file.Name == entry {
			text = bytes.Replace(text, []byte(old), []byte(replacement), 1)
		}
		target, _ := archive.Create(file.Name)
		target.Write(text)
	}
	archive.Close()
	return data.Bytes()
}

// The size of the text decides, whether the archive is larger than an excerpt or much smaller.
func TestOffice_LargeWorkbookArrivesAsItsStart(t *testing.T) {
	testenv.Bulky(t)
	t.Parallel()
	for _, isSmall := range []bool{true, false} {
		var rows strings.Builder
		for row := 100; row < 8000; row++ {
			value := 1234567
			if !isSmall {
				value = row * row * 7919
			}
			fmt.Fprintf(&rows, "<row><c><v>%d</v></c><c><v>%d</v></c></row>", value, value/7)
		}
		rows.WriteString("<row><c><v>424242</v></c></row></sheetData>")
		data := officeFile(t, "openpyxl.xlsx", "xl/worksheets/sheet1.xml", "</sheetData>", rows.String())
		if isSmall != (len(data) < 32<<10) {
			t.Fatalf("the archive has %d bytes", len(data))
		}
		_, _, result := runWithAttachment(t, psych.Options{Store: harness.NewStore(t)}, "big.xlsx", data, `read_file {"path":"/files/big.xlsx","start_line":7900}`)
		read, attached, _ := strings.Cut(result.Text, "\nattached: ")
		var shown, lines int
		_, _ = fmt.Sscanf(attached, "File \"big.xlsx\":\n[This is only a preview: the first %d of %d lines.", &shown, &lines)
		notice, preview, _ := strings.Cut(strings.Split(attached, "\n[end of the preview]")[0], "]\n")
		office, err := content.ReadOffice(t.Context(), data)
		hasWholeLines := err == nil && bytes.HasPrefix(office.Text, []byte(preview+"\n")) && strings.Count(preview, "\n")+1 == shown
		isStart := hasWholeLines && lines > 7900 && strings.Contains(notice, "read_file on /files/big.xlsx") && len(attached) < 9<<10
		if !strings.Contains(read, "\n424242\n") || !isStart || len(result.Warnings) > 0 {
			t.Errorf("the model read %.500q, and got %d bytes; the warnings are %q", read, len(attached), result.Warnings)
		}
	}
}

func TestOffice_CallerIsWarnedOfWhatMayMatter(t *testing.T) {
	t.Parallel()
	const body = "word/document.xml"
	for _, test := range []struct{ markup, text, warning string }{
		{"<w:drawing><pic/></w:drawing>", "[not shown: 1 picture]", ""},
		{"<w:object><OLEObject/></w:object>", "[not shown: 1 embedded object]", "not shown: 1 embedded object"},
		{strings.Repeat("<a>", 300), "", "its content is too complex to read"},
	} {
		data := officeFile(t, "python.docx", body, "<w:body>", "<w:body><w:p><w:r>"+test.markup+"</w:r></w:p>")
		_, _, result := runWithAttachment(t, psych.Options{Store: harness.NewStore(t)}, "report.docx", data, harness.OnPath("list_files", "/files"))
		warnings := strings.Join(result.Warnings, "\n")
		isWarned := strings.HasSuffix(warnings, fmt.Sprintf(", %d bytes]: %s", len(data), test.warning))
		if !strings.Contains(result.Text, test.text) || isWarned != (test.warning != "") || (!isWarned && warnings != "") {
			t.Errorf("the model read %.2000q, with the warnings %q", result.Text, warnings)
		}
	}
}

// A file in /files need not be an attachment, as when a program has written it. So read_file warns by itself, also if the
// model reads only the start of the text.
func TestOffice_ReadFileWarnsOfWhatMayMatter(t *testing.T) {
	t.Parallel()
	const warning = `the model read incomplete text of "/files/report.docx": not shown: 1 embedded object`
	for markup, warns := range map[string]bool{"<w:object><OLEObject/></w:object>": true, "<w:drawing><pic/></w:drawing>": false} {
		data := officeFile(t, "python.docx", "word/document.xml", "</w:body>", "<w:p><w:r>"+markup+"</w:r></w:p></w:body>")
		_, _, result := runWithAttachment(t, psych.Options{Store: memory.New(0)}, "report.docx", data, `read_file {"path":"/files/report.docx","end_line":1}`)
		if strings.Contains(result.Text, "[This text is incomplete;") != warns || slices.Contains(result.Warnings, warning) != warns {
			t.Errorf("the model read %.2000q, with the warnings %q", result.Text, result.Warnings)
		}
	}
}

// The journal holds the file and not its text, so a conversation that an earlier version stored gets today's reader.
func TestOffice_StoredConversationIsReadAgain(t *testing.T) { // not parallel, because it replaces the reader
	store := harness.NewStore(t)
	data, err := os.ReadFile(testenv.Path("document", "office", "testdata", "openpyxl.xlsx"))
	if err != nil {
		t.Fatal(err)
	}
	current := content.ReadOffice
	defer func() { content.ReadOffice = current }()
	content.ReadOffice = func(context.Context, []byte) (content.Office, error) {
		return content.Office{Text: []byte("03/02/26")}, nil
	}
	_, id, result := runWithAttachment(t, psych.Options{Store: store}, "sales.xlsx", data, harness.OnPath("list_files", "/files"))
	if !strings.Contains(result.Text, "03/02/26") {
		t.Fatalf("with the earlier reader, the model read %q", result.Text)
	}
	content.ReadOffice = current

	player := harness.Play(model.Response{}, model.Response{}, harness.Say("Done.")) // the first Run took two turns
	runtime := harness.Start(t, psych.Options{Store: store, Model: psych.UseModel(player)})
	next, err := runtime.Start(t.Context(), harness.Acme, harness.Agent(t, func(s *spec.Spec) { s.Files = true }), "Which day?", psych.Following(id))
	if err != nil {
		t.Fatal(err)
	}
	harness.Follow(t, next)
	if text := (<-player.Requests).Messages[0].Parts[1].Data; !bytes.Contains(text, []byte(",2026-03-02,")) {
		t.Errorf("the model got %q", text)
	}
}

func TestFiles_RulesAndToolsSeeNormalizedNames(t *testing.T) {
	t.Parallel()
	const typed, fromMac = "Gespr\u00e4ch 9.41 PM.txt", "Gespra\u0308ch 9.41\u202fPM.txt"
	rules := approval.Rules{Custom: []approval.Rule{{Name: "keep", Tools: []string{"delete_file"}, When: "args.path == '/files/" + typed + "'", Then: journal.VerdictDeny}}}
	runs, id, result := runWithAttachment(t, psych.Options{Store: harness.NewStore(t), Approvals: rules}, fromMac, []byte("content"),
		harness.OnPath("delete_file", "/files/"+fromMac), harness.OnPath("read_file", "/files/"+typed), harness.OnPath("read_file", "/files/"+fromMac))
	if !strings.Contains(result.Text, "\ncontent\ncontent\n") || !strings.Contains(result.Text, "[saved as /files/"+typed+"]") {
		t.Errorf("the model read %+q", result.Text)
	}
	if _, err := runs.ReadFile(t.Context(), id, "/files/"+fromMac); err != nil {
		t.Error(err)
	}
}
