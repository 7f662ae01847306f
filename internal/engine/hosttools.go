package engine

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/actors/run"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/hostcall"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/turn/offer"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/narrow"
)

// HostTool is a tool that a Go function of the program implements.
type HostTool struct {
	Definition offer.HostTool
	Call       func(ctx context.Context, scope messages.Scope, arguments json.RawMessage) (run.HostResult, error)
	// Unenforced lists the fields of the input whose enum the schema does not enforce; [New] logs them.
	Unenforced []string
	// Err is why the tool cannot be used; [New] reports it.
	Err error
}

// ResultError reports that a tool's function has succeeded, but its result cannot be given to a model.
type ResultError struct{ Err error }

func (e *ResultError) Error() string { return e.Err.Error() }

// hosts holds the registered host tools, and calls them.
type hosts struct {
	byName  map[string]HostTool
	logger  *zap.Logger
	running hostcall.Running
}

func newHosts(tools []HostTool, logger *zap.Logger) (*hosts, error) {
	registered := make(map[string]HostTool, len(tools))
	for _, tool := range tools {
		if tool.Err != nil {
			return nil, tool.Err
		}
		if tool.Definition.Timeout < 0 {
			return nil, failure.New(failure.KindInvalidArguments,
				fmt.Sprintf("the host tool %q has the negative timeout %s", tool.Definition.Name, tool.Definition.Timeout), nil)
		}
		if _, twice := registered[tool.Definition.Name]; twice {
			return nil, failure.New(failure.KindNameConflict,
				fmt.Sprintf("the host tool %q is registered twice", tool.Definition.Name), nil)
		}
		registered[tool.Definition.Name] = tool
		if len(tool.Unenforced) > 0 {
			logger.Warn("an enum is not enforced, because it is inside a type with its own UnmarshalJSON; check the value in that method, or use WithSchema",
				zap.String("tool", tool.Definition.Name), zap.Strings("fields", tool.Unenforced))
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
			offered = append(offered, tool.Definition)
		}
	}
	return offered
}

// Call implements [run.Hosts].
func (h *hosts) Call(ctx context.Context, scope messages.Scope, name string, arguments json.RawMessage) (run.HostResult, error) {
	tool := h.byName[name]
	info, _ := toolcall.InfoFrom(ctx)
	defer h.running.Add(name, info)()
	result, err := tool.Call(ctx, scope, slices.Clone(arguments))
	invalid, isInvalid := errors.AsType[*ResultError](err)
	if !isInvalid {
		return result, err
	}
	h.logger.Error("the result of a host tool is omitted",
		zap.String("tool", name), zap.String("run", info.RunID), zap.String("call", info.CallID), zap.Error(invalid))
	text := fmt.Sprintf("The function has completed, but its result is omitted because %v.", invalid)
	if tool.Definition.Class == narrow.ReadOnly {
		return run.HostResult{}, failure.New(failure.KindMcpToolError, text, nil)
	}
	return run.HostResult{Text: text}, nil
}
