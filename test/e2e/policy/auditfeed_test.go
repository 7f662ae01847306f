package policy_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/tidwall/gjson"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/gateway"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// auditOutput is the file of an audit feed, on a disk that a test can fill.
type auditOutput struct {
	isFull atomic.Bool
	// failsOnce makes the next Sync fail.
	failsOnce atomic.Bool
	// stall, if set, blocks Sync until it is closed.
	stall atomic.Pointer[chan struct{}]

	mu   sync.Mutex
	text strings.Builder
}

func (o *auditOutput) Write(lines []byte) (int, error) {
	if o.isFull.Load() {
		return 0, fmt.Errorf("write /private/audit.log: %w", syscall.ENOSPC)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(lines)
}

func (o *auditOutput) Sync() error {
	if o.failsOnce.Swap(false) {
		return syscall.EIO
	}
	if stall := o.stall.Load(); stall != nil {
		<-*stall
	}
	return nil
}

func (o *auditOutput) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// lines returns the values of some fields, separated by spaces, for each line whose event has a prefix.
func (o *auditOutput) lines(prefix string, fields ...string) (found []string) {
	for line := range strings.Lines(o.String()) {
		if strings.HasPrefix(gjson.Get(line, "event").Str, prefix) {
			var values []string
			for _, value := range gjson.GetMany(line, fields...) {
				values = append(values, value.String())
			}
			found = append(found, strings.Join(strings.Fields(strings.Join(values, " ")), " "))
		}
	}
	return found
}

// auditedNode is a node with an audit feed. It publishes an agent with the server crm, files, memory and functions, whose
// sub-agent has the same server.
type auditedNode struct {
	*node
	feed    *auditOutput
	version spec.Version
	options psych.Options
	// writes counts the executions of crm__pay, and unaudited those that preceded their line.
	writes, unaudited atomic.Int32
}

func startAudited(t testing.TB, options psych.Options, change func(*spec.Spec)) *auditedNode {
	n := &auditedNode{feed: &auditOutput{}}
	pay := harness.Tool("pay", func(call mcptest.Call) mcptest.Result {
		lines := slices.DeleteFunc(n.feed.lines("call.start", "tool"), func(tool string) bool { return tool != "crm__pay" })
		if int(n.writes.Add(1)) > len(lines) {
			n.unaudited.Add(1)
		}
		return mcptest.Text("paid MARKER_result")
	})
	pay.Annotations = `{"destructiveHint":false}`
	pay.Description = "MARKER_description"
	find := harness.Tool("find", func(mcptest.Call) mcptest.Result { return mcptest.Text("found MARKER_result") })
	server := harness.ServerSpec(mcptest.NewServer(t, mcptest.Tools(pay, find)))
	helper := harness.Agent(t, func(s *spec.Spec) { s.Name = "helper" }, server).Spec()
	n.version = harness.Agent(t, func(s *spec.Spec) {
		s.Files = true
		s.ClientTools = true
		s.Tools = []string{"broken"}
		s.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: &helper}}
		if change != nil {
			change(s)
		}
	}, server)
	options.Tools = append(options.Tools, psych.NewTool("broken", "Fails.", func(context.Context, psych.Scope, struct{}) (string, error) {
		return "", errors.New("MARKER_error")
	}).ReadOnly())
	if options.Model == nil {
		options.Model = psych.UseModel(namingModel{})
	}
	if options.Store == nil {
		options.Store = harness.NewStore(t)
	}
	options.MCP = &psych.MCP{}
	options.Audit = n.feed
	n.options = options
	runtime := harness.Start(t, options)
	go runtime.Serve(t.Context())
	specs := func() map[string]spec.Version { return map[string]spec.Version{"agent": n.version} }
	api := httpapi.New(httpapi.Options{Runtime: runtime, Specs: specs, Rate: 1 << 20, Burst: 1 << 20, Access: access.Known{
		"ann":     {Scope: harness.Acme},
		"cho":     {Scope: psych.Scope{Tenant: "acme", Principal: "cho"}, Roles: []access.Role{access.Approver}},
		"backend": {Scope: psych.Scope{Tenant: "acme", Principal: "backend"}, Roles: []access.Role{access.Delegate}},
		"root":    {Scope: psych.Scope{Tenant: "ops", Principal: "root"}, Roles: []access.Role{access.Operator, access.Admin}},
	}})
	mux := http.NewServeMux()
	mux.Handle("/", api)
	mux.Handle("/mcp/", gateway.New(gateway.Options{Runtime: runtime, Door: api, Specs: specs}))
	front := nettest.NewServer(t, mux)
	t.Cleanup(front.Close)
	n.node = &node{t: t, runtime: runtime, url: front.URL, transport: nettest.Transport(t)}
	t.Cleanup(func() {
		if n.unaudited.Load() > 0 {
			t.Errorf("%d writes were sent before their lines were written", n.unaudited.Load())
		}
	})
	return n
}

