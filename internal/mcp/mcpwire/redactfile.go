package mcpwire

import (
	"archive/zip"
	"bufio"
	"bytes"
	"encoding/base64"
	"html"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/base/charset"
	"github.com/psych-systems/psych-go/internal/base/redact"
	"github.com/psych-systems/psych-go/internal/core/content"
	"github.com/psych-systems/psych-go/messages"
)

// filePaths selects the contents of the files in a tool's result, a finished task and a resource.
var filePaths = []string{
	"content.#.data", "content.#.resource.blob", "content.#.resource.text",
	"result.content.#.data", "result.content.#.resource.blob", "result.content.#.resource.text",
	"contents.#.blob", "contents.#.text",
}

// reply redacts the result of a request, and notes whether that has changed a file.
func (r redactor) reply(method string, reply Reply) Reply {
	received := reply.Result
	reply.Result = r.result(method, received)
	differsAt := func(path string) bool {
		return gjson.GetBytes(received, path).Raw != gjson.GetBytes(reply.Result, path).Raw
	}
	reply.fileRedacted = !bytes.Equal(received, reply.Result) && slices.ContainsFunc(filePaths, differsAt)
	return reply
}

// annotate marks the result that was read from r if one of its files was redacted, so that the Run can warn of it.
func (r Reply) annotate(result *messages.ToolResult, err error) (*messages.ToolResult, error) {
	if result != nil {
		result.FileRedacted = r.fileRedacted
	}
	return result, err
}

// files redacts credentials inside the base64-encoded files of a result. A model is shown the decoded text of such a
// file, and searching the encoded form is not enough to find a credential in it. For example, the base64 of a UTF-16
// file does not contain the base64 of the credential.
func (r redactor) files(result []byte) []byte {
	if r.credentials == nil || (!bytes.Contains(result, []byte(`"blob"`)) && !bytes.Contains(result, []byte(`"mimeType"`))) {
		return result
	}
	return redact.JSON(result, func(path []string, isName bool) redact.Filter {
		if last := len(path) - 1; !isName && last >= 0 && (path[last] == "blob" || path[last] == "data") {
			return r.file
		}
		return nil
	})
}

// file redacts one base64-encoded file, which may be a data URI, and returns value unchanged if it finds no credential.
// A text file that contains one is returned redacted, and UTF-16 then becomes UTF-8. An Office file that contains
// one is replaced by a notice. PNG, JPEG and PDF files are not searched.
func (r redactor) file(value string) string {
	const sniffed = 64
	encoded := value
	if _, rest, isURI := strings.Cut(value, ";base64,"); isURI {
		encoded = rest
	}
	encoded = strings.TrimRight(encoded, "=\r\n")
	head, _ := base64.RawStdEncoding.DecodeString(encoded[:min(len(encoded), sniffed)])
	if kind := http.DetectContentType(head); kind == "image/png" || kind == "image/jpeg" || kind == "application/pdf" {
		return value
	}
	data, err := base64.RawStdEncoding.DecodeString(encoded)
	if err != nil {
		return value
	}
	if content.OfficeType(data) != "" && r.occursInArchive(data) {
		return base64.StdEncoding.EncodeToString([]byte("[This file is withheld, because it contains a credential.]"))
	}
	if clean := r.credentials.Text(string(data)); clean != string(data) {
		return base64.StdEncoding.EncodeToString([]byte(clean))
	}
	if bytes.IndexByte(data, 0) < 0 {
		return value
	}
	// A file with zero bytes may be UTF-16. If it has no byte order mark, its media type may declare either order.
	for _, declared := range []string{"utf-16le", "utf-16be"} {
		text, _ := charset.Read(data, declared)
		if clean := r.credentials.Text(string(text.UTF8)); clean != string(text.UTF8) {
			return base64.StdEncoding.EncodeToString([]byte("\ufeff" + clean)) // the mark overrides a declared charset
		}
	}
	return value
}

// occursInArchive reports whether the XML inside an Office file, which is a ZIP archive, contains a credential. It
// unpacks at most content.MaxOfficeUnpacked bytes, the same limit that applies when the file is converted for a model.
func (r redactor) occursInArchive(data []byte) bool {
	archive, err := zip.NewReader(bytes.NewReader(data), int64(len(data)))
	if err != nil {
		return false
	}
	limited := &io.LimitedReader{N: content.MaxOfficeUnpacked}
	source := bufio.NewReader(limited)
	for _, entry := range archive.File {
		opened, err := entry.Open()
		if err != nil {
			continue
		}
		limited.R = opened
		source.Reset(limited)
		found := r.occursInXML(source)
		_ = opened.Close()
		if found {
			return true
		}
	}
	return false
}

// occursInXML reports whether one XML file of an Office archive contains a credential. It searches two forms of the
// file. The raw XML includes attributes, such as the URLs of links and the descriptions of pictures. The second form
// omits tags, line breaks and indentation, which rejoins the words that Word splits over several elements.
func (r redactor) occursInXML(source *bufio.Reader) bool {
	const window, overlap = 128 << 10, 16 << 10
	occursIn := func(escaped []byte) bool {
		plain := html.UnescapeString(string(escaped))
		return r.credentials.Text(plain) != plain
	}
	var raw, text []byte
	inTag := false
	inIndent := false
	for {
		b, err := source.ReadByte()
		if err != nil {
			return occursIn(raw) || occursIn(text)
		}
		raw = append(raw, b)
		inIndent = b == '\n' || b == '\r' || (inIndent && (b == ' ' || b == '\t'))
		if !inTag && !inIndent && b != '<' {
			text = append(text, b)
		}
		inTag = b == '<' || (inTag && b != '>')
		for _, buffer := range []*[]byte{&raw, &text} {
			if len(*buffer) < window {
				continue
			}
			if occursIn(*buffer) {
				return true
			}
			*buffer = append((*buffer)[:0], (*buffer)[window-overlap:]...)
		}
	}
}
