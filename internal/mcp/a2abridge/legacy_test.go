package a2abridge_test

import (
	"encoding/base64"
	"fmt"
	"slices"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/mcp/a2abridge"
)

func TestUpgrade_DecodesAFileAsOftenAsItWasEncoded(t *testing.T) {
	for _, c := range []struct{ name, mediaType, data string }{
		{"a.txt", "text/plain", "test"}, {"a.txt", "", "12345678"}, {"a.csv", "text/csv", "caf\xe9;1\n"}, {"a.txt", "text/plain", "aGVsbG8=\n"},
		{"sum", "", "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"},
		{"key.txt", "text/plain", "q83vASNFZ4mrze8BI0VniQ=="}, {"a.png", "image/png", "\x89PNG\r\n\x1a\n\x00"}, {"blob", "", "\x00\x01\xff"},
	} {
		once := base64.StdEncoding.EncodeToString([]byte(c.data))
		for _, sent := range []string{once, base64.StdEncoding.EncodeToString([]byte(once))} {
			task := fmt.Appendf(nil, `{"artifacts":[{"parts":[{"file":{"fileWithBytes":%q,"name":%q,"mimeType":%q}}]}]}`, sent, c.name, c.mediaType)
			if got := gjson.GetBytes(a2abridge.Endpoint{Legacy: true}.Upgrade(task), "artifacts.0.parts.0.raw").Str; got != once {
				t.Errorf("%q, sent as %s, became %s", c.data, sent, got)
			}
		}
	}
}

func TestUpgrade_KeepsBothReadingsOfAnAmbiguousFile(t *testing.T) {
	encode := func(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }
	const png = "\x89PNG\r\n\x1a\n\x00"
	for _, c := range []struct {
		name, mediaType, sent string
		want                  []string
	}{
		{"a.txt", "text/plain", "aGVsbG8=", []string{"a.txt", "hello", "a.txt.base64", "aGVsbG8="}},
		{"", "application/x-key", encode(png), []string{"", png, "file.base64", encode(png)}},
		{"a.png", "image/png", encode(png), []string{"a.png", png}},
		{"a.txt", "text/plain", "test", []string{"a.txt", "test"}},
		{"a.txt", "text/plain", "hello", []string{"a.txt", "hello"}},
	} {
		task := fmt.Appendf(nil, `{"artifacts":[{"parts":[{"file":{"fileWithBytes":%q,"name":%q,"mimeType":%q}}]}]}`, encode(c.sent), c.name, c.mediaType)
		var got []string
		for _, part := range gjson.GetBytes(a2abridge.Endpoint{Legacy: true}.Upgrade(task), "artifacts.0.parts").Array() {
			data, _ := base64.StdEncoding.DecodeString(part.Get("raw").Str)
			got = append(got, part.Get("filename").Str, string(data))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%q became %q, want %q", c.sent, got, c.want)
		}
	}
}
