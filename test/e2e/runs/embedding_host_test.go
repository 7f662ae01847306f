package runs_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	goruntime "runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/launcher"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/telemetry"
)

type hostHandlers = map[string]func(context.Context, *mcp.CallToolRequest) string

// withHostServer returns options with the host server "orders", and a model that calls each of its tools in one turn.
// Each call has its tool's name as its ID.
func withHostServer(handlers hostHandlers) psych.Options {
	server := mcp.NewServer(&mcp.Implementation{Name: "orders"}, nil)
	calls := harness.Ask()
	for name, handler := range handlers {
		mcp.AddTool(server, &mcp.Tool{Name: name}, func(ctx context.Context, request *mcp.CallToolRequest, _ struct{}) (*mcp.CallToolResult, any, error) {
			return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: handler(ctx, request)}}}, nil, nil
		})
		calls.ToolCalls = append(calls.ToolCalls, harness.Call(name, "orders__"+name, "{}"))
	}
	return psych.Options{
		Model:     psych.UseModel(harness.Play(calls, harness.Say("done"))),
		MCP:       &psych.MCP{HostServers: map[string]psych.HostServer{"orders": psych.SDKServer(server)}},
		Approvals: harness.NoApprovals,
	}
}

// hostServerAgent returns an agent whose calls overlap, although the server annotates no tool.
func hostServerAgent(t testing.TB) spec.Version {
	return harness.Agent(t, func(s *spec.Spec) { s.CallOrder = spec.CallOrderNone }, spec.Server{Name: "orders", Launcher: "orders"})
}

func TestHostServer_EachScopeHasItsOwnSession(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		var mu sync.Mutex
		sessions := map[*mcp.ServerSession]psych.Scope{}
		runtime := harness.Start(t, withHostServer(hostHandlers{"who": func(ctx context.Context, request *mcp.CallToolRequest) string {
			scope, _ := psych.SessionScope(ctx)
			mu.Lock()
			defer mu.Unlock()
			sessions[request.Session] = scope
			return scope.String()
		}}))
		scopes := []psych.Scope{{Tenant: "acme", Principal: "ann"}, {Tenant: "acme", Principal: "bob"}, {Tenant: "globex", Principal: "ann"}}
		for _, scope := range slices.Concat(scopes, scopes) {
			run, err := runtime.Start(t.Context(), scope, hostServerAgent(t), "go")
			check(t, err)
			if got := harness.Follow(t, run).Finished["who"]; got.Result != scope.String() {
				t.Errorf("%s got %+v", scope, got)
			}
			check(t, runtime.SetTenants(nil)) // a reload keeps the sessions
		}
		if len(sessions) != len(scopes) {
			t.Errorf("the sessions are %v", sessions)
		}
		if _, found := psych.SessionScope(t.Context()); found {
			t.Error("a context without a session has a Scope")
		}
	})
}

func TestHostServer_PanicCostsOnlyItsCall(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		var failing sync.WaitGroup
		failing.Add(2)
		options := withHostServer(hostHandlers{
			"panics": func(context.Context, *mcp.CallToolRequest) string {
				defer failing.Done()
				panic("planted")
			},
			"exits": func(context.Context, *mcp.CallToolRequest) string {
				defer failing.Done()
				goruntime.Goexit()
				return ""
			},
			"works": func(context.Context, *mcp.CallToolRequest) string {
				failing.Wait()
				return "fine"
			},
		})
		core, logs := observer.New(zap.ErrorLevel)
		options.Logger = zap.New(core)
		got := harness.RunAgent(t, harness.Start(t, options), hostServerAgent(t))
		for name, want := range map[string]journal.Outcome{"panics": journal.OutcomeUnknown, "exits": journal.OutcomeUnknown, "works": journal.OutcomeOK} {
			call := got.Finished[name]
			if call.Outcome != want || (call.Error != nil && strings.Contains(call.Error.Message, "planted")) {
				t.Errorf("%s: %s, %v", name, call.Outcome, call.Error)
			}
		}
		entries := logs.FilterField(zap.String("tool", "panics")).FilterField(zap.String("reason", "planted")).FilterFieldKey("stack")
		if entries.Len() != 1 || logs.Len() != 2 {
			t.Errorf("the log is %v", logs.All())
		}
	})
}

func TestHostServer_ThatFailsIsUnreachable(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		broken := func(context.Context, io.ReadWriteCloser) error { panic("planted") }
		runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{HostServers: map[string]psych.HostServer{"orders": broken}}})
		_, err := runtime.Probe(t.Context(), acme, psych.ProbeTarget{URL: "stdio:orders"})
		if failure.KindOf(err) != failure.KindMcpServerUnreachable || strings.Contains(err.Error(), "planted") {
			t.Errorf("got %v", err)
		}
	})
}

