package client

import (
	"bytes"
	"encoding/json"
	"io"
	"reflect"
	"slices"
	"sync"

	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/endpoint"
)

// Object is a JSON object that keeps its members in order and writes [json.RawMessage]
// values byte for byte. encoding/json would reformat tool schemas and arguments.
type Object []member

type member struct {
	name  string
	value any
}

// NewObject returns an object with one member.
func NewObject(name string, value any) Object { return Object{{name, value}} }

// Typed returns an object with the member "type".
func Typed(kind string) Object { return NewObject("type", kind) }

// With returns o with an additional member.
func (o Object) With(name string, value any) Object {
	return append(slices.Clip(o), member{name, value})
}

// Optional is like [Object.With], but returns o if value is the zero value of its type.
func (o Object) Optional(name string, value any) Object {
	if reflect.ValueOf(value).IsZero() {
		return o
	}
	return o.With(name, value)
}

// Has reports whether o has the named member.
func (o Object) Has(name string) bool { return o.index(name) >= 0 }

func (o Object) index(name string) int {
	return slices.IndexFunc(o, func(m member) bool { return m.name == name })
}

// WithTool returns o with the members that describe a tool.
func (o Object) WithTool(form endpoint.ToolForm, tool model.Tool) Object {
	return o.With("", toolMembers{form, tool})
}

type toolMembers struct {
	form endpoint.ToolForm
	tool model.Tool
}

// MarshalJSON implements [json.Marshaler].
func (o Object) MarshalJSON() ([]byte, error) {
	encoded, err := o.encode()
	if err != nil || len(encoded.splices) == 0 {
		return encoded.text, err
	}
	return io.ReadAll(encoded.open())
}

// buffers avoids growing a new buffer to the size of each request.
var buffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

const maxPooledBuffer = 1 << 20

func (o Object) encode() (body, error) {
	out := &writer{Buffer: buffers.Get().(*bytes.Buffer)}
	out.Reset()
	if err := write(out, o); err != nil || out.Cap() > maxPooledBuffer {
		return body{out.Bytes(), out.splices}, err
	}
	defer buffers.Put(out.Buffer)
	return body{bytes.Clone(out.Bytes()), out.splices}, nil
}

// writer collects a [body].
type writer struct {
	*bytes.Buffer
	splices []splice
}

func write(out *writer, value any) error {
	switch value := value.(type) {
	case json.RawMessage:
		out.Write(value)
		return nil
	case string:
		return writeString(out.Buffer, value)
	case Object:
		return writeList(out, '{', value, '}')
	case []Object:
		return writeList(out, '[', value, ']')
	case EncodedTool:
		out.Write(value.JSON)
		return nil
	case []EncodedTool:
		return writeList(out, '[', value, ']')
	case []any:
		return writeList(out, '[', value, ']')
	case member:
		if members, ok := value.value.(toolMembers); ok {
			return members.form.WriteTool(out.Buffer, members.tool)
		}
		if err := writeString(out.Buffer, value.name); err != nil {
			return err
		}
		out.WriteByte(':')
		return write(out, value.value)
	case Base64:
		err := writeString(out.Buffer, value.Prefix)
		out.splices = append(out.splices, splice{at: out.Len() - len(`"`), data: value.Data})
		return err
	default:
		return endpoint.Write(out.Buffer, value)
	}
}

// writeString copies printable ASCII directly. A long history has thousands of such names and IDs.
func writeString(out *bytes.Buffer, text string) error {
	for i := range len(text) {
		if c := text[i]; c < ' ' || c > '~' || c == '"' || c == '\\' {
			return endpoint.Write(out, text)
		}
	}
	out.WriteByte('"')
	out.WriteString(text)
	return out.WriteByte('"')
}

func writeList[T any](out *writer, start byte, items []T, end byte) error {
	out.WriteByte(start)
	for i, item := range items {
		if i > 0 {
			out.WriteByte(',')
		}
		if err := write(out, item); err != nil {
			return err
		}
	}
	return out.WriteByte(end)
}
