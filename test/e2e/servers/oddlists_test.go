package servers_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
)

// oddServer is a server, and a runtime whose model makes the calls in its input.
type oddServer struct {
	*mcptest.Server
	t       testing.TB
	runtime *psych.Runtime
}

func newOddServer(t testing.TB, options ...mcptest.Option) oddServer {
	runtime := harness.Start(t, psych.Options{Model: psych.UseModel(harness.ScriptFollower{}), MCP: &psych.MCP{}})
	options = append(options, mcptest.Cache(5*time.Minute, "private"))
	return oddServer{mcptest.NewServer(t, options...), t, runtime}
}

func (s oddServer) run(calls ...string) error {
	run, err := s.runtime.Start(s.t.Context(), harness.Acme, harness.Agent(s.t, nil, harness.ServerSpec(s.Server)), harness.Steps(calls...))
	if err == nil {
		_, err = run.Wait(s.t.Context())
	}
	return err
}

// reaches reports whether a Run's call of a tool is sent to the server.
func (s oddServer) reaches(tool string) bool {
	s.t.Helper()
	before := len(s.Requests(mcptest.CallOf(tool)))
	if err := s.run("crm__" + tool + " {}"); err != nil {
		s.t.Fatal(err)
	}
	return len(s.Requests(mcptest.CallOf(tool))) > before
}

func TestEmptyList_IsReplacedSoonAfterWarmUp(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		server := newOddServer(t, mcptest.Tools())
		if server.reaches("find") {
			t.Fatal("a tool was called that is not listed")
		}
		time.Sleep(3 * time.Second)
		server.SetTools(harness.Tool("find", nil))
		time.Sleep(3 * time.Second)
		if !server.reaches("find") {
			t.Error("the empty list is still used")
		}
		server.SetTools()
		server.NotifyToolsChanged()
		server.reaches("find")
		before := len(server.Requests("tools/list"))
		time.Sleep(5 * time.Minute)
		if listings := len(server.Requests("tools/list")) - before; listings > 3 {
			t.Errorf("an unused server without tools got %d listings", listings)
		}
	})
}

func TestUnknownTool_MakesListStale(t *testing.T) {
	for name, test := range map[string]struct {
		response mcptest.Behaviour
		isStale  bool
	}{
		"an error":           {mcptest.Error(-32602, `unknown tool "find"`, ""), true},
		"a result":           {errorResult("Unknown tool: find"), true},
		"invalid arguments":  {mcptest.Error(-32602, "q is required", ""), false},
		"about another tool": {errorResult("Unknown tool: hammer"), false},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				server := newOddServer(t, mcptest.Tools(harness.Tool("find", nil)))
				server.reaches("find")
				time.Sleep(10 * time.Second)
				server.SetTools(harness.Tool("search", nil))
				server.On(mcptest.CallOf("find"), test.response)
				server.reaches("find")
				if got := server.reaches("search"); got != test.isStale {
					t.Errorf("the new list is used: %t", got)
				}
			})
		})
	}
}

func TestUnknownTool_ThatStaysListedCausesFewListings(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		server := newOddServer(t, mcptest.Tools(harness.Tool("find", nil)))
		server.On(mcptest.CallOf("find"), errorResult("Unknown tool: find"))
		for range 50 {
			server.reaches("find")
			time.Sleep(time.Second)
		}
		if listings := len(server.Requests("tools/list")); listings > 7 {
			t.Errorf("50 calls caused %d listings", listings)
		}
	})
}

func TestHangingFirstListing_SuggestsLegacyProtocol(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		server := newOddServer(t, mcptest.Modern())
		server.On("tools/list", mcptest.Hang())
		if err := server.run(); !strings.Contains(fmt.Sprint(err), "set legacy_protocol: true") {
			t.Errorf("got %v", err)
		}
	})
}

// errorResult responds with a result that has isError.
func errorResult(text string) mcptest.Behaviour {
	return mcptest.Answer(fmt.Sprintf(`{"resultType":"complete","isError":true,"content":[{"type":"text","text":%q}]}`, text))
}
