package filetree_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/core/content"
	"github.com/psych-systems/psych-go/internal/core/excerpt"
	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/filetree"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

func file(path, content string, labels ...string) journal.File {
	f := filetree.New("acme", path, []byte(content))
	for _, name := range labels {
		f.Labels = append(f.Labels, journal.Label{Name: name})
	}
	return f
}

// do makes a call, such as `read_file {"path":"/files/a"}`, in a conversation with the label "own".
func do(t *testing.T, call string, files ...journal.File) (filetree.Result, error) {
	tool, arguments, _ := strings.Cut(call, " ")
	request, _, err := filetree.Parse(tool, []byte(arguments))
	if err != nil {
		return filetree.Result{}, err
	}
	return filetree.Tree{Tenant: "acme", Labels: []journal.Label{{Name: "own"}}, Roots: map[string]filetree.Root{
		filename.Files:  filetree.Snapshot{Files: files, Limits: filetree.Limits{FileBytes: 30, Files: 5, Bytes: 50}},
		filename.Skills: filetree.Snapshot{ReadOnly: true},
	}}.Do(t.Context(), request)
}

func names(labels []journal.Label) (described []string) {
	for _, label := range labels {
		described = append(described, label.Name+label.File)
	}
	return described
}

func TestTree_Do(t *testing.T) {
	files := []journal.File{
		file("/files/a.txt", "one\ntwö\nthree\n", "web"), file("/files/d/crlf", "x\r\ny\r\naaa", "crm"), file("/files/d/empty", ""),
		file("/files/png", "\x89PNG\r\n\x1a\n\x00"),
	}
	for _, c := range []struct{ call, want, brings, change string }{
		{`read_file {"path":"/files/a.txt"}`, "one\ntwö\nthree\n", "web/files/a.txt", ""},
		{`read_file {"path":"/files/a.txt","start_line":2,"end_line":2}`, "twö\n", "web/files/a.txt", ""},
		{`read_file {"path":"/files/a.txt","start_line":3,"end_line":9}`, "three\n", "web/files/a.txt", ""},
		{`read_file {"path":"/files/a.txt","offset":4,"limit":3}`, "twö\n[bytes 4 to 8 of 15; continue with offset 8]", "web/files/a.txt", ""},
		{`read_file {"path":"/files/a.txt","offset":7}`, "ö\nthree\n", "web/files/a.txt", ""},
		{`read_file {"path":"/files/a.txt","start_line":4}`, "error: /files/a.txt has only 3 lines", "web/files/a.txt", ""},
		{`read_file {"path":"/files/a.txt","offset":15}`, "error: offset 15 is past the end", "web/files/a.txt", ""},
		{`read_file {"path":"/files/a.txt","grep":"^t"}`, "[Found 2 matches; this is the end]\n2 @4: twö\n3 @9: three\n", "web/files/a.txt", ""},
		{`read_file {"path":"/files/a.txt","grep":"^t","end_line":2,"context":1}`, "[Found 1 match; this is the end]\n1 @0- one\n2 @4: twö\n", "web/files/a.txt", ""},
		{`read_file {"path":"/files/a.txt","grep":"("}`, `error: the pattern "(" is not a valid`, "web/files/a.txt", ""},
		{`read_file {"path":"/files/d/empty"}`, "[/files/d/empty is empty]", "", ""},
		{`read_file {"path":"/files/png"}`, "[/files/png, image/png, 9 bytes]", "", ""},
		{`read_file {"path":"/files/d"}`, "error: /files/d does not exist", "", ""},
		{`read_file {"path":"/memory/a"}`, "error: this run has no /memory/", "", ""},
		{`list_files {"path":"/"}`, "/files/\n/skills/", "", ""},
		{`list_files {"path":"/files/d"}`, "/files/d/crlf (text/plain, 9 bytes)\n/files/d/empty (text/plain, 0 bytes)", "crm/files/d/crlf", ""},
		{`list_files {"path":"/files/","offset":3}`, "/files/png (image/png, 9 bytes)", "", ""},
		{`list_files {"path":"/files/reports/"}`, "error: /files/reports/ does not exist; the nearest directory is /files/", "", ""},
		{`list_files {"path":"/files/D/"}`, "error: /files/D/ does not exist; the nearest directory is /files/d/", "crm/files/d/crlf", ""},
		{`list_files {"path":"/files/d/may"}`, "error: /files/d/may/ does not exist; the nearest directory is /files/d/", "", ""},
		{`list_files {"path":"/files/png"}`, "error: /files/png is a file", "", ""},
		{`list_files {"path":"/skills/"}`, "/skills/ has no files.", "", ""},
		{`edit_file {"path":"/files/d/crlf","old":"y","new":"1\n2"}`, "Edited /files/d/crlf.", "crm/files/d/crlf", "x\r\n1\r\n2\r\naaa text/plain [crm own]"},
		{`edit_file {"path":"/files/d/crlf","old":"\naaa","new":"\nb\nc"}`, "Edited /files/d/crlf.", "crm/files/d/crlf", "x\r\ny\r\nb\r\nc text/plain [crm own]"},
		{`write_file {"path":"/files/new.csv","content":"1,2"}`, "Wrote 3 bytes to /files/new.csv.", "", "1,2 text/csv [own]"},
		{`write_file {"path":"/files/a.txt","content":""}`, "Wrote 0 bytes to /files/a.txt.", "", " text/plain [web own]"},
		{`write_file {"path":"/files/d","content":""}`, "error: /files/d is a directory", "", ""},
		{`write_file {"path":"/files/a.txt/b/c","content":""}`, "error: /files/a.txt is a file", "", ""},
		{`write_file {"path":"/skills/a","content":""}`, "error: /skills/ is read-only", "", ""},
		{`write_file {"path":"/files/b","content":"` + strings.Repeat("x", 31) + `"}`, "error: cannot write /files/b: it would have 31 bytes", "", ""},
		{`write_file {"path":"/files/b","content":"` + strings.Repeat("x", 18) + `"}`, "error: cannot write /files/b: /files/ may hold at most 50 bytes", "", ""},
		{`edit_file {"path":"/files/a.txt","old":"twö\n","new":""}`, "Edited /files/a.txt.", "web/files/a.txt", "one\nthree\n text/plain [web own]"},
		{`edit_file {"path":"/files/d/crlf","old":"x\ny","new":"y\nx"}`, "Edited /files/d/crlf.", "crm/files/d/crlf", "y\r\nx\r\naaa text/plain [crm own]"},
		{`edit_file {"path":"/files/d/crlf","old":"aa","new":""}`, "error: old occurs more than once", "crm/files/d/crlf", ""},
		{`edit_file {"path":"/files/a.txt","old":"four","new":""}`, "error: old does not occur", "web/files/a.txt", ""},
		{`edit_file {"path":"/files/png","old":"PNG","new":""}`, "error: /files/png is not text", "", ""},
		{`delete_file {"path":"/files/a.txt"}`, "Deleted /files/a.txt.", "", "  []"},
		{`delete_file {"path":"/files/a.txt","Path":"/files/png"}`, "error: the arguments of delete_file", "", ""},
	} {
		result, err := do(t, c.call, files...)
		change := ""
		for _, one := range result.Changes {
			change = fmt.Sprintf("%s %s %v", one.Data, one.MediaType, names(one.Labels))
		}
		matches := err == nil && result.Text == c.want || err != nil && strings.HasPrefix("error: "+err.Error(), c.want)
		if !matches || strings.Join(names(result.Labels), " ") != c.brings || change != c.change {
			t.Errorf("%s = %q, %v, with the labels %v and the change %q", c.call, result.Text, err, names(result.Labels), change)
		}
	}
	if _, err := do(t, `write_file {"path":"/files/b","content":""}`, append(files, file("/files/z", ""))...); err == nil {
		t.Error("a sixth file was written")
	}
}