// namingModel follows a script, and puts the tool's name in each call's ID, as some providers do.
type namingModel struct{}

func (namingModel) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	response, err := harness.ScriptFollower{}.Generate(ctx, request, onText)
	for i, call := range response.ToolCalls {
		response.ToolCalls[i].ID = fmt.Sprintf("functions.%s:%d", call.Name, len(request.Messages)+i)
	}
	return response, err
}

// send sends a request such as "GET /v1/runs", and returns the response's body if it has the wanted status.
func (n *auditedNode) send(status int, token, route, body string, headers ...string) gjson.Result {
	n.t.Helper()
	method, path, _ := strings.Cut(route, " ")
	request, err := http.NewRequestWithContext(n.t.Context(), method, n.url+path, strings.NewReader(body))
	check(n.t, err)
	request.Header = http.Header{"Content-Type": {"application/json"}, "Authorization": {"Bearer " + token}}
	for pair := range slices.Chunk(headers, 2) {
		request.Header.Set(pair[0], pair[1])
	}
	got := must(n.transport.RoundTrip(request))(n.t)
	defer got.Body.Close()
	text := must(io.ReadAll(got.Body))(n.t)
	if got.StatusCode != status {
		n.t.Fatalf("%s: got %d %s, want %d", route, got.StatusCode, text, status)
	}
	return gjson.ParseBytes(text)
}

// chatResult is the result of a Run with its ID.
type chatResult struct {
	psych.Result
	RunID string
}

// chat starts a Run of Ann's that makes some calls, and waits until it finishes or is suspended.
func (n *auditedNode) chat(calls ...string) chatResult {
	n.t.Helper()
	return n.result(must(n.runtime.Admit(n.t.Context(), harness.Acme, n.version, harness.Steps(calls...)+"\nMARKER_input"))(n.t))
}

func (n *auditedNode) result(id string) chatResult {
	result, _ := n.runtime.As(harness.Acme).Wait(n.t.Context(), id)
	return chatResult{result, id}
}

// wantLines waits until the feed has the wanted lines; see [auditOutput.lines].
func (n *auditedNode) wantLines(prefix, fields string, want ...string) {
	n.t.Helper()
	got := func() []string { return n.feed.lines(prefix, strings.Fields(fields)...) }
	for start := time.Now(); len(got()) < len(want) && time.Since(start) < 90*time.Second; {
		time.Sleep(10 * time.Millisecond)
	}
	if !slices.Equal(got(), want) {
		n.t.Errorf("the feed has\n%s\nwant\n%s", strings.Join(got(), "\n"), strings.Join(want, "\n"))
	}
}

var withoutApprovals = approval.Rules{Selectors: []string{}}

const payCall = `crm__pay {"q":"MARKER_argument"}`

func helperCall(calls ...string) string {
	return fmt.Sprintf(`helper {"task":%q}`, harness.Steps(calls...)+"\nMARKER_task")
}

