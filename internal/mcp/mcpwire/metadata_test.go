package mcpwire_test

import (
	"testing"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/messages"
)

// The metadata is copied into the request as it is, so anything but one object could add members to the request.
func TestCallTool_RejectsMetadataThatIsNotAnObject(t *testing.T) {
	p := newPeer(t, "2026-07-28")
	s := connect(t, p)
	for _, metadata := range []string{`[]`, `{`, `{},"other":{}`} {
		_, err := s.CallTool(t.Context(), &messages.CallTool{Tool: "echo", Metadata: []byte(metadata)})
		if failure.KindOf(err) != failure.KindInvalidArguments || countMethod(p, "tools/call") > 0 {
			t.Errorf("%s: got %v", metadata, err)
		}
	}
}
