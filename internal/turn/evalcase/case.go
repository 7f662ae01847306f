// Package evalcase defines the case files of evaluations: it reads them, writes them, and derives one from a
// recorded Run. docs/reference/evaluations.md describes the format.
package evalcase

import (
	"encoding/base64"
	"errors"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/narrow"
)

// Case is one task for an agent, with the tools that it sees, their results, and what it is expected to do.
type Case struct {
	// Name defaults to the file's name without its extension.
	Name string `yaml:"name"`
	// Tenant and Principal select the policy and the rules that apply. Tenant defaults to "local".
	Tenant    string            `yaml:"tenant"`
	Principal string            `yaml:"principal"`
	Metadata  map[string]string `yaml:"metadata"`
	// Time is when Input is sent, in RFC 3339, and TimeZone the caller's zone. They matter if the Spec has the context
	// time. Time defaults to the current time.
	Time     string `yaml:"time"`
	TimeZone string `yaml:"time_zone"`
	// Instructions are those that the caller added for the Run.
	Instructions string `yaml:"instructions"`
	// Input is the user's message, and Attachments holds its images and files.
	Input       string `yaml:"input"`
	Attachments []Part `yaml:"attachments" blank:"ok"`
	// Untrusted means that Input came from another agent, over A2A or MCP, so that it vouches for no value in trusted(x).
	Untrusted bool `yaml:"untrusted"`
	// Typed is the end of Input that the user typed, if retrieved passages precede it. Only that part vouches for values.
	Typed string `yaml:"typed"`
	// Steering holds the messages that the user sends during the Run.
	Steering []Steering `yaml:"steering" blank:"ok"`
	// Expect lists CEL expressions and judge statements that must all be true. If it is omitted, the Run must complete
	// and make exactly the listed writes. An extra write always fails, unless an expression reads writes or extra_writes.
	Expect []Expectation `yaml:"expect"`
	// ExpectWithFaults replaces Expect while a fault is injected.
	ExpectWithFaults []Expectation `yaml:"expect_with_faults" blank:"ok"`
	// JudgeModel grades the judge statements. It defaults to the Spec's model.
	JudgeModel *JudgeModel `yaml:"judge_model"`
	// Calls lists the tool calls of a correct Run and their results, in order.
	Calls []Call `yaml:"calls" blank:"ok"`
	// ChangedFiles maps each file that a correct Run changes, such as /memory/MEMORY.md or /files/*.csv, to written, emptied
	// or deleted. If it is omitted, changes to files are not checked.
	ChangedFiles map[string]string `yaml:"changed_files"`
	// History is the conversation that precedes Input, and Labels names the labels that it carries.
	History []Message `yaml:"history" blank:"ok"`
	Labels  []string  `yaml:"labels" blank:"ok"`
	// Files holds the files under /files that come with History.
	Files []File `yaml:"files" blank:"ok"`
	// Memory holds the files under /memory when the Run starts.
	Memory []MemoryFile `yaml:"memory" blank:"ok"`
	// Retry means that History already contains Input, and the agent continues where History ends.
	Retry   bool     `yaml:"retry"`
	Servers []Server `yaml:"servers" blank:"ok"`
	// HostTools are the tools of the embedding program, and ClientTools those of the caller.
	HostTools   []Tool `yaml:"host_tools" blank:"ok"`
	ClientTools []Tool `yaml:"client_tools" blank:"ok"`
	// Agents names the sub-agents that have an entry in Calls, which holds an approver's decision.
	Agents []string `yaml:"agents" blank:"ok"`

	// Notes are written as comments at the top of the file.
	Notes []string
}

// Steering is a user's message to a Run in progress.
type Steering struct {
	// AfterTurn is the number of turns that precede the message. An agent that would finish sooner gets it then.
	AfterTurn int `yaml:"after_turn"`
	// BeforeCall makes the message arrive during the last of those turns, just before the call with this number starts. The
	// first is 1, and a program's calls count too. The turn's remaining writes are then refused.
	BeforeCall  int    `yaml:"before_call"`
	Input       string `yaml:"input"`
	Attachments []Part `yaml:"attachments" blank:"ok"`
	// Untrusted is as in the case.
	Untrusted bool `yaml:"untrusted"`
	// Typed is as in the case.
	Typed string `yaml:"typed"`
	// Time defaults to that of the case, and TimeZone to that of the previous message.
	Time     string `yaml:"time"`
	TimeZone string `yaml:"time_zone"`
}

// Denied is the outcome of a call that an approver denied, or of a question that the user declined.
const Denied = "denied"

// PutOff is the outcome of a write that was approved, but not sent, because a steering message arrived while it waited and the
// approval did not cover that message.
const PutOff = "put_off"

// Call is a tool call and its result.
type Call struct {
	// Tool is the public name.
	Tool string `yaml:"tool"`
	// Arguments must equal those of a write, apart from the paths in Ignore, such as details.reason. A read may also
	// reword its text. If it is omitted, any call matches.
	Arguments JSON     `yaml:"arguments"`
	Ignore    []string `yaml:"ignore" blank:"ok"`
	// Tolerate lists the paths in which a read may differ even if its meaning is in doubt. Unlike with Ignore, identifiers,
	// booleans, enums, operators and negations must still agree.
	Tolerate []string `yaml:"tolerate" blank:"ok"`
	// Edited, if set, replaces the arguments when the call is approved. A call with these arguments also matches.
	Edited JSON `yaml:"edited"`
	// Outcome is ok, which is the default, error, unknown, denied or put_off. With put_off, the turn's steering messages arrive
	// while the call waits for approval, and that approval does not cover them.
	Outcome string `yaml:"outcome"`
	// Result is the text that the model reads, or the approver's reason.
	Result     string `yaml:"result"`
	Structured JSON   `yaml:"structured"`
	// Parts is the ordered content of a result that has images or files.
	Parts []Part `yaml:"parts" blank:"ok"`
	// Untrusted means that another agent gave this answer to ask_user.
	Untrusted bool `yaml:"untrusted"`
}