func TestAuditFeed_NamesEachStepAndItsDecider(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		n := startAudited(t, psych.Options{}, nil)
		waiting := n.chat("crm__find {}", payCall, payCall, payCall)
		id := waiting.RunID
		for _, action := range []string{"approve", "deny"} {
			time.Sleep(5 * time.Minute) // the feed forgets the Run, as if another process continued it
			n.send(200, "cho", "POST /v1/runs/"+id+"/"+action, fmt.Sprintf(`{"call_id":%q,"wait":true}`, waiting.Waits[0].CallID))
			waiting = n.result(id)
		}
		check(t, n.runtime.As(harness.Acme).Cancel(t.Context(), id))
		n.result(id)

		n.wantLines("call", "event tool class verdict rule by outcome error",
			"call.start crm__find read-only allow @default",
			"call.end crm__find read-only allow @default ok",
			"call.start crm__pay write ask @selectors cho",
			"call.end crm__pay write ask @selectors cho ok",
			"call.end crm__pay write deny @approver cho refused ApprovalDenied",
			"call.end crm__pay write refused Cancelled")
		n.wantLines("decision", "tool rule decision by by_tenant", "crm__pay @selectors approved cho acme", "crm__pay @selectors denied cho acme")
		n.wantLines("run", "event by state", "run.start", "run.cancel ann", "run.end aborted")
		for _, prefix := range []string{"run", "call", "decision"} {
			if got := slices.Compact(n.feed.lines(prefix, "tenant", "user", "spec", "run")); !slices.Equal(got, []string{"acme ann agent " + id}) {
				t.Errorf("the lines of %s belong to %q", prefix, got)
			}
		}
	})
}

func TestAuditFeed_CoversSubAgentsTheGatewayAndFunctions(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		n := startAudited(t, psych.Options{Approvals: withoutApprovals}, nil)
		root := n.chat(helperCall(payCall)).RunID
		n.call(client{token: "ann", spec: "agent"}, "crm__pay", `{}`)
		n.executeFunction()
		n.wantLines("run.start", "spec parent_run gateway delegate", "agent", "helper "+root, "agent true", "agent backend")
		n.wantLines("call", "event spec tool child_run by outcome",
			"call.start agent helper "+root+"-1", "call.start helper crm__pay", "call.end helper crm__pay ok", "call.end agent helper "+root+"-1 ok",
			"call.start agent crm__pay", "call.end agent crm__pay ok",
			"call.start agent client__book", "call.claim agent client__book ann (via backend)", "call.end agent client__book ok")
		if got := n.feed.lines("request", "user", "route", "ids.spec", "status"); got[0] != "ann /mcp/{spec} agent 200" {
			t.Errorf("the requests are %q", got)
		}

		n.send(200, "ann", "DELETE /v1/runs/"+root, "")
		n.wantLines("admin", "action by target", "run.delete.started ann "+root, "run.delete ann "+root)
		wantContains(t, n.feed.lines("admin", "detail")[1], "wrote (crm__pay ok at ")
	})
}

// executeFunction lets a backend start a Run for Ann, claim its call of a function, renew the claim and return the result.
func (n *auditedNode) executeFunction() {
	n.t.Helper()
	forAnn := []string{"Psych-Principal", "ann"}
	const tools = `[{"name":"book","description":"MARKER_function","input_schema":{"type":"object"}}]`
	id := n.send(200, "backend", "POST /v1/runs", fmt.Sprintf(`{"spec":"agent","input":%q,"tools":%s,"wait":true,"metadata":{"k":"MARKER_metadata"}}`,
		harness.Steps(`client__book {"q":"MARKER_argument"}`), tools), forAnn...).Get("run_id").Str
	claim := fmt.Sprintf(`"call_id":%q,"claimant":"MARKER_claimant"`, n.result(id).Waits[0].CallID)
	n.send(200, "backend", "POST /v1/runs/"+id+"/claim", `{`+claim+`,"lease_seconds":10}`, forAnn...)
	n.send(200, "backend", "POST /v1/runs/"+id+"/claim", `{`+claim+`,"lease_seconds":60}`, forAnn...)
	n.send(200, "backend", "POST /v1/runs/"+id+"/result", `{`+claim+`,"outcome":"ok","text":"MARKER_result"}`, forAnn...)
	n.result(id)
}

