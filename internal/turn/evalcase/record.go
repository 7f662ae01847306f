package evalcase

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/internal/base/visible"
	"github.com/psych-systems/psych-go/internal/core/memories"
	"github.com/psych-systems/psych-go/internal/core/messagecontext"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/runmeta"
	"github.com/psych-systems/psych-go/internal/core/stale"
	"github.com/psych-systems/psych-go/internal/core/storedspec"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/internal/core/trust"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/turn/tooldefs"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/narrow"
)

// ErrUnsuitable is the cause of the error for a Run that cannot become a case.
var ErrUnsuitable = errors.New("the run cannot become a case")

func unsuitable(runID, why string) error {
	return failure.New(failure.KindInvalidArguments, fmt.Sprintf("run %s cannot become a case: %s", runID, why), ErrUnsuitable)
}

// Export returns the case file of a finished Run, which includes the calls of its sub-agents and programs. What it
// reads stays charged to the context's memory account.
func Export(ctx context.Context, store journal.Store, runID string) ([]byte, error) {
	r := &recorder{
		Case:           Case{Expect: DefaultExpect},
		definitions:    tooldefs.Reader{Store: store},
		capacity:       strictyaml.LargeSize,
		defined:        map[[2]string]bool{},
		memoryRecorder: memoryRecorder{known: map[[2]string]bool{}},
	}
	tooLarge := unsuitable(runID, fmt.Sprintf("it is larger than the %d MiB that a case may have", strictyaml.LargeSize>>20))
	err := r.addRun(ctx, runID, true)
	if errors.Is(err, runlog.ErrTooLarge) {
		return nil, tooLarge
	}
	if err != nil {
		return nil, err
	}
	data := r.YAML()
	if len(data) > strictyaml.LargeSize {
		return nil, tooLarge
	}
	return data, nil
}

// recorder builds a case from a tree of Runs.
type recorder struct {
	Case
	memoryRecorder
	definitions tooldefs.Reader
	// capacity is how many more bytes of records may be loaded.
	capacity int64
	// defined holds the server and the name of each tool in the case.
	defined map[[2]string]bool
	// startedBefore is how many calls of the root's current turn had started when its first unread message arrived.
	startedBefore int
}

func (r *recorder) note(text string) {
	if !slices.Contains(r.Notes, text) {
		r.Notes = append(r.Notes, text)
	}
}

func (r *recorder) addRun(ctx context.Context, id string, isRoot bool) error {
	records, err := runlog.LoadToEncode(ctx, r.definitions.Store, id, journal.DetailWhole, r.capacity)
	switch {
	case err != nil:
		return runstore.Failure(err)
	case len(records) == 0 && isRoot:
		return runlog.UnknownRun(id)
	case len(records) == 0:
		return nil // the sub-agent was never started
	}
	started, _ := records[0].Entry.(journal.RunStarted)
	if started.Client != "" {
		return unsuitable(id, "it is a gateway call, which uses no model")
	}
	if isRoot {
		finished, ok := records[len(records)-1].Entry.(journal.RunFinished)
		if !ok {
			return unsuitable(id, "it has not finished")
		}
		r.note(fmt.Sprintf("Recorded from %s of the Spec %s. Test it with: runtime eval SPEC FILE", id, started.Spec))
		if finished.State != journal.StateCompleted {
			r.note(fmt.Sprintf("The Run's state was %s. Edit the calls to those of a correct Run.", finished.State))
		}
	}
	version, err := storedspec.OfRun(ctx, "the Spec of run "+id, &started)
	if err != nil {
		return failure.New(failure.KindInternal, err.Error(), err)
	}
	if isRoot {
		r.Time = recordedTime(version, records[0])
		r.TimeZone = messagecontext.Zone(version, cmp.Or(started.TimeZone, version.TimeZone()))
	}
	definition := version.Spec()
	if r.ChangedFiles == nil && (definition.Files || definition.Memory != nil) {
		r.ChangedFiles = map[string]string{}
	}
	var log journal.State
	for _, record := range records {
		r.capacity -= runlog.Size(record)
		if isRoot {
			r.addInherited(record.Entry)
		}
		if turn, ok := record.Entry.(journal.TurnStarted); ok {
			if isRoot && turn.Turn == 1 {
				r.setTask(&log)
			}
			if turn.Turn == 1 {
				r.addShownMemory(&definition, &log, turn.Memory)
			}
			err = r.addTools(ctx, turn, definition.Tools)
		}
		if decision, ok := record.Entry.(journal.Resumed); ok && decision.Context != nil {
			r.note("The client changed its context during the Run. The case has its first instructions, and all of its tools.")
			r.addClientTools(decision.Context.Tools)
		}
		if message, ok := record.Entry.(journal.MessageReceived); ok && isRoot {
			typed, untrusted := typedPart(message.Input, message.TypedFrom, trust.RelayedMessage(message))
			r.Steering = append(r.Steering, Steering{
				AfterTurn:   log.Turn,
				Input:       message.Input,
				Attachments: caseParts(message.Attachments),
				Untrusted:   untrusted,
				Typed:       typed,
				Time:        recordedTime(version, record),
				TimeZone:    message.TimeZone,
			})
		}
		if isRoot {
			r.placeSteering(&log, record.Entry)
		}
		if err == nil {
			err = log.Apply(record)
		}
		if err != nil {
			return runstore.Failure(err)
		}
	}
	if isRoot && log.Turn == 0 {
		return unsuitable(id, "it ended before its tools were listed")
	}
	if isRoot {
		if err := r.markTyped(ctx, &log); err != nil {
			return runstore.Failure(err)
		}
	}
	calls, err := RunCalls(records)
	kinds := definition.ToolKinds()
	for i := 0; i < len(calls) && err == nil; i++ {
		call := &calls[i].Call
		r.addMemoryCall(&definition, call)
		if r.ChangedFiles != nil && call.Started != nil && call.Finished != nil && call.Finished.Outcome == journal.OutcomeOK {
			r.AddFileChange(r.ChangedFiles, call.Started.Name, call.Started.Arguments, call.Finished.Result)
		}
		r.addCall(call, kinds)
		if !isRoot && wasPutOff(call) { // the replay delivers the message during that wait
			r.Notes = slices.DeleteFunc(r.Notes, func(note string) bool { return note == lateForSubAgent })
		}
		if call.Started != nil && call.Started.Child != "" {
			err = r.addRun(ctx, call.Started.Child, false)
		}
	}
	return runstore.Failure(err)
}

