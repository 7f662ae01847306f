package filetree

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/base/plainjson"
	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/journal"
)

// Save is a change that a program has made to its own copy of a file in /files.
type Save struct {
	Path    string
	Deleted bool
	Data    []byte
	// Base is the SHA-256 digest, in hexadecimal, of the content that the program changed, or "" for a new file.
	Base string
}

// Check returns an error unless the path is canonical and in /files.
func (s Save) Check() error {
	check := filename.Check
	if s.Base != "" {
		check = filename.CheckStored
	}
	if err := check(s.Path); err != nil {
		return invalid("%v", err)
	}
	if filename.RootOf(s.Path) != filename.Files {
		return invalid("a program can change only the files in %s", filename.Files)
	}
	return nil
}

// Call returns the call as which the change passes the gate. If the content is not text, or the arguments would exceed
// maxBytes, they describe the content instead, as in {"path":"/files/a.png","size":3,"sha256":"ba78…"}.
func (s Save) Call(maxBytes int) (tool string, arguments json.RawMessage, described bool) {
	s.Path = filename.Normalize(s.Path)
	if s.Deleted {
		return toolkind.DeleteFile, encode(map[string]any{"path": s.Path}), false
	}
	if len(s.Data) < maxBytes && IsText(s.Data) {
		arguments = encode(struct {
			Path    string `json:"path"`
			Content string `json:"content"`
		}{s.Path, string(s.Data)})
		if len(arguments) <= maxBytes {
			return toolkind.WriteFile, arguments, false
		}
	}
	return toolkind.WriteFile, encode(map[string]any{"path": s.Path, "size": len(s.Data), "sha256": sum(s.Data)}), true
}

func encode(arguments any) json.RawMessage {
	out, _ := plainjson.Marshal(arguments) // they have only strings and numbers
	return out
}

func sum(data []byte) string {
	digest := sha256.Sum256(data)
	return hex.EncodeToString(digest[:])
}

// Save executes a program's change. It fails if another call has changed the file since the program got its copy,
// because that change would be lost.
func (t Tree) Save(ctx context.Context, s Save) (Result, error) {
	root := t.Roots[filename.Files]
	if root == nil {
		return Result{}, failure.New(failure.KindAccessDenied, "this run has no "+filename.Files, nil)
	}
	var err error
	if s.Path, err = t.resolve(ctx, filename.Normalize(s.Path), s.Path); err != nil {
		return Result{}, err
	}
	old, exists, err := root.Stat(ctx, s.Path)
	if err != nil {
		return Result{}, err
	}
	current := ""
	if exists {
		if current, err = sumOf(ctx, root, old); err != nil {
			return Result{}, err
		}
	}
	switch {
	case s.Deleted && (current == s.Base || !exists):
		return changed(ctx, root, journal.File{Path: s.Path, RunID: t.RunID, Deleted: true}, "Deleted "+s.Path+".")
	case !s.Deleted && (current == s.Base || current == sum(s.Data)):
		return t.write(ctx, root, s.Path, s.Data, old, exists)
	default:
		return Result{Labels: old.Brings()}, failure.New(failure.KindBusy, fmt.Sprintf(
			"another call has changed %s since the program got its copy; that change is kept, so run the program again", s.Path), nil)
	}
}

func sumOf(ctx context.Context, root Root, file journal.File) (string, error) {
	defer membudget.Mark(ctx)()
	data, err := Content(ctx, root, file)
	return sum(data), err
}
