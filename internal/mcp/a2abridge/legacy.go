package a2abridge

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"net/http"
	"path"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/internal/base/charset"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	filecontent "github.com/psych-systems/psych-go/internal/core/content"
	"github.com/psych-systems/psych-go/internal/core/filename"
)

// This file translates the results of A2A 0.3 into those of 1.0, so that the rest of the package reads only 1.0. The
// two bindings of 0.3 differ: a message is {"role": "agent", "parts": [...]} in JSON-RPC, and
// {"role": "ROLE_AGENT", "content": [...]} in HTTP+JSON.

// legacyMethods maps the JSON-RPC methods of A2A 1.0 to those of 0.3.
var legacyMethods = map[string]string{"SendMessage": "message/send", "GetTask": "tasks/get", "CancelTask": "tasks/cancel"}

// legacyPathPrefix starts the paths of the HTTP+JSON binding of A2A 0.3.
const legacyPathPrefix = "/v1"

// Upgrade returns a task that the endpoint has sent, which must be valid JSON, in the form of A2A 1.0.
func (e Endpoint) Upgrade(task []byte) Task {
	if !e.Legacy {
		return task
	}
	return appendTask(nil, task)
}

// UpgradeStarted is like [Endpoint.Upgrade] for the response to [Endpoint.Start], which is a task or a message.
func (e Endpoint) UpgradeStarted(response []byte) []byte {
	if !e.Legacy {
		return response
	}
	task := rawjson.Member(response, "task")
	message := rawjson.Member(response, "message")
	if rawjson.Member(response, "status") != nil {
		task = response
	} else if rawjson.Member(response, "parts") != nil {
		message = response
	}
	return append(appendField(appendField([]byte{'{'}, "task", task, appendTask), "message", message, appendMessage), '}')
}

// converter appends the 1.0 form of a value to out.
type converter func(out, value []byte) []byte

// appendField appends a member to an open object, unless its value is absent.
func appendField(out []byte, name string, value []byte, convert converter) []byte {
	if rawjson.Absent(value) {
		return out
	}
	return convert(rawjson.AppendMember(out, name, nil), value)
}

func appendSame(out, value []byte) []byte { return append(out, value...) }

// openWith opens an object and copies the named members of from into it.
func openWith(out, from []byte, names ...string) []byte {
	out = append(out, '{')
	for _, name := range names {
		out = appendField(out, name, rawjson.Member(from, name), appendSame)
	}
	return out
}

// either returns the first of two members that an object has.
func either(of []byte, name, other string) []byte {
	if value := rawjson.Member(of, name); !rawjson.Absent(value) {
		return value
	}
	return rawjson.Member(of, other)
}

// listOf returns the converter of an array whose elements are converted by convert.
func listOf(convert converter) converter {
	return func(out, array []byte) []byte {
		out = append(out, '[')
		separator := ""
		each(array, func(element []byte) {
			out = convert(append(out, separator...), element)
			separator = ","
		})
		return append(out, ']')
	}
}

// constant returns the converter of an enumeration. For the prefix "TASK_STATE_", it turns "input-required" into
// "TASK_STATE_INPUT_REQUIRED".
func constant(prefix string) converter {
	return func(out, value []byte) []byte {
		name := strings.TrimPrefix(strings.ToUpper(strings.ReplaceAll(rawjson.Text(value), "-", "_")), prefix)
		return rawjson.AppendQuoted(out, prefix+strings.Replace(name, "CANCELLED", "CANCELED", 1))
	}
}

func appendTask(out, task []byte) []byte {
	out = appendField(openWith(out, task, "id", "contextId"), "status", rawjson.Member(task, "status"), appendStatus)
	out = appendField(out, "artifacts", rawjson.Member(task, "artifacts"), listOf(appendMessage)) // only their parts are read
	return append(appendField(out, "history", rawjson.Member(task, "history"), listOf(appendMessage)), '}')
}

func appendStatus(out, status []byte) []byte {
	out = appendField(openWith(out, status, "timestamp"), "state", rawjson.Member(status, "state"), constant("TASK_STATE_"))
	return append(appendField(out, "message", rawjson.Member(status, "message"), appendMessage), '}')
}