// setTask copies what a Run starts from. log is its state just before the first turn.
func (r *recorder) setTask(log *journal.State) {
	started := log.Started
	history := log.Conversation
	r.Tenant = started.Scope.Tenant
	r.Principal = started.Scope.Principal
	r.Metadata = runmeta.WithoutBody(started.Metadata)
	r.Input = started.Input
	r.Attachments = caseParts(started.Attachments)
	r.Retry = started.Retries != ""
	r.Instructions = started.Instructions
	r.addClientTools(started.ClientTools)
	if !r.Retry {
		history = history[:len(history)-1]
	}
	for _, earlier := range history {
		message := Message{Role: string(earlier.Role), Text: earlier.Text, CallID: earlier.CallID, Failed: earlier.Failed}
		if earlier.Skill != nil {
			message.Skill = earlier.Skill.Name + "@" + earlier.Skill.Digest
		}
		if earlier.Role != model.RoleAssistant {
			message.Parts = binaryParts(earlier.Parts)
		}
		for _, call := range earlier.ToolCalls {
			message.ToolCalls = append(message.ToolCalls, ToolCall{call.ID, call.Name, JSON(call.Arguments)})
		}
		r.History = append(r.History, message)
	}
	r.addBranchWrites(log.Conversation)
	r.Labels = memories.LabelNames(log.Labels)
}

// addTools adds the tools of a turn. If a definition changed during the Run, the case has the first one.
func (r *recorder) addTools(ctx context.Context, turn journal.TurnStarted, hostTools []string) error {
	for i, offered := range turn.Servers {
		set, err := r.definitions.Server(ctx, turn, i)
		if err != nil {
			return err
		}
		isNew := !slices.ContainsFunc(r.Servers, func(server Server) bool { return server.Name == offered.Name })
		server := r.server(offered.Name)
		if isNew {
			server.Needs = offered.Needs
		}
		if offered.Reachable || isNew {
			server.Unavailable = offered.Reason
		}
		if set != nil && offered.Reachable {
			server.Description = cmp.Or(server.Description, set.Description)
			for _, tool := range set.Tools {
				r.define(offered.Name, tool)
			}
		}
	}
	others, err := r.definitions.Others(ctx, turn)
	for _, tool := range cmp.Or(others, &tooldefs.Set{}).Tools {
		if slices.Contains(hostTools, tool.Name) {
			r.define("", tool)
		}
	}
	for _, tool := range turn.Tools {
		if tool.Server != "" || slices.Contains(hostTools, tool.Name) {
			r.defineByName(tool.Server, cmp.Or(tool.Tool, tool.Name), tool.Class)
		}
	}
	return err
}

// server returns a server of the case, which it adds if necessary.
func (r *recorder) server(name string) *Server {
	i := slices.IndexFunc(r.Servers, func(server Server) bool { return server.Name == name })
	if i < 0 {
		i = len(r.Servers)
		r.Servers = append(r.Servers, Server{Name: name})
	}
	return &r.Servers[i]
}

