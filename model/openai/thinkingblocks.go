package openai

import (
	"encoding/json"
	"strings"

	"github.com/psych-systems/psych-go/internal/llm/provider/client"
)

// thinkingBlocks collects Claude's thinking blocks as LiteLLM streams them: one entry for each delta, and then one with
// the signature. Claude accepts only whole, signed blocks back.
type thinkingBlocks struct {
	whole []client.Object
	// open is the text of the block that has no signature yet.
	open strings.Builder
}

func (b *thinkingBlocks) add(raw json.RawMessage, meter *client.Meter) {
	if !present(raw) {
		return
	}
	var entries []struct{ Type, Thinking, Signature, Data lenientString }
	_ = json.Unmarshal(raw, &entries) // entries of another type stay empty
	for _, entry := range entries {
		text := string(entry.Thinking)
		meter.Grow(len(text))
		// Some versions repeat the block's whole text beside the signature.
		if entry.Signature == "" || text != b.open.String() {
			b.open.WriteString(text)
		}
		switch {
		case entry.Type == "redacted_thinking":
			meter.AddItem(len(entry.Data))
			b.whole = append(b.whole, client.Typed("redacted_thinking").With("data", string(entry.Data)))
		case entry.Signature != "":
			meter.AddItem(len(entry.Signature))
			b.whole = append(b.whole, client.Typed("thinking").With("thinking", b.open.String()).With("signature", string(entry.Signature)))
			b.open.Reset()
		}
	}
}