func TestAuditFeed_CoversPrograms(t *testing.T) {
	n := startAudited(t, psych.Options{Approvals: withoutApprovals, Sandbox: newSandbox(t)}, harness.WithPrograms(nil))
	program := runCode(`print(await crm__pay(q="MARKER_code"))`)
	n.chat(program)
	n.feed.isFull.Store(true)
	id := must(n.runtime.Admit(t.Context(), harness.Acme, n.version, harness.Steps(program)))(t)
	harness.WaitFor(t, func() bool { return len(entries[journal.ToolCallStarted](n.node, id)) == 2 })
	n.feed.isFull.Store(false)
	wantContains(t, n.result(id).Text, "paid")
	const parent = " functions.run_code:1"
	n.wantLines("call.end", "tool parent_call outcome", "crm__pay"+parent+" ok", "run_code ok", "crm__pay"+parent+" ok", "run_code ok")
	if n.writes.Load() != 2 || strings.Contains(n.feed.String(), "MARKER") {
		t.Errorf("after %d writes, the feed has\n%s", n.writes.Load(), n.feed)
	}
}

func TestAuditFeed_NamesEachRequest(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		n := startAudited(t, psych.Options{}, nil)
		id := n.send(202, "backend", "POST /v1/runs", `{"spec":"agent","input":"Hi."}`, "Psych-Principal", "ann").Get("run_id").Str
		n.result(id)
		n.send(200, "root", "GET /v1/runs/"+id+"/events", "")
		n.send(404, "backend", "GET /v1/runs/"+id, "", "Psych-Principal", "bob")
		n.send(403, "ann", "GET /v1/runs", "", "Psych-Principal", "bob")
		n.send(401, "stolen", "GET /v1/runs/"+id, "")
		n.send(401, "stolen", "POST /mcp/agent", "")
		n.send(200, "", "GET /healthz", "")
		n.wantLines("request", "event tenant user delegate method route ids.run ids.result status count",
			"request acme ann backend POST /v1/runs "+id+" 202",
			"request ops root GET /v1/runs/{run}/events "+id+" 200",
			"request acme bob backend GET /v1/runs/{run} "+id+" 404",
			"request acme ann GET /v1/runs 403",
			"request GET /v1/runs/{run} 401",
			"request POST /mcp/{spec} 401",
			"requests.unauthenticated /healthz 200 1")
	})
}

func TestAuditFeed_NamesTheTenantInWhichAnOperatorActs(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		n := startAudited(t, psych.Options{}, nil)
		n.send(200, "root", "GET /v1/specs/agent/tools?in_tenant=acme", "")
		n.send(403, "ann", "GET /v1/specs/agent/tools?in_tenant=ops", "")
		n.wantLines("request", "tenant user ids.in_tenant status", "ops root acme 200", "acme ann 403")
	})
}

