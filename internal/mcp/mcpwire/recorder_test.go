package mcpwire_test

import (
	"net/http"
	"strconv"
	"testing"

	"github.com/psych-systems/psych-go/internal/core/toolcall"
)

func TestCallTool_RecordsItsRequest(t *testing.T) {
	for _, version := range []string{modern, legacy} {
		p := newPeer(t, version)
		p.handle("failing", raw(http.StatusBadGateway, "-", ""))
		s := connect(t, p)
		for _, tool := range []string{"echo", "failing"} {
			ctx, recorder := toolcall.WithRecorder(t.Context())
			_, _ = call(ctx, s, tool)
			sent := id(p.seen(tool)[0])
			if got := recorder.Latest(); got == nil || strconv.FormatInt(got.ID, 10) != sent || got.ProtocolVersion != version {
				t.Errorf("%s on %s: recorded %+v for request %s", tool, version, got, sent)
			}
		}
	}
}