func TestTree_ReadsTextInOtherEncodings(t *testing.T) {
	for _, data := range []string{"\xff\xfea\x00\n\x00b\x00\xe9\x00\n\x00", "\xfe\xff\x00a\x00\n\x00b\x00\xe9\x00\n"} {
		for _, name := range []string{"/files/a.csv", "/files/a"} {
			if result, err := do(t, `read_file {"path":"`+name+`","start_line":2}`, file(name, data)); err != nil || result.Text != "bé\n" {
				t.Errorf("%s with %q: got %q, %v", name, data, result.Text, err)
			}
		}
	}
}

func TestTree_ExplainsUnreadableBytes(t *testing.T) {
	const remedy = "save it as UTF-8"
	for _, data := range []string{"caf\xe9;1", "caf\x00;1"} {
		stored := file("/files/a.csv", data)
		result, err := do(t, `read_file {"path":"/files/a.csv"}`, stored)
		if err != nil || !strings.HasPrefix(result.Text, "caf\ufffd;1") || !strings.Contains(content.IncompleteWarning(result.Text), remedy) {
			t.Errorf("reading %q: got %q, %v", data, result.Text, err)
		}
		if _, err := do(t, `edit_file {"path":"/files/a.csv","old":"1","new":"2"}`, stored); err == nil || !strings.Contains(err.Error(), remedy) {
			t.Errorf("editing %q: got %v", data, err)
		}
	}
}

