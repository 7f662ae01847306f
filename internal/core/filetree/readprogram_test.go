package filetree_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/core/content"
	"github.com/psych-systems/psych-go/internal/core/excerpt"
	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/filetree"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/journal"
)

func doInProgram(t *testing.T, request filetree.Request, files ...journal.File) (filetree.Result, error) {
	request.ByProgram = true
	return filetree.Tree{Roots: map[string]filetree.Root{filename.Files: filetree.Snapshot{Files: files}}}.Do(t.Context(), request)
}

func readInProgram(t *testing.T, request filetree.Request, data string) (filetree.Result, error) {
	request.Tool = toolkind.ReadFile
	request.Path = "/files/a"
	return doInProgram(t, request, file(request.Path, data))
}

func TestProgram_GetsAllTheTextOrAnError(t *testing.T) {
	rows := strings.Repeat("1,é\n", 20_000)
	long := strings.Repeat("x", 50_000) + "y"
	for name, test := range map[string]struct {
		request           filetree.Request
		data, want, error string
	}{
		"whole":         {data: rows, want: rows},
		"empty":         {},
		"lines":         {request: filetree.Request{StartLine: 10_001}, data: rows, want: rows[:50_000]},
		"first bytes":   {request: filetree.Request{Limit: 3}, data: rows, want: "1,é"},
		"next bytes":    {request: filetree.Request{Offset: 3, Limit: 3}, data: rows, want: "\n1"},
		"a long match":  {request: filetree.Request{Grep: "y"}, data: long, want: "[Found 1 match; this is the end]\n1 @0: " + long + "\n"},
		"costly search": {request: filetree.Request{Grep: "z{100}"}, data: strings.Repeat(rows, 10), error: "module re"},
		"too large":     {data: strings.Repeat("x", excerpt.MaxProgramBytes+1), error: "in parts with offset and limit"},
		"binary":        {data: "%PDF-1.7\x00", error: "open("},
	} {
		result, err := readInProgram(t, test.request, test.data)
		if result.Text != test.want || (err != nil) != (test.error != "") || !strings.Contains(fmt.Sprint(err), test.error) {
			t.Errorf("%s: got %d bytes, %.80q, %v", name, len(result.Text), result.Text, err)
		}
	}
}

func TestProgram_ListsAllFiles(t *testing.T) {
	var files []journal.File
	for n := range 200 {
		files = append(files, file(fmt.Sprintf("/files/%0200d", n), "x"))
	}
	result, err := doInProgram(t, filetree.Request{Tool: toolkind.ListFiles, Path: filename.Files}, files...)
	if lines := strings.Split(result.Text, "\n"); err != nil || len(lines) != len(files) {
		t.Errorf("got %d lines, %v", len(lines), err)
	}
}

func TestProgram_GetsNoNotesInOfficeText(t *testing.T) {
	const workbook = "PK\x03\x04\x00[Content_Types].xml xl/workbook.xml"
	office := content.Office{Text: []byte("a\nb\n[note]\n"), NoteBytes: len("[note]\n"), Warning: "why"}
	content.ReadOffice = func(context.Context, []byte) (content.Office, error) { return office, nil }
	t.Cleanup(func() { content.ReadOffice = nil })
	if result, err := readInProgram(t, filetree.Request{}, workbook); result.Text != "a\nb\n" || len(result.Warnings) != 1 {
		t.Errorf("got %+v, %v", result, err)
	}
	office.Truncated = true
	if result, err := readInProgram(t, filetree.Request{}, workbook); err == nil {
		t.Errorf("a truncated text was returned: %+v", result)
	}
	if result, err := readInProgram(t, filetree.Request{EndLine: 1}, workbook); result.Text != "a\n" {
		t.Errorf("its start is %+v, %v", result, err)
	}
	office.NoteBytes = len(office.Text)
	if result, err := readInProgram(t, filetree.Request{}, workbook); err == nil {
		t.Errorf("a file that is truncated before its first text gives %+v", result)
	}
	office.Truncated = false
	if result, err := readInProgram(t, filetree.Request{}, workbook); err != nil || result.Text != "" || len(result.Warnings) != 1 {
		t.Errorf("a file with only notes gives %+v, %v", result, err)
	}
}

func TestTree_DoesNotAttachAPDFForASearch(t *testing.T) {
	for arguments, wantParts := range map[string]int{
		`"grep":"total"`: 0,
		`"start_line":2`: 0,
		`"offset":100`:   0,
		`"grep":"","offset":0,"start_line":1,"end_line":200,"limit":1000`: 1,
	} {
		result, err := do(t, `read_file {"path":"/files/a.pdf",`+arguments+"}", file("/files/a.pdf", "%PDF-1.7\n"))
		if len(result.Parts) != wantParts || strings.Contains(fmt.Sprint(err), "cannot be searched") != (wantParts == 0) {
			t.Errorf("%s: got %+v, %v", arguments, result, err)
		}
	}
}
