package telemetry

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	semconv "go.opentelemetry.io/otel/semconv/v1.41.0"
	trace "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/psych-systems/psych-go/internal/core/tracecontext"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// unknownName is the placeholder that the OpenTelemetry conventions define for a value that must not be
// reported.
const unknownName = "_OTHER"

// definition is the part of a Spec's canonical form that spans describe.
type definition struct {
	Model struct {
		Model           string   `json:"model"`
		Endpoint        string   `json:"endpoint"`
		Temperature     *float64 `json:"temperature"`
		TopP            *float64 `json:"top_p"`
		MaxOutputTokens int      `json:"max_output_tokens"`
	} `json:"model"`
	OutputSchema json.RawMessage    `json:"output_schema"`
	Servers      []serverDefinition `json:"mcp_servers"`
	Peers        []serverDefinition `json:"peers"`
}

type serverDefinition struct {
	Name string `json:"name"`
	URL  string `json:"url"`
}

// spanBuilder derives the spans of a Run and its tool calls from the journal.
type spanBuilder struct {
	run        tracecontext.Run
	definition definition
	root       *trace.Span
	usage      model.Usage
	offered    []journal.OfferedTool
	// started holds the tool_call_started records by call ID.
	started map[string]journal.Record
	// taskRequests holds the requests that created tasks, by call ID.
	taskRequests map[string]journal.MCPRequest
	// lastName and lastError describe the last call, which is the only one of a gateway Run.
	lastName, lastError string
	// hasContent means that the spans include the Run's input, its answer, and its calls' arguments and results.
	hasContent bool
	// callBytes is the size of the calls' content so far.
	callBytes int
	// warnings holds those of the Run and its sub-agents.
	warnings []model.Warning
}

func newSpanBuilder(run tracecontext.Run, at time.Time, providers providerNames) *spanBuilder {
	b := &spanBuilder{run: run, started: map[string]journal.Record{}, taskRequests: map[string]journal.MCPRequest{}}
	_ = json.Unmarshal(run.Started.Definition, &b.definition) // the spans then lack these attributes
	b.root = newSpan(run, run.SpanID(), "invoke_agent "+run.Started.Spec, trace.Span_SPAN_KIND_INTERNAL, at, at)
	b.root.ParentSpanId = nil
	if caller := run.Caller().SpanID(); caller.IsValid() {
		b.root.ParentSpanId = caller[:]
	}
	annotate(b.root, semconv.GenAIAgentName(run.Started.Spec), semconv.GenAIAgentVersion(run.Started.Version))
	if settings := b.definition.Model; run.Started.Client == "" {
		annotate(b.root, semconv.GenAIOperationNameInvokeAgent, semconv.GenAIProviderNameKey.String(providers.of(settings.Endpoint)))
		annotate(b.root, requestAttributes(model.Request{
			Model:           settings.Model,
			Temperature:     settings.Temperature,
			TopP:            settings.TopP,
			MaxOutputTokens: settings.MaxOutputTokens,
			OutputSchema:    b.definition.OutputSchema,
		})...)
	}
	return b
}

// read processes the Run's next record. It returns the span that the record completes, or nil.
func (b *spanBuilder) read(record journal.Record) *trace.Span {
	b.warnings = append(b.warnings, journal.WarningsOf(record.Entry)...)
	switch entry := record.Entry.(type) {
	case journal.TurnStarted:
		b.offered = entry.Tools
	case journal.Suspended:
		b.event(record, attribute.String("psych.reason", string(entry.Reason)))
	case journal.Resumed:
		b.event(record, attribute.String("psych.reason", string(entry.Reason)))
	case journal.RetryScheduled:
		b.event(record, attribute.String("psych.dependency", string(entry.Dependency)),
			attribute.String("psych.retry_at", entry.RetryAt.UTC().Format(time.RFC3339)))
	case journal.ContextCompacted:
		b.usage = b.usage.Add(entry.Usage)
		b.event(record)
	case journal.RunContinued, journal.TakeoverStarted, journal.OutputRejected:
		b.event(record)
	case journal.ChildFinished: // the child's span has its usage
		b.event(record, attribute.String("psych.child", entry.Child))
	case journal.ModelCallFinished:
		b.usage = b.usage.Add(entry.Usage)
	case journal.ModelCallDiscarded:
		b.usage = b.usage.Add(entry.Usage)
	case journal.ToolCallStarted:
		b.started[entry.CallID] = record
	case journal.TaskStarted:
		b.taskRequests[entry.CallID] = cmp.Or(entry.Request, b.taskRequests[entry.CallID])
	case journal.ToolCallFinished:
		return b.toolCall(record, entry)
	case journal.RunFinished:
		return b.finish(record, entry)
	}
	return nil
}

