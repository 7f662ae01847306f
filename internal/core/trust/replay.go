package trust

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/base/visible"
	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/fileref"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/storedspec"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/spec"
)

// A2AKeyPrefix starts the idempotency key of every message that arrives over A2A.
const A2AKeyPrefix = "a2a:"

// Relayed reports whether a Run's input came over A2A or MCP, so that another agent may have written it.
func Relayed(run *journal.RunStarted) bool {
	return run.Relayed || run.AgentClient.Spec != "" || strings.HasPrefix(run.Key, A2AKeyPrefix)
}

// RelayedMessage is like [Relayed], for a steering message.
func RelayedMessage(message journal.MessageReceived) bool {
	return strings.HasPrefix(message.Key, A2AKeyPrefix)
}

// definition is what a replay needs of a Run's Spec.
type definition struct {
	version, instructions string
	kinds                 toolkind.Set
	// sendsFiles means that a server has send_files.
	sendsFiles bool
}

// update makes d describe the Spec of a Run. If that does not parse, no process can execute the Run.
func (d *definition) update(ctx context.Context, run *journal.RunStarted) {
	if d.version == run.Version && d.kinds != nil {
		return
	}
	*d = definition{version: run.Version}
	// A cancelled wait for memory must not pass for a Spec without tools, because the result is cached.
	if version, err := storedspec.OfRun(context.WithoutCancel(ctx), run.Spec, run); err == nil {
		d.instructions = version.Spec().Instructions
		d.kinds = version.Spec().ToolKinds()
		d.sendsFiles = slices.ContainsFunc(version.Spec().MCPServers, func(server spec.Server) bool { return server.SendFiles })
	}
}

// cursor is the state of the replay of one Run.
type cursor struct {
	id        string
	startedAt time.Time
	seq       int64
	finished  bool
	// queued means that no model has seen the Run's messages, and none will if it finishes now.
	queued bool
	spec   definition
	// unread holds the user's messages that the next turn shows.
	unread []entry
	// owner is the process that executes the Run.
	owner string
	// open holds the calls that have started and not finished, by ID.
	open map[string]openCall
	// held holds results until the running sub-agents have finished, because one of those may have stored what a result contains.
	held []entry
}

type openCall struct {
	tool gate.Tool
	// options holds the [visibleCharacters] of the answers that the model suggested in ask_user.
	options []string
	// typed means that the user wrote the answer.
	typed bool
	child string
}

// step applies the next record of c's Run, and returns the texts that it adds.
func (r Reader) step(ctx context.Context, c *cursor, record journal.Record) (added []entry, err error) {
	now := c.stampOf(record)
	switch e := record.Entry.(type) {
	case journal.RunStarted:
		c.spec.update(ctx, &e)
		c.startedAt = record.At
		c.queued = e.Queued
		c.open = map[string]openCall{}
		if !Relayed(&e) && e.Parent == nil && e.Client == "" && e.Retries == "" {
			c.unread = textsOfMessage(e.Input, e.TypedFrom)
		}
	case journal.MessageReceived:
		if !RelayedMessage(e) {
			c.unread = append(c.unread, textsOfMessage(e.Input, e.TypedFrom)...)
		}
	case journal.HistoryJoined:
		c.queued = false
	case journal.TurnStarted:
		added = c.read()
		if e.Memory != nil {
			added = append(added, entry{kind: other, tool: filename.Memory + "MEMORY.md", text: e.Memory.Text})
		}
	case journal.RunFinished:
		c.finished = true
		if !c.queued {
			added = c.read() // a follow-up inherits them
		}
	case journal.ModelCallFinished:
		for _, call := range e.ToolCalls {
			added = append(added, entry{kind: argued, text: flatten(call.Arguments), stamp: now})
		}
	case journal.Resumed:
		if call, isOpen := c.open[e.CallID]; isOpen {
			call.typed = e.Typed
			c.open[e.CallID] = call
		}
		if len(e.Arguments) > 0 {
			added = []entry{{kind: argued, text: flatten(string(e.Arguments)), stamp: now}}
		}
	case journal.ToolCallStarted:
		if added, err = r.sentTexts(ctx, e.SentFiles, now, new(0)); err != nil {
			return nil, err
		}
		c.start(e)
		if e.ParentCallID != "" {
			added = append(added, entry{kind: argued, text: flatten(string(e.Arguments)), stamp: now})
		}
	case journal.ToolCallFinished:
		if added, err = r.finish(ctx, c, e.Rendered(), now); err != nil {
			return nil, err
		}
	}
	c.seq = record.Seq
	return added, nil
}

