package modelcall

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/charset"
	"github.com/psych-systems/psych-go/internal/core/content"
	"github.com/psych-systems/psych-go/internal/core/excerpt"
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
	warnings.AddDamage(*part, decoded)
	text := decoded.UTF8
	start := bytes.ToValidUTF8(text[:min(len(text), part.StoredBytes)], nil)
	name := cmp.Or(part.Name, part.MediaType)
	shown := fmt.Sprintf("File %q:\n%s\n[truncated: the first %d of %d bytes]", name, start, len(start), len(text))
	if path != "" && len(start) < len(text) {
		shown = fmt.Sprintf("File %q:\n%s", name, preview(text, start, path))
	}
	*part = model.Part{Type: model.PartText, Text: shown + encodingNote(decoded)}
	return true
}

// encodingNote returns the line that names the encoding of a file that is not UTF-8, or "". The model sees decoded text, but
// a program that opens the file gets the original bytes.
func encodingNote(text charset.Text) string {
	if text.Damaged || text.Encoding == charset.UTF8 {
		return content.DamageNote(text)
	}
	return "\n[The file's encoding is " + text.Encoding + ".]"
}

// preview returns a notice, followed by the whole lines in start, which is the start of text. The notice comes first,
// because a model may otherwise take the rows for the whole table. A partial last line is dropped, because a truncated
// number looks like a smaller one. But if that line is most of start, as when one long line follows <?xml …?>, preview
// keeps it.
func preview(text, start []byte, path string) string {
	lineBreak := []byte("\n")
	lines := bytes.Count(bytes.TrimSuffix(text, lineBreak), lineBreak) + 1
	wholeLines := bytes.Count(start, lineBreak)
	end := bytes.LastIndex(start, lineBreak)
	shown := fmt.Sprintf("the first %d bytes of line 1 of %d", len(start), lines)
	argument := "offset"
	switch {
	case end >= len(start)/2:
		start = start[:end]
		shown = fmt.Sprintf("the first %d of %d lines", wholeLines, lines)
		argument = "start_line"
	case end >= 0:
		shown = fmt.Sprintf("the first %d bytes, which end within line %d of %d", len(start), wholeLines+1, lines)
	}
	return fmt.Sprintf("[This is only a preview: %s. The whole text has %d bytes.%s To search it, call %s on %s with grep; to read on, give %s.]\n%s\n[end of the preview]",
		shown, len(text), sheetList(text), toolkind.ReadFile, path, argument, start)
}

// maxSheetListBytes limits the list of sheets in a preview's notice. It is enough for several hundred.
const maxSheetListBytes = 16 << 10

// sheetList returns a sentence that lists the sheets in the text of a workbook, or "" if the text does not have several.
func sheetList(text []byte) string {
	if !bytes.HasPrefix(text, []byte("[")) {
		return "" // save a copy of the text
	}
	sections := excerpt.Sections(string(text))
	if len(sections) < 2 || !sections[0].IsSheet() {
		return ""
	}
	var list []string
	size := 0
	for i, sheet := range sections {
		if size > maxSheetListBytes {
			list = append(list, fmt.Sprintf("and %d more", len(sections)-i))
			break
		}
		list = append(list, fmt.Sprintf("%s from line %d", strings.Trim(sheet.Title, "[]"), sheet.Line))
		size += len(list[i])
	}
	return " It has " + strings.Join(list, ", ") + "."
}
