package filetree

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
)

// Request holds the arguments of a file tool.
type Request struct {
	Tool string `json:"-"`
	Path string `json:"path"`
	// Written is the path before it was normalized, if that is known. It decides between two stored files whose
	// names differ only in their spelling.
	Written string `json:"-"`
	// Offset is the first byte for read_file, and the number of files to skip for list_files.
	Offset int `json:"offset,omitempty"`
	Limit  int `json:"limit,omitempty"`
	// StartLine and EndLine count from 1, and are both included.
	StartLine int `json:"start_line,omitempty"`
	EndLine   int `json:"end_line,omitempty"`
	// Grep selects the lines that read_file returns, and Context is the number of lines that it adds around each.
	Grep    string `json:"grep,omitempty"`
	Context int    `json:"context,omitempty"`
	// ByProgram means that a program has made the call, so the result does not enter a model's context.
	ByProgram bool `json:"-"`

	Content string `json:"content,omitempty"`
	Old     string `json:"old,omitempty"`
	New     string `json:"new,omitempty"`
}

// Parse decodes the arguments of a file tool, and rejects a path that is not canonical. It also returns the arguments
// that the gate must check. They differ if list_files names a directory without its final slash, so that rules see
// "/memory/" for "/memory", or if the path is not normalized; see [filename.Normalize].
func Parse(tool string, arguments json.RawMessage) (Request, json.RawMessage, error) {
	request := Request{Tool: tool}
	err := checkNames(arguments)
	if err == nil {
		err = json.Unmarshal(arguments, &request)
	}
	if err == nil && tool == toolkind.WriteFile { // the other tools may name a stored file that has blank characters
		if err := filename.Check(request.Path); err != nil {
			return request, arguments, invalid("%v", err)
		}
	}
	if normal := filename.Normalize(request.Path); err == nil && normal != request.Path {
		request.Path = normal
		arguments = rawjson.MapMember(arguments, "path", func([]byte) []byte { return rawjson.AppendQuoted(nil, normal) })
	}
	switch {
	case err != nil:
		return request, arguments, invalid("the arguments of %s do not match its input schema: %v", tool, err)
	case min(request.Offset, request.Limit, request.StartLine, request.EndLine, request.Context) < 0:
		return request, arguments, invalid("the range of %s must not be negative", tool)
	case tool != toolkind.ListFiles:
		err = filename.Check(request.Path)
	case strings.HasSuffix(request.Path, "/"):
		err = filename.CheckDir(request.Path)
	default:
		request.Path += "/"
		arguments, _ = json.Marshal(request) // it has only strings and numbers
		err = filename.CheckDir(request.Path)
	}
	if err != nil {
		return request, arguments, invalid("%v", err)
	}
	return request, arguments, nil
}

var argumentNames = []string{"path", "offset", "limit", "start_line", "end_line", "grep", "context", "content", "old", "new"}

// checkNames rejects arguments that a rule would read differently than package json does, which takes "Path" for
// "path".
func checkNames(arguments json.RawMessage) (unknown error) {
	err := rawjson.EachMember(arguments, func(name, _ []byte) {
		if !slices.Contains(argumentNames, string(name)) {
			unknown = fmt.Errorf("there is no argument %.40q", name)
		}
	})
	return cmp.Or(err, unknown, rawjson.CheckUnambiguous(arguments))
}
