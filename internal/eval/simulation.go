package eval

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/psych-systems/psych-go/actors/run"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/async"
	"github.com/psych-systems/psych-go/internal/base/panics"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/mcp/processlimit"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/turn/evalcase"
	"github.com/psych-systems/psych-go/internal/turn/offer"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/spec"
)

// maxConcurrentCalls limits the calls of servers' tools that a simulation answers concurrently.
const maxConcurrentCalls = 64

// Simulation replaces a runtime's connection pool and host tools. It implements testhook.Simulation.
type Simulation struct {
	Servers []evalcase.Server
	Hosts   []offer.HostTool
	// Answer returns the result of a call, by the tool's public name. Its context identifies the call; see
	// [toolcall.InfoFrom].
	Answer func(ctx context.Context, scope messages.Scope, tool string, arguments json.RawMessage) (run.HostResult, error)
	// Omits means that a server's results from Answer are filtered by the Spec's omit. A case's are not, because they stand for
	// what the model has read.
	Omits bool
	// OnUndefined, if not nil, receives the error for a server that Servers lacks.
	OnUndefined func(message string)

	store journal.Store
	work  *async.Group
	// loggedIn holds the aliases of the servers that the user has connected during the trial.
	loggedIn sync.Map
}

// Offered implements [run.Hosts].
func (s *Simulation) Offered(names []string) (tools []offer.HostTool) {
	for _, name := range names {
		if i := slices.IndexFunc(s.Hosts, func(tool offer.HostTool) bool { return tool.Name == name }); i >= 0 {
			tools = append(tools, s.Hosts[i])
		}
	}
	return tools
}

// Call implements [run.Hosts].
func (s *Simulation) Call(ctx context.Context, scope messages.Scope, name string, arguments json.RawMessage) (run.HostResult, error) {
	return s.Answer(ctx, scope, name, arguments)
}

// TargetInRun implements [run.Targets]. The target has neither a URL nor a credential.
func (*Simulation) TargetInRun(_ context.Context, _ *journal.RunStarted, server spec.Server, _ string) (*messages.Target, error) {
	return &messages.Target{Server: server.Name}, nil
}

// Reload implements [run.Targets]. A simulated server has no credentials to reload.
func (*Simulation) Reload(context.Context, messages.Scope, spec.Server) {}

// ConversationSession implements [run.Targets]. A simulated server keeps no sessions, so any name will do.
func (*Simulation) ConversationSession(_ context.Context, runID string, _ *journal.RunStarted) (string, error) {
	return runID, nil
}

// WaitsForStart implements [run.Targets]. A simulated server responds immediately.
func (*Simulation) WaitsForStart(*messages.Target) bool { return false }

// BookProcesses implements [run.Targets]. A simulated server has no process.
func (*Simulation) BookProcesses(processlimit.Request) processlimit.Booking {
	return processlimit.Booking{}
}

// reply is a message for the Run that made a call.
type reply struct {
	to   *actor.PID
	done *messages.CallDone
}

// Receive implements [actor.Actor].
func (s *Simulation) Receive(ctx actor.Context) {
	switch message := ctx.Message().(type) {
	case *actor.Started:
		s.work = async.NewGroup(ctx, maxConcurrentCalls)
	case *actor.Restarting, *actor.Stopping:
		s.work.Close()
	case *messages.GetCatalogue:
		snapshot, err := s.list(message.GetTarget().GetServer())
		ctx.Respond(&messages.Catalogue{RequestId: message.GetRequestId(), Snapshot: snapshot, Failure: messages.FailureOf(err)})
	case *messages.CallTool:
		s.call(ctx.Sender(), message)
	case *async.Done:
		if own, current := s.work.Take(message); current {
			ctx.Send(own.(reply).to, own.(reply).done)
		}
	}
}

func (s *Simulation) list(alias string) (*messages.Snapshot, error) {
	server, found := s.server(alias)
	if !found {
		message := fmt.Sprintf("the case does not define the server %q; add it under servers", alias)
		if s.OnUndefined != nil {
			s.OnUndefined(message)
		}
		return nil, failure.New(failure.KindMcpServerUnreachable, message, nil)
	}
	if server.Unavailable != "" {
		return nil, failure.New(failure.KindMcpServerUnreachable, server.Unavailable, nil)
	}
	snapshot := &messages.Snapshot{Version: 1, Etag: alias, Instructions: server.Description}
	for _, tool := range server.Tools {
		snapshot.Tools = append(snapshot.Tools, &messages.Tool{
			Name:         tool.Name,
			Description:  tool.Description,
			InputSchema:  []byte(tool.InputSchema),
			Class:        tool.Class,
			Idempotent:   tool.Idempotent,
			OtherMembers: otherMembers(tool),
			Chars:        int64(utf8.RuneCountInString(tool.Name+tool.Description) + rawjson.Chars([]byte(tool.InputSchema))),
		})
	}
	return snapshot, nil
}

// otherMembers returns the members of a tool's definition that tell a Run whether it has annotations. The
// hints themselves are in the tool's class.
func otherMembers(tool evalcase.Tool) []byte {
	if tool.Unannotated {
		return nil
	}
	return []byte(`{"annotations":{}}`)
}

func (s *Simulation) call(sender *actor.PID, call *messages.CallTool) {
	async.Go(s.work, max(time.Until(time.UnixMilli(call.GetDeadlineUnixMs())), time.Millisecond),
		func(ctx context.Context) (run.HostResult, error) {
			started, err := runstore.Start(ctx, s.store, call.GetRunId())
			if started == nil {
				return run.HostResult{}, cmp.Or(err, runlog.UnknownRun(call.GetRunId()))
			}
			ctx = toolcall.WithInfo(ctx, toolcall.Info{RunID: call.GetRunId(), CallID: call.GetCallId(), Metadata: started.Metadata})
			arguments, _ := toolcall.Arguments(call)
			return s.Answer(ctx, started.Scope, narrow.PublicName(call.GetTarget().GetServer(), call.GetTool()), arguments)
		},
		func(result run.HostResult, err error) any {
			done := callDone(call.GetCallId(), result, err)
			if s.Omits {
				done.Result = withoutOmitted(done.GetResult(), call.GetOmit())
			}
			return reply{sender, done}
		})
}

// callDone returns the message with which a connection would report a result.
func callDone(callID string, result run.HostResult, err error) *messages.CallDone {
	done := &messages.CallDone{CallId: callID, Sent: true}
	switch {
	case err == nil:
		done.Result = &messages.ToolResult{Text: result.Text, Structured: result.Structured}
		for _, part := range result.Parts {
			done.Result.Parts = append(done.Result.Parts, &messages.ContentPart{
				Text:      part.Text,
				Data:      part.Data,
				MediaType: part.MediaType,
				Name:      part.Name,
			})
		}
	case failure.KindOf(err) == failure.KindOutcomeUnknown:
		done.Failure = messages.FailureOf(err)
	case errors.Is(err, panics.ErrDidNotReturn): // the fake of a server's tool has crashed
		done.Failure = messages.FailureOf(failure.New(failure.KindOutcomeUnknown, journal.UnknownResult, err))
	default:
		done.Result = &messages.ToolResult{IsError: true, Text: err.Error()}
	}
	return done
}
