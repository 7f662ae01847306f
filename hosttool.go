package psych

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/actors/run"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/schemacheck"
	"github.com/psych-systems/psych-go/internal/base/typeschema"
	"github.com/psych-systems/psych-go/internal/core/content"
	"github.com/psych-systems/psych-go/internal/core/hostcall"
	"github.com/psych-systems/psych-go/internal/core/runmeta"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/turn/offer"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/narrow"
)

// HostTool is a tool that is implemented by a Go function; see [NewTool].
type HostTool struct {
	name, description string
	class             narrow.Class
	schema            json.RawMessage
	uninterruptible   bool
	timeout           time.Duration
	call              func(ctx context.Context, scope Scope, arguments json.RawMessage) (run.HostResult, error)
	// unenforced lists the fields of the input whose enum the schema does not enforce; [New] logs them.
	unenforced []string
	// err is why the tool cannot be used; [New] reports it.
	err error
}

// ReadOnly marks a tool that changes nothing.
func (t HostTool) ReadOnly() HostTool { t.class = narrow.ReadOnly; return t }

// Destructive marks a tool whose effects cannot be undone.
func (t HostTool) Destructive() HostTool { t.class = narrow.Destructive; return t }

// Uninterruptible marks a tool that keeps running when its Run is cancelled. The Run waits
// for the result and records it, unless its deadline or a timeout from [HostTool.WithTimeout] expires.
func (t HostTool) Uninterruptible() HostTool { t.uninterruptible = true; return t }

// WithTimeout limits each call of the tool; 0 removes the limit. Regardless of it, a call is abandoned shortly before
// the Run's deadline, so that the model can respond, unless the tool is [HostTool.Uninterruptible].
//
// When a call times out, its context is cancelled and its result is discarded. The outcome is "error" for a read-only
// tool, and otherwise "unknown". The Run then rejects calls of the tool until the function has returned.
func (t HostTool) WithTimeout(timeout time.Duration) HostTool {
	t.timeout = timeout
	return t
}

// WithSchema replaces the input schema that [NewTool] derived. schema is JSON text, as a string or []byte, or a value
// that encodes to it, such as a json.RawMessage or a map. It must have the type "object". Arguments are validated
// against it, and then decoded into the function's input with encoding/json. [New] reports an invalid schema.
func (t HostTool) WithSchema(schema any) HostTool {
	encoded, err := encodeInputSchema(schema)
	t.schema = encoded
	t.unenforced = nil
	t.err = nil
	if err != nil {
		t.err = failure.New(failure.KindSpecInvalid, fmt.Sprintf("host tool %q has an invalid schema: %v", t.name, err), err)
	}
	return t
}

func encodeInputSchema(schema any) (json.RawMessage, error) {
	switch text := schema.(type) {
	case string:
		schema = json.RawMessage(text)
	case []byte:
		schema = json.RawMessage(text)
	}
	encoded, err := json.Marshal(schema)
	if err != nil {
		return nil, err
	}
	if string(rawjson.Member(encoded, "type")) != `"object"` {
		return nil, errors.New(`it must have "type": "object"`)
	}
	if _, err := schemacheck.CompileStrict(encoded); err != nil {
		return nil, err
	}
	return encoded, nil
}

// Definition returns the tool's name, description, input schema and class.
func (t HostTool) Definition() offer.HostTool {
	return offer.HostTool{
		Name:            t.name,
		Description:     t.description,
		InputSchema:     t.schema,
		Class:           t.class,
		Uninterruptible: t.uninterruptible,
		Timeout:         t.timeout,
	}
}

// NewTool returns a tool that calls fn. The model receives a string or []model.Part result unchanged, any other as
// JSON, and an error as its text. The tool's class is write, unless [HostTool.ReadOnly] or [HostTool.Destructive]
// changes it. Calls of fn may be concurrent, and their context is cancelled when the Run finishes or the call times
// out. The context also carries the OpenTelemetry span context of the call.
//
// The input schema describes the JSON that encoding/json reads into In, which must be a struct or a map. Fields are
// named by their json tags, described by their jsonschema tags, and required unless they have omitempty or omitzero.
// To list a field's permitted values, start its tag with them, as in `jsonschema:"enum=low|high; how urgent it is"`.
// To list those of a type T, give it the method SchemaEnum() []T. For any other constraint, use [HostTool.WithSchema].
//
// An error tells the model that the call failed, so the model may repeat it. If fn cannot tell whether it took effect,
// it should return a failure of the kind [failure.KindOutcomeUnknown]; the model is then told to verify first. Unless
// the tool is read-only, a panic, a timeout, a cancellation and a broken connection have that outcome too, and so
// do gRPC's DeadlineExceeded, Canceled and Unavailable. A panic is logged.
//
// If the result cannot be encoded, for example because it holds NaN, the reason is logged and the model reads it in
// place of the result. The outcome is then "error" for a read-only tool, and otherwise "ok", because fn has done its work.
func NewTool[In, Out any](name, description string, fn func(ctx context.Context, scope Scope, in In) (Out, error)) HostTool {
	tool := HostTool{name: name, description: description, class: narrow.Write}
	schema, err := typeschema.Input(reflect.TypeFor[In]())
	tool.schema = schema
	tool.unenforced = typeschema.UnenforcedEnums(reflect.TypeFor[In]())
	if err != nil {
		tool.err = failure.New(failure.KindSpecInvalid,
			fmt.Sprintf("host tool %q has an unsupported input type: %v", name, err), err)
	}
	tool.call = func(ctx context.Context, scope Scope, arguments json.RawMessage) (run.HostResult, error) {
		var in In
		if err := json.Unmarshal(arguments, &in); err != nil {
			return run.HostResult{}, failure.New(failure.KindInvalidArguments,
				fmt.Sprintf("invalid arguments for %s: %v", name, err), err)
		}
		out, err := fn(ctx, scope, in)
		if err != nil {
			return run.HostResult{}, toolError(name, err)
		}
		result, err := hostResult(out)
		if err != nil {
			return run.HostResult{}, &resultError{err}
		}
		return result, nil
	}
	return tool
}

