package interop_test

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"fmt"
	"image/color"
	"image/png"
	"io/fs"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
)

// A mock model's program turns an attached workbook into a chart and a Word report, and the test checks the bars' heights
// and the report's text. The environment has pandas, openpyxl, matplotlib and python-docx, which the guide to programs
// installs, and the sandbox has its default limits.
func TestLargePeer_WorkbookBecomesChartAndReport(t *testing.T) {
	env, public := programVenv(t)
	directory := t.TempDir()
	succeed := func(command *exec.Cmd) {
		command.Dir = directory
		output, err := command.CombinedOutput()
		if t.Logf("%s", output); err != nil {
			t.Fatal(err)
		}
	}
	succeed(env.Command(t, "python", "-c", `import openpyxl
book = openpyxl.Workbook()
for row in ("City", "Amount"), ("Łódź", 120), ("Oslo", 100), ("Łódź", 180): book.active.append(row)
book.save("sales.xlsx")`))

	program, err := json.Marshal(map[string]string{"code": harness.ReadFile(t, "test/interop/testdata/python/office_report.py")})
	must(t, err)
	mock := mcptest.NewModel(t)
	mock.Play(mcptest.Ask(mcptest.ModelCall{Name: "run_code", Arguments: string(program)}), mcptest.Say("The report is ready."))
	for name, content := range map[string]string{
		"analyst.yaml": "{name: analyst, model: m, files: true, code_execution: {}}",
		"runtime.yaml": fmt.Sprintf("store: sqlite:psych.db\nmodel: {base_url: %q}\nsandbox: {venv: %q}\n", mock.URL(), public),
	} {
		must(t, os.WriteFile(filepath.Join(directory, name), []byte(content), 0o600))
	}
	succeed(exec.CommandContext(t.Context(), testenv.RuntimeBinary(t), "run", "analyst.yaml", "--config", "runtime.yaml",
		"--input", "Chart the sales, and write a report.", "--attach", "sales.xlsx", "--out", "results"))

	requests := mock.Requests()
	for _, want := range []string{"Oslo,100", "matplotlib", "python-docx"} {
		if !bytes.Contains(requests[0].Body, []byte(want)) {
			t.Errorf("the first request lacks %q: %s", want, requests[0].Body)
		}
	}
	read := requests[len(requests)-1].Messages
	if result := read[len(read)-1].Content; !strings.Contains(result, "/files/report.docx") || strings.Contains(strings.ToLower(result), "error") {
		t.Errorf("the model read the result %s", result)
	}

	chart, err := os.ReadFile(filepath.Join(directory, "results", "chart.png"))
	must(t, err)
	if bars := redBars(t, chart); len(bars) != 2 || math.Abs(bars[0]/bars[1]-1.0/3) > 0.02 {
		t.Errorf("the bars have the heights %v, want the ratio of 100 to 300", bars)
	}
	report, err := zip.OpenReader(filepath.Join(directory, "results", "report.docx"))
	must(t, err)
	defer func() { _ = report.Close() }()
	document, err := fs.ReadFile(report, "word/document.xml")
	must(t, err)
	if text := strings.Fields(regexp.MustCompile(`<[^>]*>`).ReplaceAllString(string(document), " ")); strings.Join(text, " ") != "Sales by city Oslo 100 Łódź 300" {
		t.Errorf("the report has the text %q", text)
	}
	if picture, err := fs.ReadFile(report, "word/media/image1.png"); !bytes.Equal(picture, chart) {
		t.Errorf("the report lacks the chart: %v", err)
	}
}

// redBars returns the heights of a chart's red bars, from left to right.
func redBars(t *testing.T, chart []byte) []float64 {
	picture, err := png.Decode(bytes.NewReader(chart))
	must(t, err)
	heights := make([]float64, picture.Bounds().Dx())
	for x := range heights {
		for y := range picture.Bounds().Dy() {
			if color.RGBAModel.Convert(picture.At(x, y)) == (color.RGBA{R: 255, A: 255}) {
				heights[x]++
			}
		}
	}
	return slices.DeleteFunc(slices.Compact(heights), func(height float64) bool { return height == 0 })
}
