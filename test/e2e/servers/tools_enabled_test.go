package servers_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/typescript"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// growingServer starts a go-sdk server, and returns its URL. Its tool grow adds a tool that returns its own name, as in
// package typescript. go-sdk announces that 10 ms later. Without a name, grow changes nothing.
func growingServer(t testing.TB, stateless bool) string {
	text := func(text string) *mcp.CallToolResult {
		return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: text}}}
	}
	type growth struct {
		Name string `json:"name,omitempty"`
	}
	server := mcp.NewServer(&mcp.Implementation{Name: "growing"}, nil)
	mcp.AddTool(server, &mcp.Tool{Name: "grow"}, func(_ context.Context, _ *mcp.CallToolRequest, in growth) (*mcp.CallToolResult, any, error) {
		if in.Name != "" {
			added := &mcp.Tool{Name: in.Name, InputSchema: map[string]any{"type": "object"}}
			server.AddTool(added, func(context.Context, *mcp.CallToolRequest) (*mcp.CallToolResult, error) { return text(in.Name), nil })
		}
		return text("grown"), nil, nil
	})
	handler := mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return server }, &mcp.StreamableHTTPOptions{Stateless: stateless})
	listening := nettest.NewServer(t, handler)
	t.Cleanup(listening.Close)
	return listening.URL
}

// growAndUse returns a script that enables a tool and calls it in the next turn.
func growAndUse(name string, deferred bool) string {
	if deferred {
		return harness.Steps(
			fmt.Sprintf(`call_tool {"server":"s","tool":"grow","arguments":{"name":%q}}`, name),
			fmt.Sprintf(`call_tool {"server":"s","tool":%q,"arguments":{}}`, name))
	}
	return harness.Steps(fmt.Sprintf(`s__grow {"name":%q}`, name), "s__"+name+" {}")
}

// startHere starts a Run on the user's node, whichever node owns the connection.
func (u chatUser) startHere(input string, options ...psych.StartOption) string {
	run, err := u.runtime.Start(u.t.Context(), u.scope, u.version, input, options...)
	check(u.t, err)
	return run.ID()
}

// countEnabled enables a tool in each of several Runs, and returns how many of them could call it in their next turn.
func (u chatUser) countEnabled(prefix string, runs int, deferred bool) (usable int) {
	for i := range runs {
		name := fmt.Sprint(prefix, i)
		if u.answer(u.startHere(growAndUse(name, deferred))) == "grown\n"+name {
			usable++
		} else {
			u.t.Logf("the Run that enabled %s could not call it", name)
		}
	}
	return usable
}

// startSharedUser returns a user whose Runs share one session with the server "s".
func startSharedUser(t testing.TB, store journal.Store, url string, deferred bool) chatUser {
	server := spec.Server{Name: "s", URL: url, Preload: new(!deferred)}
	return chatUser{t: t, runtime: harness.Start(t, sessionOptions(store)), scope: ann, version: harness.Agent(t, nil, server)}
}

// connect opens the user's connection, and waits for the fetch that follows the opening of its stream.
func (u chatUser) connect() {
	countTools(u.t, u.runtime, u.scope, u.version, "")
	time.Sleep(5 * time.Second)
}

func TestEnabledTool_IsOfferedInTheNextTurn(t *testing.T) {
	t.Parallel()
	for _, stateless := range []bool{false, true} {
		for _, deferred := range []bool{false, true} {
			harness.Virtual(t, func(t testing.TB) {
				u := startSharedUser(t, nil, growingServer(t, stateless), deferred)
				u.connect()
				const runs = 25 // more than a tool's doubts ever are
				if usable := u.countEnabled("tool", runs, deferred); usable != runs {
					t.Errorf("stateless %t, deferred %t: %d of %d Runs could use the new tool", stateless, deferred, usable, runs)
				}
			})
		}
	}
}

// A pause of the machine can outlast the hold, so on the real clock a few Runs may miss their tool.
func TestEnabledTool_OnTypeScriptServers(t *testing.T) {
	testenv.Heavy(t, "starts Node.js")
	t.Parallel()
	for _, mode := range []typescript.Mode{typescript.FirstStateful, typescript.SecondStateful, typescript.SecondModern} {
		url := typescript.Start(t, mode).Origin() + "/mcp"
		for prefix, deferred := range map[string]bool{"shown": false, "deferred": true} {
			usable := startSharedUser(t, nil, url, deferred).countEnabled(prefix, 20, deferred)
			t.Logf("%s, %s: %d of 20 Runs could use the new tool", mode, prefix, usable)
			if usable < 15 {
				t.Fail()
			}
		}
	}
}