func (b *spanBuilder) event(record journal.Record, attributes ...attribute.KeyValue) {
	b.root.Events = append(b.root.Events, &trace.Span_Event{
		TimeUnixNano: nanos(record.At),
		Name:         string(record.Entry.Type()),
		Attributes:   encode(attributes...),
	})
}

// finish completes the Run's span. A gateway Run is an MCP server span, and fails if its call does.
func (b *spanBuilder) finish(record journal.Record, entry journal.RunFinished) *trace.Span {
	b.root.EndTimeUnixNano = nanos(record.At)
	annotate(b.root, warningAttributes(b.warnings)...)
	if b.run.Started.Client == "" {
		annotate(b.root, usageAttributes(b.usage)...)
		if b.hasContent {
			annotate(b.root, runContent(b.run.Started, entry)...)
		}
		setError(b.root, errorType(entry.Error))
		return b.root
	}
	b.root.Name = strings.TrimSpace("tools/call " + b.lastName)
	b.root.Kind = trace.Span_SPAN_KIND_SERVER
	annotate(b.root, semconv.McpMethodNameToolsCall, semconv.GenAIOperationNameExecuteTool, semconv.GenAIToolName(cmp.Or(b.lastName, unknownName)))
	annotate(b.root, mcpRequestAttributes(b.run.Started.Request)...)
	setError(b.root, cmp.Or(b.lastError, errorType(entry.Error)))
	return b.root
}

// toolCall returns a tool call's span. It omits the tool's name if the call never started and the name was not
// in the model's tool list, because the model may have put arbitrary content in that name.
func (b *spanBuilder) toolCall(record journal.Record, entry journal.ToolCallFinished) *trace.Span {
	start, sent := b.started[entry.CallID]
	call, _ := start.Entry.(journal.ToolCallStarted)
	if !sent {
		start = record
		if slices.ContainsFunc(b.offered, func(tool journal.OfferedTool) bool { return tool.Name == entry.Name }) {
			call.Name = entry.Name
		}
	}
	b.lastName = call.Name
	b.lastError = errorType(entry.Error)
	span := newSpan(b.run, b.run.CallSpanID(entry.CallID), strings.TrimSpace("execute_tool "+call.Name), trace.Span_SPAN_KIND_INTERNAL, start.At, record.At)
	annotate(span, semconv.GenAIOperationNameExecuteTool, semconv.GenAIToolName(cmp.Or(call.Name, unknownName)),
		semconv.GenAIToolCallID(entry.CallID), semconv.GenAIToolType("function"), attribute.String("psych.outcome", string(entry.Outcome)))
	if call.Server != "" {
		span.Kind = trace.Span_SPAN_KIND_CLIENT
		if url := urlOf(b.definition.Peers, call.Server); url != "" { // a peer does not speak MCP
			annotate(span, transport(url)...)
		} else {
			annotate(span, append(transport(urlOf(b.definition.Servers, call.Server)), semconv.McpMethodNameToolsCall)...)
			annotate(span, mcpRequestAttributes(cmp.Or(entry.Request, b.taskRequests[entry.CallID]))...)
		}
	}
	if b.hasContent && b.callBytes >= maxTenantContent {
		annotate(span, contentDropped)
	} else if b.hasContent {
		content := callContent(call, entry)
		b.callBytes += contentSize(content)
		annotate(span, content...)
	}
	annotate(span, warningAttributes(journal.WarningsOf(entry))...)
	if entry.ParentCallID != "" {
		parent := b.run.CallSpanID(entry.ParentCallID)
		span.ParentSpanId = parent[:]
	}
	setError(span, b.lastError)
	return span
}

// warningAttributes lists the codes of warnings. Their subjects and texts may quote a tenant's data.
func warningAttributes(warnings []model.Warning) []attribute.KeyValue {
	if len(warnings) == 0 {
		return nil
	}
	return []attribute.KeyValue{attribute.StringSlice("psych.warning_codes", warning.Codes(warnings))}
}

func mcpRequestAttributes(request journal.MCPRequest) []attribute.KeyValue {
	return []attribute.KeyValue{semconv.JSONRPCRequestID(request.ID), semconv.McpProtocolVersion(request.ProtocolVersion)}
}

// urlOf returns the URL of the server with an alias, or "" if there is none.
func urlOf(servers []serverDefinition, alias string) string {
	for _, server := range servers {
		if server.Name == alias {
			return server.URL
		}
	}
	return ""
}

// transport describes how a server is reached. A stdio server has no URL.
func transport(url string) []attribute.KeyValue {
	if url != "" {
		return append(serverAttributes(url), semconv.NetworkTransportTCP, semconv.NetworkProtocolName("http"))
	}
	return []attribute.KeyValue{semconv.NetworkTransportPipe}
}