func TestTree_SearchNamesSheetsOnlyInOfficeFiles(t *testing.T) {
	const text = "[hidden sheet \"B\"]\nneedle"
	content.ReadOffice = func(context.Context, []byte) (content.Office, error) { return content.Office{Text: []byte(text)}, nil }
	t.Cleanup(func() { content.ReadOffice = nil })
	for data, want := range map[string]string{
		"PK\x03\x04\x00[Content_Types].xml xl/workbook.xml": `2 @19 [hidden sheet "B"]: needle`,
		text: "2 @19: needle",
	} {
		if result, err := do(t, `read_file {"path":"/files/a","grep":"needle"}`, file("/files/a", data)); err != nil || !strings.Contains(result.Text, want) {
			t.Errorf("got %q, %v, want %s", result.Text, err, want)
		}
	}
}

func TestTree_LongResultsAreContinued(t *testing.T) {
	var files []journal.File
	for i := range 100 {
		files = append(files, file(fmt.Sprintf("/files/%03d/%s/%[2]s", i, strings.Repeat("n", 200)), "", fmt.Sprint(i)))
	}
	listed, err := do(t, `list_files {"path":"/files/"}`, files...)
	if shown := len(listed.Labels); err != nil || len(listed.Text) > excerpt.MaxWhole || !strings.HasSuffix(listed.Text, fmt.Sprintf("continue with offset %d]", shown)) {
		t.Errorf("the listing has %d bytes and %d labels (%v)", len(listed.Text), shown, err)
	}
	long, whole := file("/files/long", strings.Repeat("€", 30_000)), ""
	for more := true; more; {
		result, err := do(t, fmt.Sprintf(`read_file {"path":"/files/long","offset":%d}`, len(whole)), long)
		if err != nil || len(result.Text) > excerpt.MaxWhole {
			t.Fatalf("read %d bytes: %v", len(result.Text), err)
		}
		result.Text, _, more = strings.Cut(result.Text, "\n[bytes ")
		whole += result.Text
	}
	if whole != string(long.Data) {
		t.Errorf("the ranges have %d bytes, want %d", len(whole), long.Size)
	}
}

func TestCheck_AcceptsOnlyCanonicalPaths(t *testing.T) {
	for _, path := range []string{
		"", "a", "files/a", "/files", "/files/", "/files/a/", "/files//a", "//files/a", "/files/./a", "/files/../memory/a", "/Memory/a", "/etc/passwd",
		`/files/a\b`, "/files/a\n", "/files/a\x00", "/files/\u202ea", "/files/\xff", "/files/a /b", "/files/" + strings.Repeat("a", 256),
		"/files" + strings.Repeat("/a", 256),
	} {
		if filename.Check(path) == nil {
			t.Errorf("%q was accepted", path)
		}
	}
	for _, path := range []string{"/files/a", "/memory/.a/b..c", "/skills/x/Größe 1.md"} {
		if err := filename.Check(path); err != nil {
			t.Error(err)
		}
	}
}

func TestSaveParts_NamesEveryFileSafely(t *testing.T) {
	var parts []model.Part
	for i, name := range []string{"a.png", "a.png", "a.png", "file:///tmp/d", `C:\x\..`, "", "b\u202e.txt ", strings.Repeat("é", 300)} {
		parts = append(parts, model.Part{Type: model.PartImage, Name: name, MediaType: "image/png", Data: []byte("x"), Digest: fmt.Sprint(max(i, 1))})
	}
	parts = append(parts, model.Part{Type: model.PartFile, Name: "huge", StoredBytes: filename.MaxFileBytes + 1}, model.Part{Type: model.PartText, Text: "text"})
	changes, note := journal.SaveParts([]journal.File{file("/files/d/e", "")}, parts, journal.File{})
	var got []string
	for _, change := range changes {
		if got = append(got, strings.TrimPrefix(change.Path, filename.Files)); filename.Check(change.Path) != nil {
			t.Errorf("%q is not canonical", change.Path)
		}
	}
	if want := []string{"a.png", "a-2.png", "d-2", "file.png", "file-2.png", "b_.txt", strings.Repeat("é", 100)}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if strings.Count(note, "[saved as /files/a.png]") != 2 || !strings.HasSuffix(note, "[not saved as /files/huge, because it exceeds 20 MiB]") {
		t.Errorf("the note is %q", note)
	}
	if changes, note = journal.SaveParts(make([]journal.File, filename.MaxConversationFiles), parts[:1], journal.File{}); changes != nil || !strings.Contains(note, "is full") {
		t.Errorf("a full conversation got %v and %q", changes, note)
	}
}

