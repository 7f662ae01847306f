package telemetry_test

import (
	"context"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/faults"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/telemetry"
)

// labels lists every label with its allowed values. A value of "#" is any number.
var labels = map[string][]string{
	"state": {
		"completed", "failed", "aborted", "abandoned", "driven", "waiting", "running", "idle", "connecting", "ready", "backing-off",
		"closed", "half-open", "open", "none", "acquiring", "valid", "refreshing", "needs-authorization",
	},
	"outcome": {"ok", "error", "refused", "unknown"}, "reason": {"approval", "authorization", "input", "outage", "rate_limit"}, "of": {"run", "call"},
	"kind": {
		"input", "output", "cache_read", "cache_write", "reasoning", "first", "refresh",
		"Internal", "McpToolError", "UnknownTool", "McpServerUnreachable", "InvalidArguments",
	},
	"actor": {"connection", "catalog", "tokenrefresh", "run", "scheduler", "pool", "runs", "router", "carrier"}, "decision": {"restart", "give up"},
	"gen_ai_operation_name": {"chat", "execute_tool"}, "gen_ai_provider_name": {"_OTHER"}, "gen_ai_request_model": {"gpt-5"},
	"gen_ai_token_type": {"input", "output"}, "mcp_method_name": {"tools/call"}, "error_type": {"", "tool_error"},
	"part": {"limit", "in_flight", "histories", "cached"},
	"le":   {"#", "+Inf"}, "quantile": {"#"}, "dependency": {"model", "mcp_server", "secrets", "token_store", "lease", "task", "memory", "agent", "audit_feed"},
}

// awaitReports waits until the connections have reported their state, which they do shortly after a change. A scrape cannot
// be repeated instead, because its gauges are cached.
func (p *process) awaitReports(wantReady, wantTools int) {
	p.t.Helper()
	for start := time.Now(); ; time.Sleep(5 * time.Millisecond) {
		held, err := bridge.Engine(p.Runtime).Held(p.t.Context())
		ready, tools := 0, 0
		for _, one := range held {
			if tools += int(one.GetToolCount()); one.GetState() == "ready" && one.GetCallsInFlight() == 0 {
				ready++
			}
		}
		if ready == wantReady && tools == wantTools {
			return
		} else if time.Since(start) > testenv.HangTimeout {
			p.t.Fatalf("the connections are %+v (%v)", held, err)
		}
	}
}

// The set of series does not depend on tenants, tools or errors, and no label holds their content.
func TestMetrics_LabelsHoldNoTenantContent(t *testing.T) {
	as := mcptest.NewAuthorizationServer(t, mcptest.Authority{})
	guarded := mcptest.NewServer(t, mcptest.Protected(as, mcptest.Protection{}), mcptest.Tools(tool("find", `{"readOnlyHint":true}`)))
	broken := tool(canary+"_fails", `{"readOnlyHint":true}`)
	broken.Call = func(context.Context, mcptest.Call) mcptest.Result { return mcptest.ToolError(canary) }
	open := mcptest.NewServer(t, mcptest.Tools(broken, tool(canary+"_drops", `{"destructiveHint":true}`)))
	model := callingModel(t,
		mcptest.ModelCall{ID: "a", Name: "shop__find", Arguments: `{}`},
		mcptest.ModelCall{ID: "b", Name: "desk__" + canary + "_fails", Arguments: `{}`},
		mcptest.ModelCall{ID: "c", Name: canary, Arguments: `{}`},
		mcptest.ModelCall{ID: "d", Name: "desk__" + canary + "_fails", Arguments: `{"` + canary},
		mcptest.ModelCall{ID: "e", Name: "desk__" + canary + "_drops", Arguments: `{}`})
	plan := faults.New(t, faults.Fault{What: faults.PanicAfter, Where: "catalog", On: "GetCatalogue", When: faults.Nth(3)})
	p := newProcess(t, database(t), telemetry.Options{}, model, func(o *psych.Options) { o.Faults = plan })
	version := agent(t, nil, spec.Server{Name: "shop", URL: guarded.URL(), OAuth: &spec.OAuth{}}, spec.Server{Name: "desk", URL: open.URL()})
	for i, tenant := range []string{"-0", "-0", "-1", "-2"} {
		if i == 1 { // while there is only one grant, because connections may refetch their tool lists at any time
			as.RevokeTokens()
		}
		run, err := p.Start(t.Context(), messages.Scope{Tenant: canary + tenant, Principal: canary}, version, canary)
		if result := awaitRun(t, run, err); result.State != psych.StateSuspended {
			t.Fatalf("the run is %+v", result)
		}
	}
	unreachable, err := p.Start(t.Context(), testScope, agent(t, nil, spec.Server{Name: canary, URL: "http://127.0.0.1:1/" + canary}), canary)
	awaitRun(t, unreachable, err)
	if _, err := p.Admit(t.Context(), testScope, version, canary); err != nil { // no process claims it
		t.Fatal(err)
	}

	p.awaitReports(6, 9)
	text := p.metrics()
	if strings.Contains(text, canary) || strings.Contains(text, "127.0.0.1") {
		t.Errorf("the metrics leak content:\n%s", text)
	}
	for _, row := range warning.Table {
		labels["code"] = append(labels["code"], string(row.Code))
	}
	for _, pair := range regexp.MustCompile(`(\w+)="((?:[^"\\]|\\.)*)"`).FindAllStringSubmatch(text, -1) {
		_, err := strconv.ParseFloat(pair[2], 64)
		if allowed := labels[pair[1]]; pair[1] != "version" && !slices.Contains(allowed, pair[2]) && (err != nil || !slices.Contains(allowed, "#")) {
			t.Errorf("the label %s has the value %q", pair[1], pair[2])
		}
	}
	for _, line := range []string{
		`psych_runs_started_total 6`, `psych_runs_suspended_total{reason="approval"} 4`, `psych_runs_finished_total{state="failed"} 1`,
		`psych_turns_total 20`, `psych_model_call_seconds_count 20`,
		`psych_tool_calls_total{outcome="ok"} 4`, `psych_tool_calls_total{outcome="error"} 4`, `psych_tool_calls_total{outcome="refused"} 8`,
		`psych_failures_total{kind="McpToolError",of="call"} 4`, `psych_failures_total{kind="McpServerUnreachable",of="run"} 1`,
		`psych_oauth_tokens_total{kind="first"} 3`, `psych_oauth_tokens_total{kind="refresh"} 1`, `psych_oauth_grants{state="valid"} 3`,
		`psych_actor_failures_total{actor="catalog",decision="restart"} 1`,
		`psych_connections{state="ready"} 6`, `psych_connection_breakers{state="open"} 0`, `psych_catalogue_tools 9`, `psych_runs{state="driven"} 0`, `psych_runs{state="waiting"} 1`,
	} {
		if !strings.Contains(text, "\n"+line+"\n") {
			name, _, _ := strings.Cut(line, " ")
			name, _, _ = strings.Cut(name, "{")
			t.Errorf("missing %s; got\n%s", line, strings.Join(regexp.MustCompile(`(?m)^`+name+`\b.*$`).FindAllString(text, -1), "\n"))
		}
	}
	if strings.Contains(text, "\npsych_catalogue_bytes 0\n") {
		t.Error("psych_catalogue_bytes is 0")
	}
	for _, server := range []*mcptest.Server{guarded, open} {
		for _, request := range server.Requests(mcptest.Any) {
			if strings.Contains(string(request.Body), "traceparent") {
				t.Errorf("a server received a traceparent although tracing is off: %s", request.Body)
			}
		}
	}
}
