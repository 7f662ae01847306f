package modelcall

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/psych-systems/psych-go/internal/core/content"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/internal/turn/history"
	"github.com/psych-systems/psych-go/model"
)

// position identifies a part of a request by the index of its message, and its index in that message.
type position struct{ message, part int }

// readableFiles returns the paths of a request's attachments that the model can read with read_file. Call it before any
// part is replaced.
func readableFiles(request *model.Request) map[position]string {
	if !slices.ContainsFunc(request.Tools, func(tool model.Tool) bool { return tool.Name == toolkind.ReadFile }) {
		return nil
	}
	paths := map[position]string{}
	for i := range request.Messages {
		for j, path := range history.SavedParts(request.Messages[i]) {
			paths[position{i, j}] = path
		}
	}
	return paths
}

// replaceWithStart replaces part, a text file, with its first part.StoredBytes bytes and a truncation notice, and
// returns true. It returns false and changes nothing if the file is not text. It is called for a file whose data is
// larger than StoredBytes, which is how the history marks a file as shortened. path is where the model can read the
// whole file, or "".
func replaceWithStart(part *model.Part, path string, warnings *content.Warnings) bool {
	decoded, ok := content.Read(part.MediaType, part.Data)
	if !ok {
		return false
	}
	warnings.AddGuess(*part, decoded)
	text := decoded.UTF8
	start := bytes.ToValidUTF8(text[:min(len(text), part.StoredBytes)], nil)
	name := cmp.Or(part.Name, part.MediaType)
	shown := fmt.Sprintf("File %q:\n%s\n[truncated: the first %d of %d bytes]", name, start, len(start), len(text))
	if path != "" && len(start) < len(text) {
		shown = fmt.Sprintf("File %q:\n%s", name, preview(text, start, path))
	}
	*part = model.Part{Type: model.PartText, Text: shown + content.GuessNote(decoded)}
	return true
}

// preview returns the whole lines in start, which is the start of text, after a notice. A model that meets the notice only
// after the rows may already have taken them for the whole table, and a divided number looks like a smaller one.
func preview(text, start []byte, path string) string {
	lineBreak := []byte("\n")
	lines := bytes.Count(bytes.TrimSuffix(text, lineBreak), lineBreak) + 1
	shown := fmt.Sprintf("the first %d bytes of line 1 of %d", len(start), lines)
	argument := "offset"
	if end := bytes.LastIndex(start, lineBreak); end >= 0 {
		start = start[:end]
		shown = fmt.Sprintf("the first %d of %d lines", bytes.Count(start, lineBreak)+1, lines)
		argument = "start_line"
	}
	return fmt.Sprintf("[This is only a preview: %s. The whole text has %d bytes. To search it, call %s on %s with grep; to read on, give %s.]\n%s\n[end of the preview]",
		shown, len(text), toolkind.ReadFile, path, argument, start)
}
