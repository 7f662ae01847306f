package runs_test

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/mcptest"
)

var (
	clientRunAnn = psych.Scope{Tenant: "acme", Principal: "ann"}
	errStore     = errors.New("the store is down")
)

// faultyStore is a durable store whose first appends can fail, before or after they are written.
type faultyStore struct {
	journal.Store
	failBefore, failAfter atomic.Bool
	lastRun               atomic.Value
}

func (*faultyStore) Durable() bool { return true }

func (s *faultyStore) Append(ctx context.Context, id string, expected int64, records []journal.Record) error {
	s.lastRun.Store(id)
	if expected == 0 && s.failBefore.Load() {
		return errStore
	}
	err := s.Store.Append(ctx, id, expected, records)
	if expected == 0 && s.failAfter.Load() {
		return errStore
	}
	return err
}

type clientRunFixture struct {
	*psych.Runtime
	t       *testing.T
	store   *faultyStore
	server  *mcptest.Server
	version psych.Version
	calls   atomic.Int64
}

func newClientRunFixture(t *testing.T) *clientRunFixture {
	t.Helper()
	f := &clientRunFixture{t: t, store: &faultyStore{Store: memory.New(0)}}
	f.server = mcptest.NewServer(t, mcptest.Modern(), mcptest.Tools(f.tool("find", "string")))
	var err error
	f.version, err = psych.ParseSpec("spec.yaml", fmt.Appendf(nil,
		"name: shop\nmodel: {model: none}\nmcp_servers: [{name: shop, url: %q, preload: true}]", f.server.URL()))
	f.must(err)
	f.Runtime, err = psych.New(psych.Options{
		Store: f.store, MCP: &psych.MCP{}, Egress: egress.Policy{AllowCIDRs: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}, AllowHTTP: true},
	})
	f.must(err)
	t.Cleanup(func() { f.must(f.Close(context.Background())) })
	return f
}

func (f *clientRunFixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// tool returns a tool that checks that its call was stored before it was sent.
func (f *clientRunFixture) tool(name, argumentType string) mcptest.Tool {
	return mcptest.Tool{
		Name: name, Annotations: `{"readOnlyHint":true}`, InputSchema: `{"type":"object","properties":{"id":{"type":"` + argumentType + `"}}}`,
		Call: func(context.Context, mcptest.Call) mcptest.Result {
			if f.calls.Add(1); f.lastStored() != journal.TypeToolCallStarted {
				f.t.Errorf("the call was sent after %s", f.lastStored())
			}
			return mcptest.Text("ok")
		},
	}
}

func (f *clientRunFixture) lastStored() journal.Type {
	records, _ := f.store.Read(context.Background(), f.store.lastRun.Load().(string), 0)
	if len(records) == 0 {
		return ""
	}
	return records[len(records)-1].Entry.Type()
}

func (f *clientRunFixture) start(scope psych.Scope, tool string) (*psych.Run, error) {
	return f.Start(f.t.Context(), scope, f.version, tool, psych.ByClient("test", psych.Client{Tool: "shop__" + tool, Arguments: `{"id":"1"}`}))
}

// call returns the tools that the Run was offered, and its call's error kind or "".
func (f *clientRunFixture) call(scope psych.Scope, tool string) (offered []journal.OfferedTool, kind failure.Kind) {
	f.t.Helper()
	run, err := f.start(scope, tool)
	f.must(err)
	state, err := journal.Fold(run.Records())
	f.must(err)
	if why := state.Calls[0].Finished.Error; why != nil {
		kind = why.Kind
	}
	return slices.Collect(run.Records())[1].Entry.(journal.TurnStarted).Tools, kind
}

func (f *clientRunFixture) eventually(what string, holds func() bool) {
	f.t.Helper()
	for start := time.Now(); !holds(); time.Sleep(10 * time.Millisecond) {
		if time.Since(start) > time.Minute {
			f.t.Fatal("timed out waiting until " + what)
		}
	}
}

func TestOffer_ToolListIsSharedOnlyWithinAScope(t *testing.T) {
	t.Parallel()
	f := newClientRunFixture(t)
	first, _ := f.call(clientRunAnn, "find")
	for _, scope := range []psych.Scope{{Tenant: "acme", Principal: "bob"}, {Tenant: "globex", Principal: "ann"}, clientRunAnn} {
		if tools, _ := f.call(scope, "find"); (&tools[0] == &first[0]) != (scope == clientRunAnn) {
			t.Errorf("%v: shared = %v", scope, scope != clientRunAnn)
		}
	}
}

func TestOffer_ToolListReflectsPolicyChanges(t *testing.T) {
	t.Parallel()
	f := newClientRunFixture(t)
	for _, allowed := range []string{"find", "other", "find"} {
		f.must(f.SetTenants(map[string]psych.Tenant{"acme": {Allow: map[string][]string{"shop": {allowed}}}}))
		tools, kind := f.call(clientRunAnn, "find")
		if want := allowed == "find"; (len(tools) == 1) != want || (kind == "") != want {
			t.Errorf("with %s allowed: offered %v, error %q", allowed, tools, kind)
		}
	}
}

func TestOfferAndSchema_UpdateWhenServerChangesTools(t *testing.T) {
	t.Parallel()
	f := newClientRunFixture(t)
	if _, kind := f.call(clientRunAnn, "find"); kind != "" {
		t.Fatal(kind)
	}
	f.eventually("the client listens", func() bool { return f.server.Streams() > 0 })
	f.server.SetTools(f.tool("find", "integer"), f.tool("added", "string"))
	f.server.NotifyToolsChanged()
	f.eventually("the new tool works", func() bool {
		_, kind := f.call(clientRunAnn, "added")
		return kind == ""
	})
	if _, kind := f.call(clientRunAnn, "find"); kind != failure.KindInvalidArguments {
		t.Errorf("arguments for the old schema: error %q", kind)
	}
}

func TestStart_SendsNothingIfTheFirstAppendFails(t *testing.T) {
	t.Parallel()
	f := newClientRunFixture(t)
	f.call(clientRunAnn, "find")
	for _, fault := range []*atomic.Bool{&f.store.failBefore, &f.store.failAfter} {
		fault.Store(true)
		if _, err := f.start(clientRunAnn, "find"); !errors.Is(err, errStore) {
			t.Fatalf("got %v", err)
		}
		fault.Store(false)
	}
	f.eventually("the stored Run is aborted", func() bool { return f.lastStored() == journal.TypeRunFinished })
	f.must(f.Drain(t.Context()))
	if calls := f.calls.Load(); calls != 1 {
		t.Errorf("the server received %d calls, want only the first", calls)
	}
}
