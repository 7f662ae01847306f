package filetree_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/filetree"
	"github.com/psych-systems/psych-go/journal"
)

func TestReceive_ReplacesNothing(t *testing.T) {
	file := func(path, content string) journal.File { return filetree.New("acme", "/files/"+path, []byte(content)) }
	long, full := strings.Repeat("d", 250)+"/"+strings.Repeat("e", 250)+"/", []journal.File{}
	for i := range filename.MaxConversationFiles - 1 {
		full = append(full, file(fmt.Sprint(i), "x"))
	}
	type files = []journal.File
	for name, c := range map[string]struct {
		existing, received files
		want, note         string
	}{
		"same content":      {files{file("a", "x")}, files{file("a", "x")}, "", "[saved as /files/a]"},
		"deleted":           {files{file("a", "x"), {Path: "/files/a", Deleted: true}}, files{file("a", "x")}, "/files/a", ""},
		"next name is used": {files{file("a.md", "x")}, files{file("a.md", "y"), file("a.md-2", "z")}, "/files/a-2.md /files/a.md-2", ""},
		"name of a later":   {files{file("a", "x")}, files{file("a", "y"), file("a-2", "z")}, "/files/a-3 /files/a-2", ""},
		"directory":         {files{file("a/b", "x")}, files{file("a", "y")}, "/files/a-2", ""},
		"file above":        {files{file("a", "x")}, files{file("a/b/c.md", "y")}, "/files/c.md", "the agent called it /files/a/b/c.md"},
		"long path":         {files{file(long+"a", "x")}, files{file(long+"a", "y")}, "/files/a", ""},
		"too many":          {full, files{file("a", "x"), file("b", "y")}, "/files/a", "[not saved as /files/b, because /files/ is full]"},
		"too large":         {files{{Path: "/files/big", Size: filename.MaxConversationBytes}}, files{file("a", "x")}, "", "is full"},
	} {
		changes, note, unsaved := filetree.Receive(c.existing, c.received, "run_parent")
		if len(unsaved) != strings.Count(c.note, "is full") {
			t.Errorf("%s: the warnings are %v", name, unsaved)
		}
		var paths []string
		for _, change := range changes {
			paths = append(paths, change.Path)
		}
		if got := strings.Join(paths, " "); got != c.want || !strings.Contains(note, c.note) {
			t.Errorf("%s: got %q with the note %q, want %q with %q", name, got, note, c.want, c.note)
		}
	}
}
