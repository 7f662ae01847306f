package clients_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

const (
	walkLease = 2 * time.Second
	// walkTotal is how much a user may refund without an approval.
	walkTotal = 80.0
)

var walkCallers = access.Known{
	"ann":    {Scope: harness.Acme, Roles: []access.Role{access.Approver}},
	"bob":    {Scope: psych.Scope{Tenant: "acme", Principal: "bob"}},
	"portal": {Scope: psych.Scope{Tenant: "acme", Principal: "portal"}, Roles: []access.Role{access.Approver, access.Delegate}},
	"ops":    {Scope: psych.Scope{Tenant: "acme", Principal: "ops"}, Roles: []access.Role{access.Operator}},
}

var walkRules = approval.Rules{
	Selectors: []string{},
	Labels:    map[string][]string{"private": {"shop__find"}},
	Custom: []approval.Rule{
		{Name: "after-unknown", When: "tool.name in unknown", Then: journal.VerdictAsk},
		{Name: "no-leak", Tools: []string{"shop__mail"}, When: `"private" in labels`, Then: journal.VerdictDeny},
		{
			Name:  "daily",
			Tools: []string{"shop__refund"},
			Total: &approval.Total{Of: "args.amount", Max: new(walkTotal), Per: "user", Period: "month"},
			Then:  journal.VerdictAsk,
		},
	},
}

// walkWorld is a runtime with its HTTP API, and the shop that its agent uses.
type walkWorld struct {
	*walkLog

	t       testing.TB
	store   journal.Store
	version spec.Version
	// reader is a second agent, which cannot start without a login to the wiki.
	reader spec.Version
	client *http.Client
	wiki   *walkWiki
	// quiet is how long nothing must happen before the next step is taken.
	quiet time.Duration
	// stranded is how long the action strand keeps sub-agents from the store.
	stranded time.Duration

	process    atomic.Pointer[walkProcess]
	restarting sync.Mutex
	background sync.WaitGroup
}

func newWalkWorld(t testing.TB, store journal.Store, quiet time.Duration) *walkWorld {
	return newOrderedWalkWorld(t, store, quiet, walkOverlapping, walkLimits)
}

func newOrderedWalkWorld(t testing.TB, store journal.Store, quiet time.Duration, order walkOrder, limits spec.Limits) *walkWorld {
	w := &walkWorld{
		walkLog:  newWalkLog(order),
		t:        t,
		store:    store,
		wiki:     newWalkWiki(t),
		client:   &http.Client{Transport: nettest.Transport(t)},
		quiet:    quiet,
		stranded: walkStranded,
	}
	shop := mcptest.NewServer(t, mcptest.Tools(
		mcptest.Tool{Name: "refund", InputSchema: `{"type":"object"}`, Annotations: order.annotations(), Call: w.book},
		mcptest.Tool{Name: "mail", InputSchema: `{"type":"object"}`, Annotations: order.annotations(), Call: w.mail},
		harness.Tool("books", w.readBooks),
		harness.Tool("find", func(mcptest.Call) mcptest.Result {
			return mcptest.Text(`{"note":"` + walkSecret + `","ssn":"` + walkOmitted + `"}`)
		}),
	))
	shop.On(mcptest.CallOf("refund"), mcptest.Do("meet its fate", w.refund))
	server := spec.Server{Name: "shop", URL: shop.URL(), SendMetadata: []string{"workspace"}, SendFiles: true}
	server.Overrides = map[string]spec.Override{"find": {Omit: []string{"$.ssn"}}}
	helper := harness.Agent(t, func(agent *spec.Spec) {
		agent.Files = true
		agent.Name = "helper"
		agent.AskUser = true
		agent.CallOrder = order.callOrder()
	}, server, w.wiki.declared).Spec()
	w.version = harness.Agent(t, func(agent *spec.Spec) {
		agent.Files = true
		agent.CallOrder = order.callOrder()
		agent.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: &helper}}
		agent.Limits = limits
		agent.CodeExecution = &spec.CodeExecution{Approvals: spec.ApprovalsSuspend}
	}, server, w.wiki.declared)
	required := w.wiki.declared
	required.OnDemand = false
	w.reader = harness.Agent(t, func(agent *spec.Spec) { agent.Name = "reader" }, required)
	w.start()
	return w
}

func (w *walkWorld) refund(x *mcptest.Exchange) {
	params := gjson.ParseBytes(x.Request.Params)
	fate, released := w.receive(params.Get("arguments").Raw, params.Get("_meta.psych/metadata.workspace").Str)
	switch fate {
	case "drop":
		panic(http.ErrAbortHandler)
	case "hang", "slow":
		select {
		case <-released:
		case <-x.Context().Done():
			panic(http.ErrAbortHandler)
		}
	}
}

func (w *walkWorld) mail(_ context.Context, call mcptest.Call) mcptest.Result {
	if strings.Contains(string(call.Arguments), walkSecret) {
		w.report("a label was lost: the server received the mail %s", call.Arguments)
	}
	w.checkAttachment(call.Arguments)
	return mcptest.Text("sent")
}