// CallIDs returns the Run ID and the call ID from the context that was passed to a host tool. For any other
// context it returns empty strings. The pair is unique and is the same in every attempt at a call, so a tool
// can use it as an idempotency key.
func CallIDs(ctx context.Context) (runID, callID string) {
	info, _ := toolcall.InfoFrom(ctx)
	return info.RunID, info.CallID
}

// RunMetadata returns a copy of the Run's [Metadata] from the context that was passed to a host tool. For any other
// context it returns nil. A sub-agent has the metadata of its root.
func RunMetadata(ctx context.Context) map[string]string {
	info, _ := toolcall.InfoFrom(ctx)
	return maps.Clone(runmeta.WithoutBody(info.Metadata))
}

// toolError converts a host tool's error to the failure that the model receives.
func toolError(name string, err error) error {
	if _, typed := errors.AsType[failure.Failure](err); typed {
		return err
	}
	message := err.Error()
	if message == "" {
		message = fmt.Sprintf("tool %s failed without an error message", name)
	}
	return failure.New(failure.KindMcpToolError, message, err)
}

// resultError reports that a tool's function has succeeded, but its result cannot be given to a model.
type resultError struct{ error }

func hostResult(out any) (run.HostResult, error) {
	if text, ok := out.(string); ok {
		return run.HostResult{Text: text}, nil
	}
	if parts, ok := out.([]model.Part); ok {
		parts, err := content.Normalize(parts)
		if err != nil {
			return run.HostResult{}, fmt.Errorf("it has an invalid part: %w", err)
		}
		return run.HostResult{Text: content.Text(parts), Parts: parts}, nil
	}
	encoded, err := json.Marshal(out)
	if err != nil {
		return run.HostResult{}, fmt.Errorf("it cannot be converted to JSON: %w", err)
	}
	return run.HostResult{Text: string(encoded), Structured: encoded}, nil
}

// hosts holds the registered host tools, and calls them.
type hosts struct {
	byName  map[string]HostTool
	logger  *zap.Logger
	running hostcall.Running
}

func newHosts(tools []HostTool, logger *zap.Logger) (*hosts, error) {
	registered := make(map[string]HostTool, len(tools))
	for _, tool := range tools {
		if tool.err != nil {
			return nil, tool.err
		}
		if tool.timeout < 0 {
			return nil, failure.New(failure.KindInvalidArguments,
				fmt.Sprintf("the host tool %q has the negative timeout %s", tool.name, tool.timeout), nil)
		}
		if _, twice := registered[tool.name]; twice {
			return nil, failure.New(failure.KindNameConflict,
				fmt.Sprintf("the host tool %q is registered twice", tool.name), nil)
		}
		registered[tool.name] = tool
		if len(tool.unenforced) > 0 {
			logger.Warn("an enum is not enforced, because it is inside a type with its own UnmarshalJSON; check the value in that method, or use WithSchema",
				zap.String("tool", tool.name), zap.Strings("fields", tool.unenforced))
		}
	}
	return &hosts{byName: registered, logger: logger}, nil
}

func (h *hosts) names() []string { return slices.Sorted(maps.Keys(h.byName)) }

// Offered implements [run.Hosts].
func (h *hosts) Offered(names []string) []offer.HostTool {
	offered := make([]offer.HostTool, 0, len(names))
	for _, name := range names {
		if tool, ok := h.byName[name]; ok {
			offered = append(offered, tool.Definition())
		}
	}
	return offered
}

// Call implements [run.Hosts].
func (h *hosts) Call(ctx context.Context, scope Scope, name string, arguments json.RawMessage) (run.HostResult, error) {
	tool := h.byName[name]
	info, _ := toolcall.InfoFrom(ctx)
	defer h.running.Add(name, info)()
	result, err := tool.call(ctx, scope, slices.Clone(arguments))
	invalid, isInvalid := errors.AsType[*resultError](err)
	if !isInvalid {
		return result, err
	}
	h.logger.Error("the result of a host tool is omitted",
		zap.String("tool", name), zap.String("run", info.RunID), zap.String("call", info.CallID), zap.Error(invalid))
	text := fmt.Sprintf("The function has completed, but its result is omitted because %v.", invalid)
	if tool.class == narrow.ReadOnly {
		return run.HostResult{}, failure.New(failure.KindMcpToolError, text, nil)
	}
	return run.HostResult{Text: text}, nil
}