func appendMessage(out, message []byte) []byte {
	out = appendField(openWith(out, message, "messageId", "contextId"), "role", rawjson.Member(message, "role"), constant("ROLE_"))
	return append(appendField(out, "parts", either(message, "parts", "content"), listOf(appendPart)), '}')
}

func appendPart(out, part []byte) []byte {
	data := rawjson.Member(part, "data")
	file := rawjson.Member(part, "file")
	if inner := rawjson.Member(data, "data"); inner != nil && rawjson.Member(part, "kind") == nil { // HTTP+JSON
		data = inner
	}
	if string(rawjson.Member(part, "metadata", "data_part_compat")) == "true" { // the SDKs wrap a value that is not an object
		data = rawjson.Member(data, "value")
	}
	out = appendField(openWith(out, part, "text"), "data", data, appendSame)
	sent := either(file, "fileWithBytes", "bytes")
	name := rawjson.Text(file, "name")
	mediaType := rawjson.Text(file, "mimeType")
	inner, certain := innerBase64(rawjson.Text(file, "fileWithBytes"), name, mediaType)
	if inner != nil {
		out = rawjson.AppendQuoted(rawjson.AppendMember(out, "raw", nil), string(inner))
	} else {
		out = appendField(out, "raw", sent, appendSame)
	}
	out = appendField(out, "url", either(file, "uri", "fileWithUri"), appendSame)
	out = appendField(out, "mediaType", rawjson.Member(file, "mimeType"), appendSame)
	out = append(appendField(out, "filename", rawjson.Member(file, "name"), appendSame), '}')
	if !certain { // its media type keeps this part from being shown to the model as text
		out = append(append(out, ','), encode(object{
			"raw":       rawjson.Text(sent),
			"mediaType": "application/base64",
			"filename":  cmp.Or(name, "file") + ".base64",
		})...)
	}
	return out
}

// innerBase64 decodes a file's content once if it may have been encoded twice, and otherwise returns nil. In HTTP+JSON the
// specification encodes it once, but the Go and Python SDKs twice, and nothing in the response says which. The second
// reading must fit the file's type: a text file can be "test" or a hexadecimal digest, but not the bytes that those encode.
//
// Unless certain is true, the caller must also keep the specification's reading. For example, a PNG image cannot be the
// text "iVBORw0K…", but a text file can be "aGVsbG8=" as well as "hello".
func innerBase64(sent, name, mediaType string) (inner []byte, certain bool) {
	once, err := base64.StdEncoding.DecodeString(sent)
	if err != nil || len(once) == 0 || bytes.ContainsAny(once, "\r\n") || slices.Contains([]string{".b64", ".base64"}, strings.ToLower(path.Ext(name))) {
		return nil, true // the SDK writes no line breaks
	}
	twice, err := base64.StdEncoding.Strict().AppendDecode(nil, once)
	if mediaType == "" || mediaType == "application/octet-stream" {
		mediaType = filename.MediaType(name)
	}
	switch isText := strings.HasPrefix(mediaType, "text/") || strings.HasSuffix(mediaType, "json"); {
	case err != nil, isText && !looksLikeText(twice):
		return nil, true
	case mediaType == "" && len(bytes.Trim(once, "0123456789abcdefABCDEF")) == 0 && !looksLikeText(twice):
		return nil, true
	default:
		return once, !isText && mediaType == cmp.Or(filecontent.OfficeType(twice), http.DetectContentType(twice))
	}
}

// looksLikeText reports whether data is text. A few arbitrary bytes look like text in a legacy encoding, so short data must be UTF-8.
func looksLikeText(data []byte) bool {
	const minLegacyText = 16
	if utf8.Valid(data) && bytes.IndexByte(data, 0) < 0 {
		return !bytes.ContainsFunc(data, func(r rune) bool { return unicode.IsControl(r) && !unicode.IsSpace(r) && r != '\x1b' })
	}
	_, ok := charset.Read(data, "")
	return ok && (len(data) >= minLegacyText || bytes.ContainsAny(data, " ,;\n"))
}