func TestAuditFeed_HasNoContent(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		limit := approval.Rule{Name: "daily", Tools: []string{"crm__pay"}, Then: journal.VerdictDeny, Total: &approval.Total{Max: new(9.0), Per: "tenant", Period: "day"}}
		n := startAudited(t, psych.Options{Approvals: approval.Rules{Selectors: []string{}, Always: []string{"crm__pay"}, Custom: []approval.Rule{limit}}}, nil)
		waiting := n.chat(`crm__find {"q":"MARKER_argument"}`, `crm__find MARKER_syntax`, "broken {}", "MARKER_tool {}", "crm__MARKER_tool {}",
			`call_tool {"server":"crm","tool":"MARKER_tool","arguments":{}}`, harness.WriteFile("/files/MARKER_path", "MARKER_file"),
			helperCall("MARKER_tool {}"), payCall, payCall)
		id := waiting.RunID
		n.send(200, "cho", "POST /v1/runs/"+id+"/approve", fmt.Sprintf(`{"call_id":%q,"arguments":{"q":"MARKER_edit"},"wait":true}`, waiting.Waits[0].CallID))
		n.send(200, "cho", "POST /v1/runs/"+id+"/deny", fmt.Sprintf(`{"call_id":%q,"why":"MARKER_reason","wait":true}`, n.result(id).Waits[0].CallID))
		wantContains(t, n.result(id).Text, "MARKER_result")
		n.executeFunction()
		n.post("ann", "/mcp/agent", `{"jsonrpc":"2.0","id":"MARKER_id","method":"tools/call","params":{"name":"MARKER_tool"}}`)
		n.send(200, "ann", "PUT /v1/conversations/"+id+"/title", `{"title":"MARKER_title"}`)
		n.send(200, "ann", "GET /v1/runs/"+id+"/files/MARKER_path", "")
		n.send(200, "ann", "GET /v1/conversations?q=MARKER_query", "")
		n.send(200, "ann", "POST /v1/specs/agent/ai-sdk", `{"id":"MARKER_thread","messages":[{"id":"m","role":"user","parts":[{"type":"text","text":"MARKER_input"}]}]}`)
		n.send(200, "ann", "GET /v1/specs/agent/ai-sdk/MARKER_thread/messages", "")
		for _, route := range []string{"GET /v1/runs/run_MARKER", "GET /v1/specs/MARKER_spec/tools", "GET /v1/MARKER_route", "GET /MARKER_page", "MARKER /v1/x"} {
			n.send(404, "ann", route, "")
		}
		n.send(401, "MARKER_token", "GET /v1/runs/MARKER_run", "", "User-Agent", "MARKER_header")
		n.send(200, "root", "POST /v1/totals/correct", fmt.Sprintf(
			`{"tenant":"acme","rule":"daily","top_level":true,"period":%q,"difference":-1,"reason":"MARKER_reason"}`, time.Now().UTC().Format(time.DateOnly)))
		n.send(200, "ann", "DELETE /v1/runs/"+id, "")
		check(t, n.runtime.Close(t.Context()))

		for line := range strings.Lines(n.feed.String()) {
			if strings.Contains(strings.ToUpper(line), "MARKER") || !gjson.Valid(line) {
				t.Errorf("the feed has %s", line)
			}
		}
		n.wantLines("admin", "action", "total.correct", "run.delete.started", "run.delete")
		wantContains(t, n.feed.lines("admin", "detail")[0], "from 1 to 0")
		n.wantLines("call.end", "tool outcome", "crm__find ok", "crm__find refused", "broken error", "refused", "refused", "refused", "write_file ok",
			"refused", "helper ok", "crm__pay ok", "crm__pay refused", "client__book ok", "refused")
	})
}

// unconfirmingStore stores the first start of a call, but reports an error. With crashes, it stores nothing afterwards.
type unconfirmingStore struct {
	journal.Store
	crashes   bool
	hasFailed atomic.Bool
}

func (s *unconfirmingStore) Unwrap() journal.Store { return s.Store }

func (s *unconfirmingStore) Append(ctx context.Context, runID string, expected int64, records []journal.Record) error {
	if s.crashes && s.hasFailed.Load() {
		return errors.New("the process has crashed")
	}
	err := s.Store.Append(ctx, runID, expected, records)
	if err == nil && hasRecord(records, journal.TypeToolCallStarted) && !s.hasFailed.Swap(true) {
		return errors.New("the connection was lost")
	}
	return err
}