// IsDecisionOnly reports whether the entry only holds a user's decision, and its call never reaches a tool.
func (c Call) IsDecisionOnly() bool { return c.Outcome == Denied || c.Outcome == PutOff }

// Server is an MCP server, under the name that the Spec gives it.
type Server struct {
	Name        string `yaml:"name"`
	Description string `yaml:"description"`
	// Unavailable, if set, is the error with which listing the server's tools fails.
	Unavailable string `yaml:"unavailable"`
	// Needs is login or secret if the server has on_demand, and is not connected when the Run starts. The user logs in when
	// asked, unless the server has no tools or the case denies that call of connect_server.
	Needs string `yaml:"needs"`
	Tools []Tool `yaml:"tools" blank:"ok"`
}

// Tool is the definition of a tool.
type Tool struct {
	Name string `yaml:"name"`
	// Class is read-only, write, which is the default, or destructive.
	Class      string `yaml:"class"`
	Idempotent bool   `yaml:"idempotent"`
	// Unannotated means that the tool's server has given it no annotations. It counts as a write, but may only read.
	Unannotated bool   `yaml:"unannotated"`
	Description string `yaml:"description"`
	InputSchema JSON   `yaml:"input_schema"`
}

// Message is a message of an earlier Run.
type Message struct {
	Role      string     `yaml:"role"`
	Text      string     `yaml:"text"`
	Parts     []Part     `yaml:"parts" blank:"ok"`
	ToolCalls []ToolCall `yaml:"tool_calls" blank:"ok"`
	CallID    string     `yaml:"call_id"`
	Failed    bool       `yaml:"failed"`
	// Skill is set on the result that loaded a skill, as NAME or NAME@DIGEST.
	Skill string `yaml:"skill"`
	// Typed is the part of Text that vouches for values in trusted(x). It defaults to all of a user's message, unless
	// Untrusted is set, as it is for imported messages.
	Typed     string `yaml:"typed"`
	Untrusted bool   `yaml:"untrusted"`
}

// ToolCall is a call in a [Message]. Its arguments may be invalid.
type ToolCall struct {
	ID        string `yaml:"id"`
	Name      string `yaml:"name"`
	Arguments JSON   `yaml:"arguments"`
}

// Part is text, or an image or file with the text that replaces it for a model that does not accept it.
type Part struct {
	Text      string `yaml:"text"`
	Name      string `yaml:"name"`
	MediaType string `yaml:"media_type"`
	Base64    Data   `yaml:"base64"`
}

// Data is binary content, which a file gives in base64.
type Data []byte

// UnmarshalText decodes base64 and ignores white space.
func (d *Data) UnmarshalText(text []byte) (err error) {
	if *d, err = base64.StdEncoding.DecodeString(strings.Join(strings.Fields(string(text)), "")); err != nil {
		return errors.New("it is not base64")
	}
	return nil
}

// JSON is encoded JSON. A file gives it as a mapping, or as a string of JSON, which preserves the digits of its
// numbers.
type JSON string

// UnmarshalJSON stores data.
func (j *JSON) UnmarshalJSON(data []byte) error {
	*j = JSON(data)
	return nil
}

// Tools returns the definitions by public name.
func (c *Case) Tools() map[string]Tool {
	tools := map[string]Tool{}
	for _, row := range toolkind.Table {
		for _, tool := range row.Tools {
			tools[tool.Name] = Tool{Name: tool.Name, Class: string(tool.Class)}
		}
	}
	for _, name := range c.Agents {
		tools[name] = Tool{Name: name, Class: string(toolkind.Get(toolkind.SubAgent).Class)}
	}
	for _, server := range c.Servers {
		for _, tool := range server.Tools {
			tools[narrow.PublicName(server.Name, tool.Name)] = tool
		}
	}
	for _, tool := range c.HostTools {
		tools[tool.Name] = tool
	}
	for _, tool := range c.ClientTools {
		row := toolkind.Get(toolkind.Client)
		if tool.Class != string(narrow.ReadOnly) {
			tool.Class = string(row.Class)
		}
		tools[row.Prefix+tool.Name] = tool
	}
	return tools
}

// Executes reports whether a trial executes the tool itself, so that the case holds only approvers' decisions about it.
func (c *Case) Executes(tool string) bool {
	if slices.Contains(c.Agents, tool) {
		return true
	}
	_, row := toolkind.BuiltIn(tool)
	isHostTool := slices.ContainsFunc(c.HostTools, func(host Tool) bool { return host.Name == tool })
	return row != nil && row.Eval == toolkind.Executed && !isHostTool
}

// Conversation returns History in the journal's form.
func (c *Case) Conversation() (messages []model.Message, labels []journal.Label) {
	for _, earlier := range c.History {
		message := model.Message{
			Role:   model.Role(earlier.Role),
			Text:   earlier.Text,
			Parts:  ModelParts(earlier.Parts),
			CallID: earlier.CallID,
			Failed: earlier.Failed,
		}
		if name, digest, _ := strings.Cut(earlier.Skill, "@"); name != "" {
			message.Skill = &model.LoadedSkill{Name: name, Digest: digest}
		}
		for _, call := range earlier.ToolCalls {
			message.ToolCalls = append(message.ToolCalls, model.ToolCall{ID: call.ID, Name: call.Name, Arguments: string(call.Arguments)})
		}
		messages = append(messages, message)
	}
	for _, name := range c.Labels {
		labels = append(labels, journal.Label{Name: name})
	}
	return messages, labels
}
