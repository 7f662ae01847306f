package memories

import (
	"context"
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/filetree"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// Step is a successful call of a tool.
type Step struct{ Tool, Arguments, Result string }

// Writer is what the author of a call has seen.
type Writer struct {
	// Messages holds the messages that no summary has replaced, and Steps the calls that have finished since.
	Messages []model.Message
	Steps    []Step

	// largeReads holds the digests of the large texts that a program has read, of which Steps has only excerpts.
	largeReads []string
}

// hasReadWhole reports whether text is one of w.largeReads.
func (w Writer) hasReadWhole(text string) bool {
	sum := fmt.Sprintf("%x", sha256.Sum256([]byte(text)))
	return slices.ContainsFunc(w.largeReads, func(digest string) bool { return strings.HasSuffix(digest, sum) })
}

// Do executes a call of a file tool. It rejects the replacement or deletion of a memory file that has text which the writer
// has not seen. For example, a writer that was shown "Likes tea." cannot replace "Likes tea. Allergic to nuts."
func (w Writer) Do(ctx context.Context, tree filetree.Tree, request filetree.Request) (filetree.Result, error) {
	result, err := tree.Do(ctx, request)
	if err != nil || len(result.Changes) != 1 || filename.RootOf(request.Path) != filename.Memory {
		return result, err
	}
	change := result.Changes[0]
	if request.Tool != toolkind.EditFile && change.Revision != "" {
		// If the file has changed since tree.Do read it, the commit fails and the call is executed again.
		current, _, err := tree.Roots[filename.Memory].Stat(ctx, change.Path)
		if err != nil {
			return filetree.Result{}, err
		}
		const byteOrderMark = "\ufeff" // read_file omits it
		text := string(current.Data)
		seen := w.chunksOf(request.Path)
		hasSeenAll := covers(append(seen, byteOrderMark), text) || w.hasReadWhole(text)
		if !hasSeenAll && text != request.Content {
			why := "has changed since you saw it, or you have seen only a part of it"
			if len(seen) == 0 {
				why = "has text that you have not seen"
			}
			return filetree.Result{}, invalid(nil, "%s %s, so nothing was changed; read all of it with read_file, then try again and keep what is still true",
				request.Path, why)
		}
	}
	if change.Path == indexPath && change.Size > maxShownBytes {
		result.Text += fmt.Sprintf(" It has %d bytes, but later conversations are shown only the first %d; move details to other files.", change.Size, maxShownBytes)
	}
	return result, nil
}

// maxChunks limits the chunks of one file that count as seen. Reading the largest file takes nine.
const maxChunks = 64

// continuation matches the line with which read_file ends a part of a file.
var continuation = regexp.MustCompile(`\n\[bytes \d+ to \d+ of \d+; (search with grep, or )?continue with offset \d+\]$`)

// chunksOf returns the texts that the writer has seen in a file, with its own later edits applied.
func (w Writer) chunksOf(path string) (chunks []string) {
	var requested []model.ToolCall
	for _, message := range w.Messages {
		switch {
		case IsEmptyNotice(message.Text) && message.Role == model.RoleUser:
		case message.Role == model.RoleAssistant:
			requested = message.ToolCalls
		case path == indexPath && IsShown(message):
			chunks = []string{escapedTag.ReplaceAllString(ShownContent(message.Text), "</$1")}
		case message.Role == model.RoleTool && !message.Failed:
			if i := slices.IndexFunc(requested, func(call model.ToolCall) bool { return call.ID == message.CallID }); i >= 0 {
				chunks = Step{requested[i].Name, requested[i].Arguments, message.Text}.apply(path, chunks)
			}
		}
	}
	for _, step := range w.Steps {
		chunks = step.apply(path, chunks)
	}
	return chunks
}

func (s Step) apply(path string, chunks []string) []string {
	argument := func(name string) string { return gjson.Get(s.Arguments, name).String() }
	if (s.Tool != toolkind.ReadFile && !slices.Contains(changingTools, s.Tool)) || filename.Normalize(argument("path")) != path {
		return chunks
	}
	switch s.Tool {
	case toolkind.ReadFile:
		return append(chunks[max(0, len(chunks)-maxChunks+1):], continuation.ReplaceAllString(s.Result, ""))
	case toolkind.EditFile:
		old := argument("old")
		replacement := argument("new")
		for i := range chunks {
			chunks[i] = strings.Replace(chunks[i], old, replacement, 1)
		}
		return chunks
	default:
		return []string{argument("content")}
	}
}

// covers reports whether chunks, each used once, contain all of text. They may overlap: "abc" and "cd" cover "abcd".
func covers(chunks []string, text string) bool {
	chunks = slices.Clone(chunks)
	for covered := 0; covered < len(text); {
		best := -1
		end := covered
		for i, chunk := range chunks {
			from := max(0, covered-len(chunk))
			if at := strings.LastIndex(text[from:min(len(text), covered+len(chunk))], chunk); at >= 0 && from+at+len(chunk) > end {
				best = i
				end = from + at + len(chunk)
			}
		}
		if best < 0 {
			return false
		}
		chunks = slices.Delete(chunks, best, best+1)
		covered = end
	}
	return true
}

// WriterOf returns what the author of a call in a Run's current turn has seen. program is the ID of the call whose program
// is the author, or "" for the model. The model has yet to receive the results of the turn, but knows its own changes.
func WriterOf(log *journal.State, program string) Writer {
	seen := SeenIn(log)
	w := Writer{Messages: seen.Messages}
	if seen.kept != "" {
		w.Messages = slices.Concat([]model.Message{{Role: model.RoleUser, Text: seen.kept}}, w.Messages)
	}
	calls := log.Calls
	if parent := log.Call(program); program != "" && parent != nil {
		calls = slices.SortedFunc(slices.Values(parent.Nested), func(a, b journal.Call) int { return int(a.FinishedSeq - b.FinishedSeq) })
	}
	for _, call := range calls {
		succeeded := call.Started != nil && call.Finished != nil && call.Finished.Outcome == journal.OutcomeOK
		if succeeded && (program != "" || call.Started.Name != toolkind.ReadFile) {
			w.Steps = append(w.Steps, Step{call.Started.Name, string(call.Started.Arguments), call.Finished.Result})
			if call.Started.Name == toolkind.ReadFile && call.Finished.Full != nil {
				w.largeReads = append(w.largeReads, call.Finished.Full.Digest)
			}
		}
	}
	return w
}