func TestHostServer_OnlyAnOperatorMayPublishItsSpec(t *testing.T) {
	t.Parallel()
	options := withHostServer(nil)
	options.Store = harness.NewStore(t)
	options.Tenants = map[string]psych.Tenant{"acme": {Launchers: []string{"*"}}}
	runtime := harness.Start(t, options)
	direct := hostServerAgent(t)
	nested := harness.Agent(t, func(s *spec.Spec) {
		s.Agents = []spec.Agent{{Name: "clerk", Description: "Finds orders.", Spec: new(direct.Spec())}}
	})
	admin := runtime.Admin().As(access.Caller{Scope: harness.Acme, Roles: []access.Role{access.Admin}})
	for _, version := range []spec.Version{direct, nested} {
		_, published := admin.PutSpec(t.Context(), "acme", version, "")
		for _, err := range []error{published, admin.PrepareDraft(t.Context(), "acme", version)} {
			if failure.KindOf(err) != failure.KindAccessDenied || !strings.Contains(err.Error(), "host server") {
				t.Errorf("the tenant's admin got %v", err)
			}
		}
	}
	operator := runtime.Admin().As(access.Caller{Scope: harness.Acme, Roles: []access.Role{access.Admin, access.Operator}})
	_, err := operator.PutSpec(t.Context(), "acme", direct, "")
	check(t, err)
}

func TestHostServer_InvalidOptions(t *testing.T) {
	t.Parallel()
	server := psych.SDKServer(mcp.NewServer(&mcp.Implementation{Name: "orders"}, nil))
	for want, servers := range map[string]map[string]psych.HostServer{
		"is nil":       {"orders": psych.SDKServer(nil)},
		"invalid name": {"my orders": server},
		"and a launch": {"files": server},
	} {
		_, err := psych.New(psych.Options{
			MCP:       &psych.MCP{HostServers: servers},
			Launchers: map[string]launcher.Config{"files": {Command: []string{"true"}}},
		})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestExporter_ReceivesTheSpansOfARun(t *testing.T) {
	t.Parallel()
	inHandler := make(chan trace.SpanContext, 1)
	options := withHostServer(hostHandlers{
		"find": func(ctx context.Context, _ *mcp.CallToolRequest) string {
			inHandler <- trace.SpanContextFromContext(ctx)
			return "found"
		},
		"fails": func(context.Context, *mcp.CallToolRequest) string { panic("planted") },
	})
	exporter := tracetest.NewInMemoryExporter()
	if _, err := telemetry.New(telemetry.Options{Exporter: exporter, OTLP: "http://127.0.0.1:4318"}); err == nil {
		t.Error("two destinations are accepted")
	}
	tracing, err := telemetry.New(telemetry.Options{Exporter: exporter, Sample: 1})
	check(t, err)
	options.Store = harness.NewStore(t)
	options = tracing.Around(options)
	runtime := harness.Start(t, options)
	harness.RunAgent(t, runtime, hostServerAgent(t))
	check(t, runtime.Close(t.Context()))
	check(t, options.Store.Close())

	spans := map[string]tracetest.SpanStub{}
	for _, span := range exporter.GetSpans() {
		spans[span.Name] = span
	}
	root := spans["invoke_agent agent"]
	call := spans["execute_tool orders__find"]
	if len(exporter.GetSpans()) != 5 || !root.SpanContext.IsSampled() || root.Parent.IsValid() || root.Resource.Len() == 0 {
		t.Fatalf("the spans are %+v", spans)
	}
	isChild := call.Parent.Equal(root.SpanContext) && !call.StartTime.Before(root.StartTime) && !call.EndTime.After(root.EndTime)
	if !isChild || call.SpanKind != trace.SpanKindClient || !slices.Contains(call.Attributes, attribute.String("gen_ai.tool.name", "orders__find")) {
		t.Errorf("the call's span is %+v", call)
	}
	if got := <-inHandler; got.SpanID() != call.SpanContext.SpanID() || got.TraceID() != root.SpanContext.TraceID() {
		t.Errorf("the handler's span is %v, want %v", got, call.SpanContext)
	}
	if failed := spans["execute_tool orders__fails"]; failed.Status.Code != codes.Error || call.Status.Code != codes.Unset {
		t.Errorf("the statuses are %v and %v", failed.Status, call.Status)
	}
}

func TestSlog_KeepsLevelsAndFields(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	withoutTime := func(_ []string, attr slog.Attr) slog.Attr {
		if attr.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return attr
	}
	handler := slog.NewTextHandler(&out, &slog.HandlerOptions{ReplaceAttr: withoutTime})
	logger := psych.Slog(slog.New(handler).With("app", "shop")).With(zap.String("run", "r1"))
	logger.Debug("hidden")
	logger.Info("a", zap.Int("n", 1), zap.Error(nil), zap.Any("token", secret.NewText("planted")))
	logger.Warn("b", zap.Namespace("call"), zap.Bool("sent", true))
	logger.Error("c", zap.Error(errors.New("failed")))
	psych.Slog(nil).Error("discarded")
	want := "level=INFO msg=a app=shop run=r1 n=1 token=map[secret:[redacted]]\n" +
		"level=WARN msg=b app=shop run=r1 call.sent=true\n" +
		"level=ERROR msg=c app=shop run=r1 error=failed\n"
	if out.String() != want {
		t.Errorf("the log is:\n%s\nwant:\n%s", &out, want)
	}
}