func TestTree_EditKeepsTheEncoding(t *testing.T) {
	for _, c := range []struct{ data, old, replacement, want, mediaType string }{
		{"\xa3\xf3d\x9f;1 z\xb3\r\n", "1 zł", `2 zł\nGdańsk`, "\xa3\xf3d\x9f;2 z\xb3\r\nGda\xf1sk\r\n", "text/csv; charset=windows-1250"},
		{"\xff\xfea\x00\xe9\x00", "é", "ł", "\xff\xfea\x00\x42\x01", "text/csv"},
		{"\ufeffa", "a", "b", "\ufeffb", "text/csv"},
		{"caf\xe9;x", "x", "東", "café;東", "text/csv; charset=windows-1252"},
	} {
		stored := file("/files/a.csv", c.data)
		stored.MediaType = c.mediaType
		if c.replacement == "東" {
			c.mediaType = "text/csv"
		}
		result, err := do(t, `edit_file {"path":"/files/a.csv","old":"`+c.old+`","new":"`+c.replacement+`"}`, stored)
		if err != nil || string(result.Changes[0].Data) != c.want || result.Changes[0].MediaType != c.mediaType ||
			strings.Contains(result.Text, "now UTF-8") != (c.replacement == "東") {
			t.Errorf("%q: got %+v, %v", c.data, result, err)
		}
	}
}

// Every release derives these paths from the same records, so they are those of 0.4.0.
func TestSaveParts_KeepsThePathsOfRecordedAttachments(t *testing.T) {
	for _, name := range []string{"\u2764\ufe0f.txt", "a\u3164b/c\u3164d.txt", "a\u0308 9\u202fPM.txt"} {
		want := "/files/" + name[strings.LastIndex(name, "/")+1:]
		saved, _ := journal.SaveParts(nil, []model.Part{{Type: model.PartFile, Name: name, Data: []byte("x")}}, journal.File{})
		if saved[0].Path != want {
			t.Errorf("%+q is saved as %+q", name, saved[0].Path)
		}
		for _, path := range []string{want, filename.Normalize(want)} {
			if result, err := do(t, `read_file {"path":"`+path+`"}`, file(want, "x")); err != nil || result.Text != "x" {
				t.Errorf("reading %+q: got %q, %v", path, result.Text, err)
			}
		}
	}
	if got := content.Binary([]byte("x"), "", "c\u3164d.txt", "").Name; got != "c_d.txt" {
		t.Errorf("a new attachment is named %+q", got)
	}
}

func TestTree_NormalizesNewNamesAndFindsStoredOnes(t *testing.T) {
	files := []journal.File{file("/files/9\u202fPM.png", ""), file("/files/a\u0308", ""), file("/files/o\u0308/a", ""), file("/files/\u00e4", "")}
	tree := filetree.Tree{Roots: map[string]filetree.Root{filename.Files: filetree.Snapshot{Files: files, Limits: filetree.ConversationLimits}}}
	for written, want := range map[string]string{
		"/files/9 PM.png": "/files/9\u202fPM.png", "/files/a\u0308": "/files/a\u0308", "/files/\u00e4": "/files/\u00e4",
		"/files/\u00f6/u\u0308": "/files/o\u0308/\u00fc", "/files/u\u0308\u00a01": "/files/\u00fc 1",
	} {
		request, checked, err := filetree.Parse("write_file", []byte(`{"path":"`+written+`","content":""}`))
		if err != nil || string(checked) != `{"path":"`+filename.Normalize(written)+`","content":""}` {
			t.Errorf("%+q: the rules see %+q; err = %v", written, checked, err)
		}
		request.Written = written
		if result, err := tree.Do(t.Context(), request); err != nil || result.Changes[0].Path != want {
			t.Errorf("%+q: got %+q, %v", written, result.Text, err)
		}
	}
	if result, err := do(t, `list_files {"path":"/files/\u00f6"}`, files...); err != nil || !strings.HasPrefix(result.Text, "/files/o\u0308/a ") {
		t.Errorf("the listing is %+q; err = %v", result.Text, err)
	}
}
