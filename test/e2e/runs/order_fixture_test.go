package runs_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// notebook is a server that keeps a text for each book. Its writes read the text, take their time and store the longer
// text, so one of two overlapping writes is lost, as on a real file server.
//
//	add, sign  append, and are annotated as writes
//	jot        appends, and has no annotations
//	confirm    is like add, but first asks the user
//	show       returns the text in brackets, and is read-only
//	health     fails while the text is empty, and is read-only
//
// Each takes the arguments book, text and ms. With "lose": true, the server closes the connection instead.
type notebook struct {
	*mcptest.Server

	mu    sync.Mutex
	books map[string]string
}

// holdsSign holds the calls of sign, and no others.
var holdsSign = approval.Rules{Selectors: []string{}, Always: []string{"crm__sign"}}

func newNotebook(t testing.TB) *notebook {
	const write, schema = `{"destructiveHint":false}`, `{"type":"object"}`
	n := &notebook{books: map[string]string{}}
	n.Server = mcptest.NewServer(t, mcptest.Tools(
		mcptest.Tool{Name: "add", InputSchema: schema, Annotations: write, Call: n.add},
		mcptest.Tool{Name: "sign", InputSchema: schema, Annotations: write, Call: n.add},
		mcptest.Tool{Name: "jot", InputSchema: schema, Call: n.add},
		mcptest.Tool{Name: "confirm", InputSchema: schema, Annotations: write, Call: n.confirm},
		mcptest.Tool{Name: "show", InputSchema: schema, Annotations: `{"readOnlyHint":true}`, Call: n.show},
		harness.Tool("health", n.health),
	))
	n.On("tools/call", mcptest.Do("lose the response", func(x *mcptest.Exchange) {
		if gjson.GetBytes(x.Request.Params, "arguments.lose").Bool() {
			panic(http.ErrAbortHandler)
		}
	}))
	return n
}

func (n *notebook) text(book string) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.books[book]
}

// read returns a call's book as it is when the call arrives, once the call's time has passed.
func (n *notebook) read(ctx context.Context, call mcptest.Call) string {
	text := n.text(gjson.GetBytes(call.Arguments, "book").Str)
	select {
	case <-time.After(time.Duration(gjson.GetBytes(call.Arguments, "ms").Int()) * time.Millisecond):
	case <-ctx.Done():
	}
	return text
}

func (n *notebook) show(ctx context.Context, call mcptest.Call) mcptest.Result {
	return mcptest.Text("[" + n.read(ctx, call) + "]")
}

func (n *notebook) health(mcptest.Call) mcptest.Result {
	if n.text("") == "" {
		return mcptest.ToolError("down")
	}
	return mcptest.Text("healthy")
}

func (n *notebook) add(ctx context.Context, call mcptest.Call) mcptest.Result {
	text := n.read(ctx, call) + gjson.GetBytes(call.Arguments, "text").Str
	n.mu.Lock()
	defer n.mu.Unlock()
	n.books[gjson.GetBytes(call.Arguments, "book").Str] = text
	return mcptest.Text("ok")
}

func (n *notebook) confirm(ctx context.Context, call mcptest.Call) mcptest.Result {
	if len(call.InputResponses) == 0 {
		return mcptest.Wants(askName, "")
	}
	return n.add(ctx, call)
}

func (n *notebook) agent(t testing.TB, order spec.CallOrder) spec.Version {
	return harness.Agent(t, func(s *spec.Spec) { s.CallOrder = order }, harness.ServerSpec(n.Server))
}

// note returns a call of a notebook's tool for a [harness.Script].
func note(tool, text string, takes time.Duration) string {
	return fmt.Sprintf(`crm__%s {"text":%q,"ms":%d}`, tool, text, takes.Milliseconds())
}

// orderedRun is a durable Run that follows a script.
type orderedRun struct {
	t       testing.TB
	store   journal.Store
	runtime *psych.Runtime
	*psych.Run
}

func startOrdered(t testing.TB, version spec.Version, rules approval.Rules, turns ...[]string) orderedRun {
	t.Helper()
	store := harness.NewStore(t)
	runtime := newDurableRuntime(t, store, psych.UseModel(harness.ScriptFollower{}), func(o *psych.Options) {
		o.Approvals = rules
		o.MCP.Elicitation = true
	})
	run, err := runtime.Start(t.Context(), harness.Acme, version, harness.Script(turns...))
	check(t, err)
	return orderedRun{t: t, store: store, runtime: runtime, Run: run}
}

// approve approves waits, and returns the Run's result once it has finished or is suspended again.
func (r orderedRun) approve(waits ...journal.Suspended) psych.Result {
	r.t.Helper()
	for _, wait := range waits {
		check(r.t, r.runtime.Runs().Approve(r.t.Context(), r.ID(), wait.CallID, "ann"))
	}
	return resumeAndWait(r.t, r.runtime, r.ID())
}

// outcomes returns the outcomes of the calls of the Run's first response, in the model's order. A call that has none yet
// appears as "-".
func (r orderedRun) outcomes() string {
	r.t.Helper()
	var first journal.State
	for _, record := range recordsOf(r.t, r.store, r.ID()) {
		if started, ok := record.Entry.(journal.TurnStarted); ok && started.Turn > 1 {
			break
		}
		check(r.t, first.Apply(record))
	}
	var outcomes []string
	for _, call := range first.Calls {
		if call.Finished == nil {
			outcomes = append(outcomes, "-")
		} else {
			outcomes = append(outcomes, string(call.Finished.Outcome))
		}
	}
	return strings.Join(outcomes, " ")
}
