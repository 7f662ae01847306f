// Package fileref finds and replaces the references to files in the arguments of a server that has send_files.
//
// A reference is a whole JSON string value, such as "base64:/files/Offer.pdf". It is never part of a longer text, so a
// quoted mail cannot attach a file. Records, rules and approvers see the reference. Only the connection replaces it.
package fileref

import (
	"cmp"
	"encoding/base64"
	"iter"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/core/filename"
)

// The forms in which a server can receive a file. Each is the prefix of a reference.
const (
	Base64  = "base64:"
	DataURI = "data:"
	Path    = "path:"
)

// Ref is a reference. Its path is spelled as the caller wrote it.
type Ref struct {
	Form, Path string
	// start and end are the position of the JSON string in the arguments.
	start, end int
}

// scan yields the references in arguments, and the values that are only a path in /files. The latter have no Form.
func scan(arguments []byte) iter.Seq[Ref] {
	return func(yield func(Ref) bool) {
		if !rawjson.Valid(arguments) {
			return
		}
		for start, end := 0, 0; start < len(arguments); start = end {
			end = rawjson.TokenEnd(arguments, start)
			if arguments[start] != '"' || rawjson.FirstByte(arguments[end:]) == ':' {
				continue
			}
			text, _ := rawjson.String(arguments[start:end])
			form, _, hasPath := strings.Cut(text, filename.Files)
			isKnown := form == "" || form == Base64 || form == DataURI || form == Path
			if hasPath && isKnown && !yield(Ref{form, text[len(form):], start, end}) {
				return
			}
		}
	}
}

// Find returns the references in arguments, in order and including repeated ones.
func Find(arguments []byte) (refs []Ref) {
	for ref := range scan(arguments) {
		if ref.Form != "" {
			refs = append(refs, ref)
		}
	}
	return refs
}

// Value is what replaces a reference: Data for the forms Base64 and DataURI, and LocalPath for the form Path.
type Value struct {
	Data      []byte
	MediaType string
	LocalPath string
}

// Replace returns arguments with each of refs, the result of [Find], replaced by the value at the same index. All other
// bytes stay as they are.
func Replace(arguments []byte, refs []Ref, values []Value) []byte {
	size := len(arguments)
	for _, value := range values {
		size += base64.StdEncoding.EncodedLen(len(value.Data)) + filename.MaxPathBytes
	}
	out := make([]byte, 0, size)
	copied := 0
	for i, ref := range refs {
		out = append(out, arguments[copied:ref.start]...)
		out = ref.appendValue(out, values[i])
		copied = ref.end
	}
	return append(out, arguments[copied:]...)
}

func (r Ref) appendValue(out []byte, value Value) []byte {
	if r.Form == Path {
		return rawjson.AppendQuoted(out, value.LocalPath)
	}
	header := ""
	if r.Form == DataURI {
		mediaType := cmp.Or(value.MediaType, filename.MediaType(r.Path), "application/octet-stream")
		header = "data:" + strings.ReplaceAll(mediaType, " ", "") + ";base64,"
	}
	out = rawjson.AppendQuoted(out, header)
	out = base64.StdEncoding.AppendEncode(out[:len(out)-len(`"`)], value.Data)
	return append(out, '"')
}

// WithSamples replaces each reference by a short value of its form. A tool's schema may have a pattern for base64 or for
// an absolute path, which the reference itself would not match.
func WithSamples(arguments []byte) []byte {
	const sampleBytes = 96
	refs := Find(arguments)
	values := make([]Value, len(refs))
	for i, ref := range refs {
		values[i] = Value{Data: make([]byte, sampleBytes), LocalPath: ref.Path}
	}
	return Replace(arguments, refs, values)
}
