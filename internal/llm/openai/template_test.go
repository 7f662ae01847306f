package openai

import (
	"fmt"
	"testing"
)

// templateChunks are formats for a chunk's text and padding.
var templateChunks = []string{
	`{"id":"a","choices":[{"index":0,"delta":{"content":"%s"},"finish_reason":null}],"usage":null,"obfuscation":"%s"}`,
	`{"choices":[{"delta":{"role":"assistant","content":"%s"}}]%.0s}`,
	`{"filter":{"content":"%s"},"choices":[{"delta":{"content":"fixed"}}],"obfuscation":"%s"}`,
	`{"choices":[{"delta":{"content":"%s","reasoning":"r"}}],"obfuscation":"%s"}`,
	`{"choices":[{"delta":{"content":"%s"}}],"object":"%s"}`,
}

func TestChunkTemplate_MatchesFullDecoderOnMutatedEvents(t *testing.T) {
	var seeds []string
	for _, format := range templateChunks {
		seeds = append(seeds, fmt.Sprintf(format, "one", "x")+"\n"+fmt.Sprintf(format, `é\n`, "Yz9"))
	}
	chatPaths.Mutations(t, seeds)
}

func TestChunkTemplate_MatchesChunksWithOtherText(t *testing.T) {
	for i, format := range templateChunks {
		var template chunkTemplate
		template.learn(fmt.Appendf(nil, format, "one", "x"), "one")
		if text, ok := template.match(fmt.Appendf(nil, format, `t\"wo`, "Yz9")); ok != (i < 2) || ok && string(text) != `t"wo` {
			t.Errorf("%s: match returned %q, %v", format, text, ok)
		}
	}
}
