package anthropic

import (
	"bytes"
	"net/http"
	"slices"

	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
	"github.com/psych-systems/psych-go/internal/llm/provider/client"
)

// By default, Claude holds back each argument of a tool call until it is complete, which can take minutes. Fine-grained
// tool streaming turns that off. It is requested either with a field in each tool or with a beta header. Both are
// needed, because Bedrock rejects the field for Claude Haiku 4.5, and the header for Claude Opus 4.7.
const (
	eagerField    = `,"eager_input_streaming":true}`
	streamingBeta = "fine-grained-tool-streaming-2025-05-14"
)

// bedrockModel matches Bedrock's IDs of Claude, and the ARNs of inference profiles, which name no model.
var bedrockModel = lazyregexp.New(`anthropic\.claude|^arn:aws[a-z-]*:bedrock:`)

// toolStreaming reports whether a request asks for fine-grained tool streaming with a field in each tool, or with the
// beta header. At most one result is true.
func toolStreaming(r client.Request) (field, beta bool) {
	onBedrock := bedrockModel.MatchString(r.Model)
	mayBeClaude := onBedrock || client.IsClaude(r.Model)
	if len(r.Tools) == 0 || !mayBeClaude {
		return false, false
	}
	olderOnBedrock := onBedrock && budgetModel.MatchString(r.Model)
	if r.Quirks.Has(noEagerField) || olderOnBedrock {
		return false, !r.Quirks.Has(noStreamingBeta)
	}
	return true, false
}

func header(r client.Request) http.Header {
	if _, beta := toolStreaming(r); beta {
		return http.Header{"Anthropic-Beta": {streamingBeta}}
	}
	return nil
}

// addEagerField adds "eager_input_streaming":true to each encoded tool. It is called after the tools have been hashed
// (see [prefix]), so that stored thinking blocks stay valid whether or not their request had the field.
func addEagerField(tools blocks) {
	for i, tool := range tools {
		tools[i] = slices.Concat(bytes.TrimSuffix(tool, []byte("}")), []byte(eagerField))
	}
}
