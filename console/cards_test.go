package console_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"image"
	"image/color"
	"image/draw"
	"image/png"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/failure"
	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

func playCards(t *testing.T, page *drive.Page, name string) {
	t.Helper()
	scenario(t, page, "cards.js", name, object{"screenshots": *screenshots}, nil)
	checkAccessible(t, page)
}

// screenshotResult returns a tool's result with a PNG of the given width.
func screenshotResult(t *testing.T, width int) mcptest.Result {
	picture := image.NewRGBA(image.Rect(0, 0, width, 720))
	draw.Draw(picture, picture.Bounds(), image.NewUniform(color.RGBA{R: 90, G: 140, B: 220, A: 255}), image.Point{}, draw.Src)
	var data bytes.Buffer
	testfail.On(t, png.Encode(&data, picture))
	result, err := json.Marshal(object{"content": []object{{"type": "image", "mimeType": "image/png", "data": data.Bytes()}}})
	testfail.On(t, err)
	return mcptest.Raw(string(result))
}

// newBrowsing returns a fixture with the agent "browser", whose clicks need approval, and with "boss", which delegates to
// such an agent. The first screenshot is 1280 pixels wide, and each later one is a pixel wider.
func newBrowsing(t *testing.T) *fixture {
	t.Helper()
	s := newFixture(t)
	shots := []mcptest.Result{screenshotResult(t, 1280), screenshotResult(t, 1281)}
	var taken atomic.Int64
	server := mcptest.NewServer(t, mcptest.Tools(
		mcptest.Tool{Name: "screenshot", Annotations: `{"readOnlyHint":true}`, Call: func(context.Context, mcptest.Call) mcptest.Result {
			return shots[min(taken.Add(1)-1, 1)]
		}},
		mcptest.Tool{Name: "click", Annotations: `{"destructiveHint":true}`, Call: func(context.Context, mcptest.Call) mcptest.Result {
			return mcptest.Text("clicked")
		}},
	))
	servers := []spec.Server{{Name: "web", URL: server.URL()}}
	s.publish(spec.Spec{Name: "browser", MCPServers: servers, Files: true})
	s.publish(spec.Spec{Name: "strict", MCPServers: servers, CallOrder: spec.CallOrderStrict})
	s.publish(spec.Spec{Name: "boss", Agents: []spec.Agent{
		{Name: "web_agent", Description: "Browses.", Spec: &spec.Spec{Model: spec.Model{Model: "gpt-5"}, MCPServers: servers}},
	}})
	return s
}

func TestCard_ShowsTheLatestImage(t *testing.T) {
	page := newBrowsing(t).signIn("cho", drive.Look{})
	for _, name := range []string{"viewScreenshot", "viewSubAgentsScreenshot", "viewWrittenImage"} {
		playCards(t, page, name)
	}
}

// After many decisions, the first record of a wait is far behind the Run's last one.
func TestCard_ShowsTheRequestsAge(t *testing.T) {
	s := newFixture(t)
	wait := journal.Suspended{
		Reason:    journal.ReasonApproval,
		CallID:    "c",
		Name:      "shop__drop",
		Arguments: json.RawMessage(`{}`),
		ExpiresAt: time.Now().Add(119 * time.Minute),
	}
	response := journal.ModelCallFinished{Turn: 1, ToolCalls: []journal.RequestedCall{{CallID: "c", Name: "shop__drop", Arguments: "{}"}}}
	again := []journal.Entry{journal.RunContinued{Owner: "other"}, wait}
	entries := slices.Concat([]journal.Entry{response, wait}, slices.Repeat(again, 110))
	s.recordEach("run_old", func(i int) time.Duration {
		if i < 4 {
			return 0
		}
		return 3 * time.Hour
	}, entries...)
	page := s.signIn("cho", drive.Look{})
	playCards(t, page, "viewOldRequest")
	playCards(t, page, "roundTimes")
}

func TestRow_ShowsQueuedAndApprovedCalls(t *testing.T) {
	playCards(t, newBrowsing(t).signIn("cho", drive.Look{}), "approveOutOfOrder")
}

func TestRow_HasItsServerAndArguments(t *testing.T) {
	playCards(t, newAssistant(t).signIn("ann", drive.Look{}), "readRows")
}

func TestFailedRun_ShowsItsWorkAsIncomplete(t *testing.T) {
	s := newFixture(t)
	for i, finished := range []journal.RunFinished{
		{State: journal.StateFailed, Text: "The disk is full.", Output: `{"cause":"disk"}`, Error: &journal.Error{Kind: failure.KindTurnLimit, Message: "too many turns"}},
		{State: journal.StateCompleted, Text: "The disk is full.", Output: `{"cause":"disk"}`},
	} {
		s.record(fmt.Sprint("run_", i), journal.ModelCallFinished{Turn: 1, Text: finished.Text, ToolCalls: []journal.RequestedCall{}}, finished)
	}
	playCards(t, s.signIn("ann", drive.Look{}), "readFailedReport")
}
