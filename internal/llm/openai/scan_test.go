package openai

import (
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/streamtest"
)

var chatPaths = streamtest.Paths[*chatDecoder]{
	New:     func() *chatDecoder { return &chatDecoder{} },
	General: (*chatDecoder).decode,
	Fast:    func(data []byte) bool { _, ok := scanChunk(data); return ok },
}

var chatSeeds = []string{
	`{"id":"a","object":"chat.completion.chunk","usage":null,"error":null,"x_groq":null,"choices":[{"delta":{"content":"é\n"}}]}`,
	`{"choices":[{"delta":{"refusal":"no"},"message":null,"finish_reason":null,"native_finish_reason":null,"error":null,"usage":null}]}`,
	`{"choices":[{"delta":{"reasoning_content":"a","reasoning":"b","extra_content":{"c":1}}}]}`,
	`{"choices":[{"delta":{"reasoning_details":[{"type":"reasoning.text","text":"a"}]}}]}`,
	`{"choices":[{"delta":{"tool_calls":[{"index":1,"id":"a","function":{"name":"f","arguments":"{\"a"},"extra_content":{}}]}}]}
{"choices":[{"delta":{"tool_calls":[{"index":1,"function":{"arguments":"\":1}"}}]}}]}`,
}

func TestScanChunk_MatchesFullDecoderOnRecordedStreams(t *testing.T) { chatPaths.Recordings(t, "chat") }

func TestScanChunk_MatchesFullDecoderOnMutatedEvents(t *testing.T) { chatPaths.Mutations(t, chatSeeds) }

func FuzzScanChunk(f *testing.F) { chatPaths.Fuzz(f, chatSeeds) }

var responsesPaths = streamtest.Paths[*responseDecoder]{
	New:     func() *responseDecoder { return &responseDecoder{byIndex: map[itemKey]*outputItem{}} },
	General: (*responseDecoder).decode,
	Fast:    func(data []byte) bool { _, ok := scanResponseDelta(data); return ok },
}

var responsesSeeds = []string{
	`{"type":"response.output_text.delta","output_index":1,"delta":"é\n","logprobs":[],"error":null}
{"type":"response.refusal.delta","output_index":1,"delta":"\ud83d\ude00"}`,
	`{"delta":"{}","type":"response.function_call_arguments.delta","output_index":0}`,
}

func TestScanResponseDelta_MatchesFullDecoderOnRecordedStreams(t *testing.T) {
	responsesPaths.Recordings(t, "responses")
}

func TestScanResponseDelta_MatchesFullDecoderOnMutatedEvents(t *testing.T) {
	responsesPaths.Mutations(t, responsesSeeds)
}

func FuzzScanResponseDelta(f *testing.F) { responsesPaths.Fuzz(f, responsesSeeds) }
