package policy_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/eval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// lastResponse follows scripts, and keeps its latest text.
type lastResponse struct{ text string }

func (l *lastResponse) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	response, err := harness.ScriptFollower{}.Generate(ctx, request, onText)
	l.text = response.Text
	return response, err
}

func TestEval_CaseHasItsInheritedFiles(t *testing.T) {
	port, store := &lastResponse{}, harness.NewStore(t)
	agent := harness.Agent(t, func(s *spec.Spec) { s.Files, s.Tools = true, []string{"chart"} })
	options := psych.Options{Store: store, Model: psych.UseModel(port), Approvals: harness.NoApprovals, Tools: []psych.HostTool{
		psych.NewTool("chart", "Draws.", func(context.Context, psych.Scope, struct{}) ([]model.Part, error) {
			return []model.Part{{Type: model.PartFile, Name: "chart.bin", Data: []byte{0, 1}}}, nil
		}),
	}}
	attach := func(content string) psych.StartOption {
		return psych.Attach(model.Part{Type: model.PartFile, Name: "in", MediaType: "text/csv", Data: []byte(content)})
	}
	runtime := harness.Start(t, options)
	first := complete(t, runtime, harness.Acme, agent, harness.Script([]string{
		harness.WriteFile("/files/out/a.md", " one\r\ntwo\n"), harness.WriteFile("/files/blank", " "), harness.WriteFile("/files/empty", ""), "chart {}",
	}), attach("\xff\xfec\x00a\x00f\x00\xe9\x00"))
	text := export(t, store, complete(t, runtime, harness.Acme, agent, harness.Script([]string{"chart {}"}, []string{
		harness.OnPath("list_files", "/files/"), harness.OnPath("read_file", "/files/out/a.md"), harness.OnPath("read_file", "/files/in"), harness.OnPath("read_file", "/files/in-2"),
	}), psych.Following(first), attach("new")))
	recorded := port.text
	checkTrials(t, eval.Suite{Config: bridge.Config(options), Version: agent}.Run(t.Context(), load(t, text)), "as recorded | pass")
	if port.text != recorded || !strings.HasSuffix(recorded, " one\r\ntwo\n\ncafé\nnew") {
		t.Errorf("the trial read\n%s\nand the Run read\n%s", port.text, recorded)
	}
}

func TestEval_RejectsInvalidFiles(t *testing.T) {
	for files, want := range map[string]string{
		"{path: ../a}": "relative to /files", "{path: a}, {path: a}": "listed twice", "{path: a/b}, {path: a}": "listed as a file",
		"{path: a, content: x, base64: eA==}": "both content and base64",
	} {
		file := filepath.Join(t.TempDir(), "case.yaml")
		if err := os.WriteFile(file, fmt.Appendf(nil, "input: Hi\nfiles: [%s]\n", files), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := eval.Load(file); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", files, err, want)
		}
	}
}
