package lifecycle

import (
	"context"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// exportMemory writes the files under /memory. It holds the content of one file at a time.
func (m *Manager) exportMemory(ctx context.Context, scope messages.Scope, w *Writer) error {
	type line struct {
		Scope messages.Scope `json:"scope"`
		*journal.MemoryFile
		Content *string `json:"content,omitempty"`
		Base64  []byte  `json:"base64,omitempty"`
	}
	for query := (journal.MemoryQuery{Scope: scope, WholeTenant: scope.Principal == "", Limit: exportPage}); w.err == nil; {
		page, err := m.Features.MemoryFiles.MemoryFiles(ctx, query)
		if len(page) == 0 {
			return err
		}
		for _, listed := range page {
			query.After = listed.MemoryKey
			switch file, err := m.Features.MemoryFiles.MemoryFile(ctx, listed.MemoryKey); {
			case err != nil:
				return err
			case file == nil: // it was just deleted
			case utf8.Valid(file.Content):
				w.Line("memory", line{Scope: file.Scope, MemoryFile: file, Content: new(string(file.Content))})
			default:
				w.Line("memory", line{Scope: file.Scope, MemoryFile: file, Base64: file.Content})
			}
		}
	}
	return w.err
}