func TestEnabledTool_OfAQuietToolIsMissedOnlyOnce(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		u := startSharedUser(t, nil, growingServer(t, false), false)
		u.connect()
		u.answer(u.startHere(harness.Steps("s__grow {}", "s__grow {}", "s__grow {}")))
		if u.countEnabled("first", 1, false) != 0 {
			t.Error("the list was held after a tool that had changed nothing three times")
		}
		time.Sleep(time.Minute)
		if u.countEnabled("second", 1, false) != 1 {
			t.Error("the tool's second change was missed too")
		}
	})
}

// appendCounter counts the appends of each Run.
type appendCounter struct {
	*sqlite.Store
	mu      sync.Mutex
	appends map[string]int
}

func (s *appendCounter) Append(ctx context.Context, runID string, expected int64, records []journal.Record) error {
	s.mu.Lock()
	s.appends[runID]++
	s.mu.Unlock()
	return s.Store.Append(ctx, runID, expected, records)
}

func (s *appendCounter) of(runID string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.appends[runID]
}

func TestQuietTool_TakesTwoCommitsPerTurnAfterThreeCalls(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		fails := func(call mcptest.Call) mcptest.Result {
			if strings.Contains(string(call.Arguments), "bad") {
				return mcptest.ToolError("no such toolset")
			}
			return mcptest.Text("ok")
		}
		server := mcptest.NewServer(t, mcptest.Cache(time.Hour, "private"), mcptest.Tools(harness.Tool("a", fails), harness.Tool("b", nil)))
		store := &appendCounter{Store: harness.NewStore(t).(*sqlite.Store), appends: map[string]int{}}
		u := startSharedUser(t, store, server.URL(), false)
		// expect makes a call in each of several Runs, and checks how many commits each takes beyond two per turn.
		expect := func(what string, u chatUser, call string, want ...int) {
			t.Helper()
			u.connect()
			withoutCall := u.startHere(harness.Steps())
			u.answer(withoutCall)
			var got []int
			for _, extra := range want {
				began := time.Now()
				id := u.startHere(harness.Steps(call))
				u.answer(id)
				got = append(got, store.of(id)-store.of(withoutCall)-2)
				if took := time.Since(began); took != time.Duration(extra)*50*time.Millisecond {
					t.Errorf("%s: Run %d took %s", what, len(got), took)
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s: further commits = %v, want %v", what, got, want)
			}
		}
		expect("errors", u, `s__a {"q":"bad"}`, 1, 1, 1, 1)
		expect("a new tool", u, "s__a {}", 1, 1, 1, 0, 0)
		expect("another tool", u, "s__b {}", 1)
		colleague, stranger := u, u
		colleague.scope.Principal = "bob"
		stranger.scope.Tenant = "globex"
		expect("another user", colleague, "s__a {}", 0)
		expect("another tenant", stranger, "s__a {}", 1)
		time.Sleep(5 * time.Minute)
		expect("after five idle minutes", u, "s__a {}", 1, 1, 1, 0)
	})
}

// Each call through the gateway is a Run of its own, which lists the tools first.
func TestEnabledTool_HoldsNoOtherRun(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		server := mcptest.NewServer(t, mcptest.Cache(time.Hour, "private"), mcptest.Tools(harness.Tool("a", nil), harness.Tool("b", nil)))
		u := startSharedUser(t, harness.NewStore(t), server.URL(), false)
		u.connect()
		held := u.startHere(harness.Steps("s__b {}"))
		time.Sleep(time.Millisecond)
		began := time.Now()
		for range 5 {
			u.answer(u.startHere("call", psych.ByClient("gateway", psych.Client{Tool: "s__a", Arguments: "{}"})))
		}
		countTools(t, u.runtime, u.scope, u.version, "")
		if took, calls := time.Since(began), len(server.Requests(mcptest.CallOf("a"))); took != 0 || calls != 5 {
			t.Errorf("%d calls and a listing took %s", calls, took)
		}
		u.answer(held)
		if took := time.Since(began); took != 49*time.Millisecond {
			t.Errorf("the agent's Run finished after %s", took)
		}
	})
}
