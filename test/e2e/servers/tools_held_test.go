package servers_test

import (
	"context"
	"slices"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
)

// toolCounter follows a script, and sends the number of each request's tools to its channel.
type toolCounter chan int

func (c toolCounter) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	c <- len(request.Tools)
	return harness.ScriptFollower{}.Generate(ctx, request, onText)
}

// An HTTP+SSE session closes as soon as its server exits, like that of a stdio server.
func TestHeldList_KeepsTheToolsOfAServerThatExits(t *testing.T) {
	t.Parallel()
	for name, protocol := range map[string]mcptest.Option{
		"HTTP+SSE":         mcptest.HTTPSSE(),
		"with sessions":    mcptest.Legacy("2025-11-25"),
		"without sessions": mcptest.Modern(),
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				server := mcptest.NewServer(t, protocol, mcptest.Tools(harness.Tool("find", nil)))
				optional := harness.ServerSpec(server)
				optional.Optional = true
				counts := make(toolCounter, 2)
				options := sessionOptions(nil)
				options.Model = psych.UseModel(counts)
				u := chatUser{t: t, runtime: harness.Start(t, options), scope: ann, version: harness.Agent(t, nil, optional)}
				u.connect()

				id := u.startHere(harness.Steps("crm__find {}"))
				time.Sleep(toolcall.SettleTime / 2)
				if calls := len(server.Requests("tools/call")); calls != 1 || len(counts) != 1 {
					t.Fatalf("got %d calls and %d model requests, want a second turn that waits for its tools", calls, len(counts))
				}
				server.Stop()

				result := u.await(id, journal.StateCompleted)
				if got := []int{<-counts, <-counts}; !slices.Equal(got, []int{1, 1}) || len(result.Warnings) > 0 {
					t.Errorf("the turns had %v tools and the warnings %q, want the server's tool in both", got, result.Warnings)
				}
			})
		})
	}
}