func TestAuditFeed_HasAnAppendWhoseConfirmationWasLost(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		n := startAudited(t, psych.Options{Approvals: withoutApprovals, Store: &unconfirmingStore{Store: harness.NewStore(t)}}, nil)
		n.chat("crm__find {}")
		n.wantLines("call", "event tool", "call.start crm__find", "call.end crm__find")
	})
}

// The first process dies between the commit of a write's start and its line. The next one may repeat the idempotent call.
func TestAuditFeed_RetryAfterACrashNeedsItsLine(t *testing.T) {
	for _, isFull := range []bool{false, true} {
		harness.Virtual(t, func(t testing.TB) {
			feed := &auditOutput{}
			feed.isFull.Store(isFull)
			var seen []string
			put := harness.Tool("put", func(mcptest.Call) mcptest.Result {
				seen = append(seen, feed.lines("call.start", "user", "tool")...)
				seen = append(seen, "sent")
				return mcptest.Text("ok")
			})
			put.Annotations = `{"destructiveHint":false,"idempotentHint":true}`
			version := harness.Agent(t, nil, harness.ServerSpec(mcptest.NewServer(t, mcptest.Tools(put))))
			store := harness.NewStore(t)
			crashing := &unconfirmingStore{Store: store, crashes: true}
			options := psych.Options{Store: crashing, Model: psych.UseModel(namingModel{}), MCP: &psych.MCP{}, Approvals: withoutApprovals, TrustAnnotations: true}
			first := harness.Start(t, options)
			run := must(first.Start(t.Context(), harness.Acme, version, harness.Steps("crm__put {}")))(t)
			harness.WaitFor(t, crashing.hasFailed.Load)
			_ = first.Close(harness.Timeout(t, time.Second)) // it cannot hand its Run over

			options.Store = store
			options.Audit = feed
			second := &node{t: t, runtime: harness.Start(t, options)}
			go second.runtime.Serve(t.Context())
			time.Sleep(time.Minute)
			feed.isFull.Store(false)
			want := "[ann crm__put sent] ok"
			if isFull {
				want = "[] unknown"
			}
			if got := fmt.Sprint(seen, " ", only[journal.ToolCallFinished](second, run.ID()).Outcome); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		})
	}
}

func TestLog_DoesNotQuoteAProvidersError(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		endpoint := mcptest.NewModel(t)
		var status atomic.Int32
		status.Store(http.StatusServiceUnavailable)
		endpoint.AnswerWith(func(mcptest.ModelRequest) mcptest.ModelAnswer {
			return mcptest.ModelFailure(int(status.Load()), "cannot process MARKER_prompt")
		})
		core, logs := observer.New(zap.DebugLevel)
		n := startAudited(t, psych.Options{Model: psych.OpenAI(endpoint.URL(), nil), Logger: zap.New(core)}, nil)
		id := must(n.runtime.Admit(t.Context(), harness.Acme, n.version, "Hi."))(t)
		for _, next := range []int32{http.StatusTooManyRequests, http.StatusInternalServerError, http.StatusBadRequest} {
			time.Sleep(30 * time.Second)
			status.Store(next)
		}
		n.result(id)
		n.post("ann", "/v1/chat/completions", `{"model":"agent","messages":[{"role":"user","content":"Hi."}]}`)
		n.call(client{token: "ann", spec: "agent/agent"}, "agent", `{"task":"Hi."}`)

		wantContains(t, entries[journal.RetryScheduled](n.node, id)[0].Because, "MARKER_prompt")
		if logs.FilterMessageSnippet("unavailable dependency").Len() == 0 {
			t.Error("the outage is not logged")
		}
		for _, entry := range logs.All() {
			if text := fmt.Sprint(entry.Message, entry.ContextMap()); strings.Contains(text, "MARKER") {
				t.Errorf("the log has %s", text)
			}
		}
		if strings.Contains(n.feed.String(), "MARKER") {
			t.Errorf("the feed has\n%s", n.feed)
		}
	})
}
