package psych

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"time"

	"github.com/psych-systems/psych-go/actors/run"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/schemacheck"
	"github.com/psych-systems/psych-go/internal/base/typeschema"
	"github.com/psych-systems/psych-go/internal/core/content"
	"github.com/psych-systems/psych-go/internal/core/runmeta"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/engine"
	"github.com/psych-systems/psych-go/internal/turn/offer"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/narrow"
)

// HostTool is a tool that is implemented by a Go function; see [NewTool].
type HostTool struct{ registered engine.HostTool }

// ReadOnly marks a tool that changes nothing.
func (t HostTool) ReadOnly() HostTool {
	t.registered.Definition.Class = narrow.ReadOnly
	return t
}

// Destructive marks a tool whose effects cannot be undone.
func (t HostTool) Destructive() HostTool {
	t.registered.Definition.Class = narrow.Destructive
	return t
}

// Uninterruptible marks a tool that keeps running when its Run is cancelled. The Run waits
// for the result and records it, unless its deadline or a timeout from [HostTool.WithTimeout] expires.
func (t HostTool) Uninterruptible() HostTool {
	t.registered.Definition.Uninterruptible = true
	return t
}

// WithTimeout limits each call of the tool; 0 removes the limit. Regardless of it, a call is abandoned shortly before
// the Run's deadline, so that the model can respond, unless the tool is [HostTool.Uninterruptible].
//
// When a call times out, its context is cancelled and its result is discarded. The outcome is "error" for a read-only
// tool, and otherwise "unknown". The Run then rejects calls of the tool until the function has returned.
func (t HostTool) WithTimeout(timeout time.Duration) HostTool {
	t.registered.Definition.Timeout = timeout
	return t
}

// WithSchema replaces the input schema that [NewTool] derived. schema is JSON text, as a string or []byte, or a value
// that encodes to it, such as a json.RawMessage or a map. It must have the type "object". Arguments are validated
// against it, and then decoded into the function's input with encoding/json. [New] reports an invalid schema.
func (t HostTool) WithSchema(schema any) HostTool {
	tool := &t.registered
	encoded, err := encodeInputSchema(schema)
	tool.Definition.InputSchema = encoded
	tool.Unenforced = nil
	tool.Err = nil
	if err != nil {
		tool.Err = failure.New(failure.KindSpecInvalid, fmt.Sprintf("host tool %q has an invalid schema: %v", tool.Definition.Name, err), err)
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
	schema, err := typeschema.Input(reflect.TypeFor[In]())
	tool := engine.HostTool{
		Definition: offer.HostTool{Name: name, Description: description, InputSchema: schema, Class: narrow.Write},
		Unenforced: typeschema.UnenforcedEnums(reflect.TypeFor[In]()),
	}
	if err != nil {
		tool.Err = failure.New(failure.KindSpecInvalid,
			fmt.Sprintf("host tool %q has an unsupported input type: %v", name, err), err)
	}
	tool.Call = func(ctx context.Context, scope Scope, arguments json.RawMessage) (run.HostResult, error) {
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
			return run.HostResult{}, &engine.ResultError{Err: err}
		}
		return result, nil
	}
	return HostTool{tool}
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
