package servers_test

import (
	"cmp"
	"context"
	"strings"
	"sync"
	"testing"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// The calls of a [databaseServer]. Only drop is held for approval. use is read-only, and put is idempotent.
const (
	useStaging  = "s__use {}"
	addRow      = "s__add {}"
	putRow      = "s__put {}"
	dropTable   = "s__drop {}"
	failingAdd  = `s__add {"fail":true}`
	failingDrop = `s__drop {"fail":true}`
)

// databaseServer is a server whose sessions write to production until they have selected staging.
type databaseServer struct {
	*mcptest.Server

	mu       sync.Mutex
	selected map[string]string
	writes   []string
}

func newDatabaseServer(t testing.TB) *databaseServer {
	d := &databaseServer{selected: map[string]string{}}
	d.Server = mcptest.NewServer(t, mcptest.Legacy("2025-11-25"), mcptest.Tools(
		harness.Tool("use", d.use),
		d.writer("add", `{"destructiveHint":false}`),
		d.writer("put", `{"idempotentHint":true}`),
		d.writer("drop", `{"destructiveHint":true}`),
	))
	return d
}

func (d *databaseServer) use(call mcptest.Call) mcptest.Result {
	if gjson.GetBytes(call.Arguments, "fail").Bool() {
		return mcptest.ToolError("no such database")
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.selected[call.Header.Get("Mcp-Session-Id")] = "staging"
	return mcptest.Text("selected")
}

func (d *databaseServer) writer(name, annotations string) mcptest.Tool {
	write := func(_ context.Context, call mcptest.Call) mcptest.Result {
		if gjson.GetBytes(call.Arguments, "fail").Bool() {
			return mcptest.ToolError("no such table")
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		d.writes = append(d.writes, name+" "+cmp.Or(d.selected[call.Header.Get("Mcp-Session-Id")], "production"))
		return mcptest.Text("written")
	}
	return mcptest.Tool{Name: name, InputSchema: `{"type":"object"}`, Annotations: annotations, Call: write}
}

// databaseChat is a user of a [databaseServer].
type databaseChat struct {
	chatUser
	server  *databaseServer
	options psych.Options
}

func startDatabaseChat(t testing.TB, session spec.Session, changes ...func(*psych.Options)) *databaseChat {
	c := &databaseChat{server: newDatabaseServer(t), options: sessionOptions(harness.NewStore(t), "s__drop", "other__drop")}
	for _, change := range changes {
		change(&c.options)
	}
	c.chatUser = startChatUser(t, c.options, c.declared(session))
	c.version = harness.Agent(t, nil, c.declared(session))
	return c
}

func (c *databaseChat) declared(session spec.Session) spec.Server {
	return spec.Server{Name: "s", URL: c.server.URL(), Session: session, Preload: new(true)}
}

// restart replaces the runtime. Its token store is in memory, so the new one cannot continue a session.
func (c *databaseChat) restart() {
	testfail.On(c.t, c.runtime.Close(c.t.Context()))
	c.runtime = startChatUser(c.t, c.options, c.declared("")).runtime
}

// approveCard waits until a Run has count undecided calls, and approves the one at index i.
func (u chatUser) approveCard(id string, i, count int) {
	u.t.Helper()
	waits := u.await(id, psych.StateSuspended).Waits
	if len(waits) != count {
		u.t.Fatalf("the Run waits for %+v, want %d calls", waits, count)
	}
	testfail.On(u.t, u.runtime.AsApprover(u.scope).Approve(u.t.Context(), id, waits[i].CallID))
}

// replay returns the state of a Run, and the outcomes of its model's calls, such as "ok | error refused" for two responses.
func (c *databaseChat) replay(id string) (*journal.State, string) {
	records, err := c.options.Store.Read(c.t.Context(), id, 0)
	testfail.On(c.t, err)
	state := &journal.State{}
	var responses []string
	for _, record := range records {
		testfail.On(c.t, state.Apply(record))
		if record.Entry.Type() != journal.TypeToolCallFinished || !state.Settled() {
			continue
		}
		var outcomes []string
		for _, call := range state.Calls {
			outcomes = append(outcomes, string(call.Finished.Outcome))
		}
		responses = append(responses, strings.Join(outcomes, " "))
	}
	return state, strings.Join(responses, " | ")
}

// expect waits for a Run to complete, and checks its outcomes and all the writes that the server has executed.
func (c *databaseChat) expect(id, outcomes, writes string) psych.Result {
	c.t.Helper()
	result := c.await(id, journal.StateCompleted)
	if _, got := c.replay(id); got != outcomes {
		c.t.Errorf("the outcomes are %q, want %q. The results:\n%s", got, outcomes, result.Text)
	}
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	if got := strings.Join(c.server.writes, ", "); got != writes {
		c.t.Errorf("the server has executed %q, want %q", got, writes)
	}
	return result
}

// databaseCase runs a parallel subtest in virtual time.
func databaseCase(t *testing.T, name string, test func(t testing.TB)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		harness.Virtual(t, test)
	})
}