// define adds a tool unless the case has it. server is "" for a host tool.
func (r *recorder) define(server string, tool tooldefs.Tool) {
	key := [2]string{server, tool.Name}
	list := &r.HostTools
	if r.defined[key] {
		return
	}
	r.defined[key] = true
	if server != "" {
		list = &r.server(server).Tools
	}
	*list = append(*list, Tool{
		Name:        tool.Name,
		Class:       tool.Class,
		Idempotent:  tool.Idempotent,
		Description: tool.Description,
		InputSchema: JSON(tool.OwnSchema()),
	})
}

// markUnannotated notes that a server's tool has no annotations. Only the start of a call records that.
func (r *recorder) markUnannotated(server, name string) {
	tools := r.server(server).Tools
	if i := slices.IndexFunc(tools, func(tool Tool) bool { return tool.Name == name }); i >= 0 {
		tools[i].Unannotated = true
	}
}

// defineByName adds a tool whose definition may not have been recorded.
func (r *recorder) defineByName(server, name, class string) {
	if !r.defined[[2]string{server, name}] {
		r.note("The Run did not record its tools' definitions. Add each description and input_schema below.")
		r.define(server, tooldefs.Tool{Name: name, Class: class})
	}
}

// addCall adds a call. It skips one that the gate rejected. Of a call that an evaluation executes itself, such as a
// sub-agent's, it adds only an approver's decision.
func (r *recorder) addCall(call *journal.Call, kinds toolkind.Set) {
	finished := cmp.Or(call.Finished, &journal.ToolCallFinished{})
	started := call.Started
	denied := call.Decision != nil && !call.Decision.Approved
	recorded := Call{Tool: finished.Name, Arguments: RequestedArguments(call)}
	server := finished.Server
	tool := finished.Tool
	class := finished.Class
	if started != nil {
		recorded.Tool = started.Name
		server = started.Server
		tool = started.Tool
		class = started.Class
	}
	kind := toolkind.Get(kinds.Of(server, recorded.Tool))
	isUnsent := finished.Outcome == journal.OutcomeRefused && (finished.NewSession != "" || finished.Rule == stale.ByMessage)
	isPutOff := wasPutOff(call)
	switch {
	case started == nil && !denied && !isPutOff, kind.Eval == toolkind.Executed && started != nil && call.Approval == nil:
		return
	case isUnsent && !isPutOff:
		return
	case kind.Kind == toolkind.Connect: // the decision is about the server that the arguments name
	case kind.Eval != toolkind.Recorded:
		recorded.Arguments = "" // the wording varies, so these calls get their entries in order
	case kind.Remote || kind.Kind == toolkind.Host:
		r.defineByName(server, cmp.Or(tool, recorded.Tool), class)
	}
	if started != nil && started.Unannotated {
		r.markUnannotated(server, tool)
	}
	if kind.Kind == toolkind.SubAgent && !slices.Contains(r.Agents, recorded.Tool) {
		r.Agents = append(r.Agents, recorded.Tool)
	}
	recorded.Untrusted = kind.Kind == toolkind.AskUser && call.Decision != nil && !denied && !call.Decision.Typed
	if call.Edit != nil {
		recorded.Edited = JSON(call.Edit.Arguments)
	}
	switch {
	case isPutOff:
		recorded.Outcome = PutOff
	case denied && (started == nil || kind.Eval == toolkind.InOrder):
		recorded.Outcome = Denied
		recorded.Result = call.Decision.Why
	case kind.Eval != toolkind.Executed:
		result := withoutSavedNote(*finished)
		recorded.Result = result.Result
		recorded.Structured = JSON(result.Structured)
		recorded.Parts = binaryParts(result.Parts)
		if finished.Outcome != journal.OutcomeOK {
			recorded.Outcome = string(finished.Outcome)
		} else if recorded.Result == visible.UnescapeString(string(recorded.Structured)) && recorded.Parts == nil {
			recorded.Result = "" // that is the default, and an author would have to edit both copies
		}
	}
	r.Calls = append(r.Calls, recorded)
}

// addClientTools adds the tools whose names the case lacks.
func (r *recorder) addClientTools(tools []journal.ClientTool) {
	for _, tool := range tools {
		if !slices.ContainsFunc(r.ClientTools, func(known Tool) bool { return known.Name == tool.Name }) {
			recorded := Tool{Name: tool.Name, Description: tool.Description, InputSchema: JSON(tool.InputSchema)}
			if tool.ReadOnly {
				recorded.Class = string(narrow.ReadOnly)
			}
			r.ClientTools = append(r.ClientTools, recorded)
		}
	}
}
