package telemetry_test

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	collect "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	trace "go.opentelemetry.io/proto/otlp/trace/v1"
	"go.uber.org/goleak"
	"google.golang.org/protobuf/proto"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/internal/engine/testhook"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/telemetry"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// canary is part of everything that a tenant, a server or a model sends in these tests. It must never appear
// in metrics or traces.
const canary = "hush0189"

// collector receives traces as OTLP over HTTP.
type collector struct {
	*httptest.Server

	mu     sync.Mutex
	bodies bytes.Buffer
	header http.Header
	spans  []*trace.Span
}

func newCollector(t *testing.T) *collector {
	t.Helper()
	c := &collector{}
	c.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		var sent collect.ExportTraceServiceRequest
		if err != nil || r.URL.Path != "/v1/traces" || proto.Unmarshal(body, &sent) != nil {
			t.Errorf("%s %s is not a trace export (%v)", r.Method, r.URL, err)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.bodies.Write(body)
		c.header = r.Header
		for _, resource := range sent.GetResourceSpans() {
			for _, scope := range resource.GetScopeSpans() {
				c.spans = append(c.spans, scope.GetSpans()...)
			}
		}
	}))
	t.Cleanup(c.Close)
	return c
}

// received returns the spans by name. It fails the test for a duplicate span or leaked content.
func (c *collector) received(t *testing.T) map[string]*trace.Span {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	if strings.Contains(c.bodies.String(), canary) {
		t.Errorf("the traces leak content: %q", c.bodies.String())
	}
	byName, ids := map[string]*trace.Span{}, map[string]bool{}
	for _, span := range c.spans {
		if ids[string(span.GetSpanId())] {
			t.Errorf("the span %q was exported twice", span.GetName())
		}
		ids[string(span.GetSpanId())], byName[span.GetName()] = true, span
	}
	return byName
}

// attribute returns a span's string attribute, or "".
func attribute(span *trace.Span, key string) string {
	for _, one := range span.GetAttributes() {
		if one.GetKey() == key {
			return one.GetValue().GetStringValue()
		}
	}
	return ""
}

// process is an instrumented runtime with a SQLite store.
type process struct {
	*psych.Runtime

	t        testing.TB
	url      string
	observer *telemetry.Telemetry
	shutdown func()
}

func newProcess(t testing.TB, file string, observed telemetry.Options, model *mcptest.Model, change func(*psych.Options)) *process {
	t.Helper()
	store, err := sqlite.Open(t.Context(), file)
	if err != nil {
		t.Fatal(err)
	}
	observer, err := telemetry.New(observed)
	if err != nil {
		t.Fatal(err)
	}
	options := psych.Options{
		Model: psych.OpenAI(model.URL(), nil), MCP: &psych.MCP{TokenStore: memory.New()}, Store: store,
		Egress: egress.Policy{AllowCIDRs: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}, AllowHTTP: true},
	}
	if change != nil {
		change(&options)
	}
	options = observer.Around(options)
	var hooks testhook.Settings
	if network := nettest.NetworkOf(t); network != nil {
		hooks.Dial = network.Dial
	}
	runtime, err := psych.New(testhook.With(options, hooks))
	if err != nil {
		t.Fatal(err)
	}
	page := nettest.NewServer(t, observer.Handler(runtime))
	p := &process{Runtime: runtime, t: t, url: page.URL, observer: observer, shutdown: sync.OnceFunc(func() {
		ctx, cancel := context.WithTimeout(context.Background(), testenv.HangTimeout)
		defer cancel()
		if err := runtime.Close(ctx); err != nil {
			t.Error(err)
		}
		page.Close()
		if err := options.Store.Close(); err != nil {
			t.Error(err)
		}
	})}
	t.Cleanup(p.shutdown)
	return p
}

// metrics scrapes the process.
func (p *process) metrics() string {
	p.t.Helper()
	client := &http.Client{Transport: &http.Transport{DialContext: nettest.Dialer(p.t), DisableKeepAlives: true}}
	response, err := client.Get(p.url)
	if err != nil {
		p.t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		p.t.Fatalf("%d %s (%v)", response.StatusCode, text, err)
	}
	return string(text)
}

// awaitRun waits until a Run suspends or finishes.
func awaitRun(t testing.TB, run *psych.Run, err error) psych.Result {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	result, _ := run.Wait(t.Context()) // many of them fail
	return result
}

func database(t testing.TB) string { return filepath.Join(t.TempDir(), "runs.db") }

func agent(t testing.TB, change func(*spec.Spec), servers ...spec.Server) spec.Version {
	t.Helper()
	written := spec.Spec{Name: "support", Instructions: canary, Model: spec.Model{Model: "gpt-5"}, MCPServers: servers}
	if change != nil {
		change(&written)
	}
	version, err := spec.New(written)
	if err != nil {
		t.Fatal(err)
	}
	return version
}

// tool returns a tool whose result is the canary.
func tool(name, annotations string) mcptest.Tool {
	return mcptest.Tool{
		Name: name, Description: "Finds " + canary, Annotations: annotations,
		Call: func(context.Context, mcptest.Call) mcptest.Result { return mcptest.Text(canary) },
	}
}

// callingModel returns a model that makes one of the calls per turn, and then responds with text.
func callingModel(t testing.TB, calls ...mcptest.ModelCall) *mcptest.Model {
	t.Helper()
	model := mcptest.NewModel(t)
	model.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		answered := 0
		for _, message := range request.Messages {
			if message.Role == "assistant" {
				answered++
			}
		}
		if answered < len(calls) {
			return mcptest.Ask(calls[answered])
		}
		return mcptest.Say("It is " + canary)
	})
	return model
}

// parentsOf returns the traceparent values that a server received with the calls of a tool.
func parentsOf(server *mcptest.Server, tool string) (found []string) {
	for _, request := range server.Requests(mcptest.CallOf(tool)) {
		_, member, has := strings.Cut(string(request.Params), `"traceparent":"`)
		if has {
			found = append(found, member[:strings.Index(member, `"`)])
		}
	}
	return found
}