// walkProcess is one lifetime of the runtime, and its view of the store.
type walkProcess struct {
	journal.Store

	log     *walkLog
	runtime *psych.Runtime
	url     string
	crashed atomic.Bool
	stop    func()
}

var errWalkCrash = errors.New("the process has crashed")

func (p *walkProcess) Unwrap() journal.Store { return p.Store }

func (p *walkProcess) Append(ctx context.Context, id string, expected int64, records []journal.Record) error {
	if expected == 0 {
		time.Sleep(10 * time.Millisecond) // a simultaneous message then reads the conversation without this one
	}
	time.Sleep(p.log.strandedFor(id, records))
	if p.crashed.Load() {
		return errWalkCrash
	}
	defer p.log.lockCommits(id)()
	// A database may commit although the caller has cancelled, and the log would miss those records.
	err := p.Store.Append(context.WithoutCancel(ctx), id, expected, records)
	if err == nil {
		p.log.stored(records)
	}
	return err
}

func (p *walkProcess) Renew(ctx context.Context, owner string, lease time.Duration) ([]string, error) {
	if p.crashed.Load() {
		return nil, errWalkCrash
	}
	return p.Store.Renew(ctx, owner, lease)
}

func (w *walkWorld) start() {
	process := &walkProcess{Store: w.store, log: w.walkLog}
	runtime := harness.Start(w.t, psych.Options{
		Store:     process,
		Model:     psych.UseModel(walkModel{w.walkLog}),
		MCP:       &psych.MCP{TokenStore: w.wiki.consents.Store, Redirect: w.wiki.consents},
		Sandbox:   walkSandbox{},
		Approvals: walkRules,
		Lease:     walkLease,
	})
	api := httpapi.New(httpapi.Options{
		Runtime:  runtime,
		Access:   walkCallers,
		Consents: w.wiki.consents,
		Rate:     10_000,
		Specs:    func() map[string]spec.Version { return map[string]spec.Version{"agent": w.version, "reader": w.reader} },
	})
	server := nettest.NewServer(w.t, api)
	serving, cancel := context.WithCancel(w.t.Context())
	w.background.Go(func() { _ = runtime.Serve(serving) })
	process.runtime = runtime
	process.url = server.URL
	process.stop = func() {
		process.crashed.Store(true)
		cancel()
		api.EndStreams()
		_ = runtime.Close(serving) // a crash waits for nothing
		server.CloseClientConnections()
		w.background.Go(server.Close)
	}
	w.process.Store(process)
}

// walk takes the steps, and returns the broken guarantees.
func (w *walkWorld) walk(steps []walkStep) []string {
	var moment sync.WaitGroup
	first := 0
	for i, step := range steps {
		if step.withNext && i < len(steps)-1 {
			continue
		}
		w.startMoment(steps[first : i+1])
		for ; first <= i; first++ {
			taken := takenStep{steps[first], w, first}
			moment.Go(taken.take)
		}
		moment.Wait()
		w.settle()
		for w.graceLeft() > 0 {
			time.Sleep(w.graceLeft())
			w.settle()
		}
		w.checkBriefings()
		w.checkLogins()
	}
	w.startMoment(nil)
	w.release()
	w.checkRunsRest()
	w.checkResults()
	w.checkCalls()
	w.checkStoppedTexts()
	broken := w.reports()
	w.process.Load().stop()
	w.background.Wait()
	return broken
}

// settle waits until nothing happens any more.
func (w *walkWorld) settle() {
	for before := -1; before != w.now(); time.Sleep(w.quiet) {
		before = w.now()
	}
}

// walkResponse is a response of the HTTP API. Its status is 0 if the process crashed first. A stream has no body.
type walkResponse struct {
	gjson.Result

	status int
	run    string
}

// do sends a request. If the response is a stream, the client goes on reading it in the background.
func (w *walkWorld) do(token, route, body string) walkResponse {
	process := w.process.Load()
	method, path, _ := strings.Cut(route, " ")
	request, _ := http.NewRequestWithContext(w.t.Context(), method, process.url+path, strings.NewReader(body))
	request.Header = http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"}, "Psych-Thread": {"t"}}
	response, err := w.client.Do(request)
	if err != nil {
		return walkResponse{}
	}
	read := func() string {
		defer response.Body.Close()
		content, _ := io.ReadAll(response.Body) // the process may crash
		return string(content)
	}
	got := walkResponse{status: response.StatusCode, run: response.Header.Get("Psych-Run")}
	if strings.HasPrefix(response.Header.Get("Content-Type"), "text/event-stream") {
		w.background.Go(func() { read() })
		return got
	}
	content := read()
	got.Result = gjson.Parse(content)
	if got.run == "" {
		got.run = got.Get("run_id").Str
	}
	isForbidden := got.status == http.StatusForbidden && !strings.Contains(content, "approvals.by_other")
	isExpected := got.status < http.StatusInternalServerError && got.status != http.StatusUnauthorized && !isForbidden
	if !isExpected && !process.crashed.Load() {
		w.report("%s returned %d %s", route, got.status, content)
	}
	return got
}
