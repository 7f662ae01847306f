package runs_test

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/xuri/excelize/v2"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	_ "github.com/psych-systems/psych-go/document/office"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/test/internal/harness"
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
		for name, want := range map[string]string{"python.docx": "| Sum | | 7 |", "libreoffice.xlsx": "02.03.2026", "python.pptx": "Speak slowly."} {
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

func TestOffice_LargeWorkbookArrivesAsItsStart(t *testing.T) {
	t.Parallel()
	book := excelize.NewFile()
	for row := 1; row <= 5000; row++ {
		if err := book.SetSheetRow("Sheet1", fmt.Sprint("A", row), &[]any{fmt.Sprint("row ", row), row * 7919}); err != nil {
			t.Fatal(err)
		}
	}
	data, err := book.WriteToBuffer()
	if err != nil {
		t.Fatal(err)
	}
	_, _, result := runWithAttachment(t, psych.Options{Store: harness.NewStore(t)}, "big.xlsx", data.Bytes(), `read_file {"path":"/files/big.xlsx","start_line":5001}`)
	read, attached, _ := strings.Cut(result.Text, "\nattached: ")
	if read != "row 5000,39595000\n" || !strings.Contains(attached, "row 1,7919") || strings.Contains(attached, "row 5000") || !strings.Contains(attached, "[truncated: ") {
		t.Errorf("the model read %q, and got %d bytes that end in %q", read, len(attached), attached[max(len(attached)-200, 0):])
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
