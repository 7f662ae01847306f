package anthropic

import (
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/streamtest"
)

var messagesPaths = streamtest.Paths[*responseDecoder]{
	New:     func() *responseDecoder { return &responseDecoder{byKey: map[blockKey]*openBlock{}} },
	General: (*responseDecoder).decode,
	Fast:    func(data []byte) bool { _, _, ok := scanDelta(data); return ok },
}

var messagesSeeds = []string{
	`{"type":"content_block_delta","index":0,"delta":{"type":"text_delta","text":"é\n"}   }`,
	`{"type":"content_block_start","index":1,"content_block":{"type":"tool_use"}}
{"type":"content_block_delta","index":1,"delta":{"type":"input_json_delta","partial_json":"{}"}}`,
	`{"type":"content_block_start","index":1,"content_block":{"type":"thinking"}}
{"type":"content_block_delta","index":1,"delta":{"type":"thinking_delta","thinking":"a","signature":"b"}}`,
}

func TestScanDelta_MatchesFullDecoderOnRecordedStreams(t *testing.T) {
	messagesPaths.Recordings(t, "messages")
}

func TestScanDelta_MatchesFullDecoderOnMutatedEvents(t *testing.T) {
	messagesPaths.Mutations(t, messagesSeeds)
}

func FuzzScanDelta(f *testing.F) { messagesPaths.Fuzz(f, messagesSeeds) }
