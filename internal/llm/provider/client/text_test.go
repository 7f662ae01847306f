package client_test

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/psych-systems/psych-go/internal/core/content"
	"github.com/psych-systems/psych-go/model"
)

func inUTF16(text string, order binary.AppendByteOrder) string {
	var data []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		data = order.AppendUint16(data, unit)
	}
	return string(data)
}

// withFile returns a request that has the file both as an attachment and in a tool result.
func withFile(mediaType, data string) model.Request {
	part := content.Binary([]byte(data), mediaType, "q3.csv", "")
	request := conversation(part)
	request.Messages[0].Parts = []model.Part{part}
	return request
}

func TestGenerate_SendsTextFilesAsUTF8(t *testing.T) {
	const western, other = "Name;Preis\r\nCafé „Größe“;5 €€€€\r\n", "名前,Город\n東京😀,Москва\n"
	for api := range replies {
		s := serve(t, api, nil)
		for _, text := range []string{western, other} {
			_, want := s.generate(t, withFile("text/csv", text), 1)
			if first, _, _ := strings.Cut(strings.Replace(text, "\r", "", 1), "\n"); strings.Count(want, first) != 2 {
				t.Fatalf("%s: the request lacks the text: %s", api, want)
			}
			marked := "\ufeff" + text
			for _, data := range []string{text, marked, inUTF16(marked, binary.LittleEndian), inUTF16(marked, binary.BigEndian)} {
				for _, mediaType := range []string{"", "text/csv", "application/vnd.ms-excel"} {
					if response, got := s.generate(t, withFile(mediaType, data), 1); got != want || len(response.Warnings) > 0 {
						t.Errorf("%s, %q as %q: sent %s with the warnings %q", api, data, mediaType, got, response.Warnings)
					}
				}
			}
		}
	}
}

func TestGenerate_NamesEachPlaceholderAndWarns(t *testing.T) {
	s := serve(t, chat, nil)
	for _, c := range []struct{ mediaType, data, why string }{
		{"application/zip", "PK\x03\x04", "only text"},
		{"application/vnd.ms-excel", "\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1\x00\x00", "save it as .xlsx"},
		{"", "\x00\x01\xff", "save it as UTF-8"},
		{"text/csv", "\x00\x01\xff", "save it as UTF-8"},
	} {
		response, body := s.generate(t, withFile(c.mediaType, c.data), 1)
		if got := response.Warnings; strings.Count(body, `File \"q3.csv\": [file, `) != 2 || len(got) != 1 || !strings.Contains(got[0], "q3.csv") || !strings.Contains(got[0], c.why) {
			t.Errorf("%q: sent %s with the warnings %q", c.data, body, got)
		}
	}
	var many []model.Part
	for i := range 30 {
		many = append(many, content.Binary([]byte("PK\x03\x04"), "", fmt.Sprint(i, ".zip"), ""))
	}
	if response, _ := s.generate(t, conversation(many...), 1); len(response.Warnings) != 21 {
		t.Errorf("got %d warnings, want 20 and one for the rest", len(response.Warnings))
	}
}

func TestGenerate_TruncatesToolsConvertedFile(t *testing.T) {
	response, body := serve(t, chat, nil).generate(t, withFile("text/csv; charset=windows-1252", strings.Repeat("caf\xe9\n", 10_000)+"END"), 1)
	if strings.Count(body, "END") != 1 || !strings.Contains(body, "[truncated: ") || len(response.Warnings) != 1 {
		t.Errorf("want the whole attachment and an excerpt of the result; sent %d bytes with the warnings %q", len(body), response.Warnings)
	}
}

func TestGenerate_ExplainsUnreadableBytes(t *testing.T) {
	s := serve(t, chat, nil)
	for data, want := range map[string]string{
		"Caf\xe9;120":         "Caf\ufffd;120",
		"Alby,4\x00\nBro,5":   "Alby,4\ufffd",
		"a\x00,\x00\xe9\x00":  "a\ufffd,\ufffd",
		"\xff\xfea\x00,\x00b": "a,\ufffd",
	} {
		for _, mediaType := range []string{"", "text/csv", "application/vnd.ms-excel"} {
			const remedy = "save it as UTF-8"
			response, body := s.generate(t, withFile(mediaType, data), 1)
			body = strings.ReplaceAll(body, `\ufffd`, "\ufffd")
			if !strings.Contains(body, want) || !strings.Contains(body, remedy) || len(response.Warnings) != 1 || !strings.Contains(response.Warnings[0], remedy) {
				t.Errorf("%q as %q: sent %s with the warnings %q", data, mediaType, body, response.Warnings)
			}
		}
	}
}

func TestGenerate_ObeysADeclaredEncoding(t *testing.T) {
	const data = "\xa3\xf3d\x9f;120 z\xb3"
	s := serve(t, chat, nil)
	for label, want := range map[string]string{"CP1250": "Łódź;120 zł", `"windows-1252"`: "£ódŸ;120 z³"} {
		response, body := s.generate(t, withFile("text/csv;Charset="+label, data), 1)
		if !strings.Contains(body, want) || strings.Contains(body, "incomplete") || len(response.Warnings) > 0 {
			t.Errorf("%s: sent %s with the warnings %q", label, body, response.Warnings)
		}
	}
}
