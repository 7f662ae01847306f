package client

import (
	"bytes"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/llm/endpoint"
)

func FuzzWriteString(f *testing.F) {
	var all []byte
	for c := range 256 {
		all = append(append(all, strings.Repeat("plain ", c%5)...), byte(c))
	}
	f.Add(string(all))
	f.Add("é<世界>\u2028 and \u2029\ufffd😀 then \xe4\xb8")
	f.Fuzz(func(t *testing.T, text string) {
		for offset := range min(len(text)+1, 8) {
			var got, want bytes.Buffer
			writeString(&got, text[offset:])
			if err := endpoint.Write(&want, text[offset:]); err != nil || got.String() != want.String() {
				t.Fatalf("got %s, want %s (%v)", &got, &want, err)
			}
		}
	})
}
