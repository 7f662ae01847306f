package client

import (
	"bytes"
	"encoding/json"
	"io"
	"reflect"
	"slices"

	"github.com/psych-systems/psych-go/internal/llm/endpoint"
	"github.com/psych-systems/psych-go/model"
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

func (o Object) encode() (body, error) {
	out := &writer{Buffer: bytes.NewBuffer(make([]byte, 0, sizeOf(o)))}
	err := write(out, o)
	return body{out.Bytes(), out.splices}, err
}

// sizeOf estimates the length of a value's JSON in bytes, so that the buffer for it can be allocated once.
func sizeOf(value any) int {
	const other = 16
	switch value := value.(type) {
	case json.RawMessage:
		return len(value)
	case string:
		return len(value) + len(value)/8 + len(`""`)
	case Object:
		size := len("{}")
		for _, m := range value {
			size += len(m.name) + len(`"":,`) + sizeOf(m.value)
		}
		return size
	case EncodedTool:
		return len(value.JSON)
	case []Object:
		return sizeOfList(value)
	case []EncodedTool:
		return sizeOfList(value)
	case []any:
		return sizeOfList(value)
	default:
		return other
	}
}

func sizeOfList[T any](items []T) int {
	size := len("[]")
	for _, item := range items {
		size += sizeOf(item) + len(",")
	}
	return size
}

// writer collects the text and the splices of a [body] while a request is encoded.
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
		writeString(out.Buffer, value)
		return nil
	case model.Role:
		writeString(out.Buffer, string(value))
		return nil
	case sharedItems:
		out.splices = append(out.splices, splice{at: out.Len(), data: value, verbatim: true})
		return nil
	case Object:
		return writeList(out, '{', value, writeMember, '}')
	case []Object:
		return writeList(out, '[', value, func(out *writer, o Object) error { return writeList(out, '{', o, writeMember, '}') }, ']')
	case EncodedTool:
		return writeTool(out, value)
	case []EncodedTool:
		return writeList(out, '[', value, writeTool, ']')
	case []any:
		return writeList(out, '[', value, write, ']')
	case Base64:
		writeString(out.Buffer, value.Prefix)
		out.splices = append(out.splices, splice{at: out.Len() - len(`"`), data: value.Data})
		return nil
	default:
		return endpoint.Write(out.Buffer, value)
	}
}

func writeTool(out *writer, tool EncodedTool) error {
	out.Write(tool.JSON)
	return nil
}

func writeMember(out *writer, m member) error {
	if members, ok := m.value.(toolMembers); ok {
		return members.form.WriteTool(out.Buffer, members.tool)
	}
	writeString(out.Buffer, m.name)
	out.WriteByte(':')
	return write(out, m.value)
}

func writeList[T any](out *writer, start byte, items []T, writeItem func(*writer, T) error, end byte) error {
	out.WriteByte(start)
	for i, item := range items {
		if i > 0 {
			out.WriteByte(',')
		}
		if err := writeItem(out, item); err != nil {
			return err
		}
	}
	return out.WriteByte(end)
}
