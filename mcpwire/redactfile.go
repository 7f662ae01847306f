package mcpwire

import (
	"bytes"
	"encoding/base64"
	"net/http"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/charset"
	"github.com/psych-systems/psych-go/internal/base/redact"
)

// files redacts the text of the files in a result, which a model reads only after it is decoded. For example, the base64 of
// a file in UTF-16 does not contain that of a credential.
func (r redactor) files(result []byte) []byte {
	if r.credentials == nil || !bytes.Contains(result, []byte(`"blob"`)) && !bytes.Contains(result, []byte(`"mimeType"`)) {
		return result
	}
	return redact.JSON(result, func(path []string, isName bool) redact.Filter {
		if last := len(path) - 1; !isName && last >= 0 && (path[last] == "blob" || path[last] == "data") {
			return r.file
		}
		return nil
	})
}

// file redacts a file in base64, which may be a data URI. A text file that contains a credential is converted to UTF-8.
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
	if text, ok := charset.Decode(data); ok {
		data = text
	}
	if clean := r.credentials.Text(string(data)); clean != string(data) {
		return base64.StdEncoding.EncodeToString([]byte(clean))
	}
	return value
}