// textsOfMessage returns the texts of a user's message. A chat client may put retrieved passages before what the user
// typed, which then starts at the byte typedFrom.
func textsOfMessage(input string, typedFrom int) []entry {
	if typedFrom <= 0 {
		return []entry{{kind: typed, text: input}}
	}
	typedFrom = min(typedFrom, len(input))
	return []entry{
		{kind: other, tool: "the passages before a message", text: input[:typedFrom]},
		{kind: typed, text: input[typedFrom:], offset: typedFrom},
	}
}

func (c *cursor) read() []entry {
	added := c.unread
	c.unread = nil
	return added
}

func (c *cursor) start(e journal.ToolCallStarted) {
	call := openCall{tool: gate.NewTool(e.Name, e.Server, e.Tool, "").In(c.spec.kinds), child: e.Child}
	if call.tool.Kind == toolkind.AskUser {
		for _, option := range gjson.GetBytes(e.Arguments, "options").Array() {
			call.options = append(call.options, visibleCharacters(option.Str))
		}
	}
	c.open[e.CallID] = call
}

// finish changes c only if it succeeds.
func (r Reader) finish(ctx context.Context, c *cursor, e journal.ToolCallFinished, now stamp) (added []entry, err error) {
	call, started := c.open[e.CallID]
	if !started {
		return nil, nil
	}
	if call.child != "" {
		if added, err = r.readTree(ctx, tree{root: call.child, withResults: true}); err != nil {
			return nil, err
		}
	}
	delete(c.open, e.CallID)
	result := entry{kind: other, tool: e.Name, text: e.Result, stamp: now}
	succeeded := e.Outcome == journal.OutcomeOK
	switch {
	case succeeded && call.tool.Kind == toolkind.AskUser && call.typed && !slices.Contains(call.options, visibleCharacters(e.Result)):
		result.kind = typed
	case succeeded && r.Rules.Trusts(call.tool):
		result.kind = vouched
	}
	if result.kind != typed {
		result.text = resultText(e)
	}
	c.held = append(c.held, result)
	for _, open := range c.open {
		if open.child != "" {
			return added, nil
		}
	}
	added = append(added, c.held...)
	c.held = nil
	return added, nil
}

func resultText(e journal.ToolCallFinished) string {
	text := flatten(e.Result)
	isRepeat := string(e.Structured) == e.Result || string(visible.Unescape(e.Structured)) == e.Result
	if len(e.Structured) > 0 && !isRepeat {
		text += flatten(string(e.Structured))
	}
	return text
}

// Evaluation is implemented by the store of an evaluation, whose Run has a history but no earlier Runs.
type Evaluation interface {
	// TypedHistory returns what the user typed of each message in that history.
	TypedHistory() []string
}

// inherit adds the texts of a history whose Runs are not in the store, because it was imported or they were deleted.
// Nothing in it is trusted, except in an evaluation.
func (r Reader) inherit(l *line, history []model.Message, evaluation Evaluation) {
	var typedTexts []string
	if evaluation != nil {
		typedTexts = evaluation.TypedHistory()
	}
	tools := map[string]gate.Tool{}
	for i, message := range history {
		for _, call := range message.ToolCalls {
			tool := targetOf(call).In(l.tip.spec.kinds)
			// A history lacks the calls that a program or a sub-agent made, and the content of the files that were sent.
			sentFiles := l.tip.spec.sendsFiles && len(fileref.Find([]byte(call.Arguments))) > 0
			lost := evaluation == nil && (tool.Kind == toolkind.RunCode || tool.Kind == toolkind.SubAgent || sentFiles)
			l.ledger.add(entry{kind: argued, text: flatten(call.Arguments), lost: lost})
			tools[call.ID] = tool
		}
		switch tool := tools[message.CallID]; {
		case i < len(typedTexts) && typedTexts[i] != "":
			l.ledger.add(entry{kind: typed, text: typedTexts[i]})
		case message.Role != model.RoleTool:
		case evaluation != nil && !message.Failed && message.Full == nil && r.Rules.Trusts(tool):
			l.ledger.add(entry{kind: vouched, tool: tool.Public, text: flatten(message.Text)})
		default:
			l.ledger.add(entry{kind: other, tool: cmp.Or(tool.Public, "an earlier result"), text: flatten(message.Text)})
		}
	}
}

func targetOf(call model.ToolCall) gate.Tool {
	if call.Name != narrow.CallTool {
		return gate.NewTool(call.Name, "", "", "")
	}
	server := gjson.Get(call.Arguments, "server").Str
	name := gjson.Get(call.Arguments, "tool").Str
	return gate.NewTool(narrow.PublicName(server, name), server, name, "")
}
