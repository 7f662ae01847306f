package terminal

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/internal/base/units"
	"github.com/psych-systems/psych-go/internal/base/visible"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/narrow"
)

// Transcript formats the records of one Run as labelled lines.
type Transcript struct {
	paint Color
	// width is the line width in characters.
	width int
	// Whole adds the input, full programs, expiry times, and the final response or error.
	Whole bool
	// Inline means that the user is prompted for decisions. It omits the JSON form of an answer to ask_user, and
	// which process continues the Run.
	Inline bool

	// client names the gateway client that makes the Run's call, or is "" if a model does.
	client    string
	runID     string
	startedAt time.Time
	turns     int
	calls     int
	usage     model.Usage
	// spec holds only the name and the definition of the Run's Spec.
	spec journal.RunStarted
	// responder is the model and endpoint of the previous response.
	responder string
	// warnings holds the warnings that have been shown.
	warnings []model.Warning
	// offered holds the names of the previous turn's tools, or nil before the first turn.
	offered   []string
	arguments map[string]string
	// brings holds the labels of the calls in flight, by call ID, and announced the names of those shown.
	brings    map[string][]journal.Label
	announced []string
	// agents holds the names of the sub-agents in flight, by call ID.
	agents map[string]string
	// produced describes the Run's files, by path.
	produced map[string]string
	// routineWait is set while the Run waits for its sub-agents or its conversation.
	routineWait bool
	answers     runlog.Answers
}

const (
	// labelWidth is the width of the label column, and indent is a blank label.
	labelWidth = 9
	indent     = "         "
	// nested indents the calls that a program makes.
	nested = "  "
	// lineCountWidth is the space reserved for a program's "and N more lines".
	lineCountWidth = 24
	// durationWidth is the space reserved for a call's duration.
	durationWidth = 10
	maxReason     = 500
)

// NewTranscript returns a transcript for one Run, with lines of the given width.
func NewTranscript(paint Color, width int) *Transcript {
	return &Transcript{
		paint:     paint,
		width:     max(width, 40),
		arguments: map[string]string{},
		brings:    map[string][]journal.Label{},
		agents:    map[string]string{},
		produced:  map[string]string{},
	}
}

// Lines formats one record. Records must be passed in order.
func (s *Transcript) Lines(record journal.Record) []string {
	lines, warnings := s.LinesAndWarnings(record)
	return append(lines, warnings...)
}

// LinesAndWarnings is like [Transcript.Lines], but returns the lines of the record's new warnings separately.
func (s *Transcript) LinesAndWarnings(record journal.Record) (lines, warnings []string) {
	// With no earlier records, this yields what the record carries or proves by itself. A Run of an earlier release
	// repeats its warnings in every turn.
	entries := []journal.Entry{record.Entry}
	new(journal.State).PrepareWarnings(entries, nil)
	for _, recorded := range journal.WarningsOf(entries[0]) {
		if !warning.Contains(s.warnings, recorded) {
			s.warnings = append(s.warnings, recorded)
			warnings = append(warnings, s.labelled(s.paint.warning, "warning", fmt.Sprintf("%s (%s)", recorded.Text, recorded.Code))...)
		}
	}
	return s.withEarlierAnswer(record), warnings
}

func (s *Transcript) withEarlierAnswer(record journal.Record) []string {
	if !s.answers.Observe(record) || !s.Whole {
		return s.lines(record)
	}
	earlier := s.answers.EarlierAnswers
	return append(s.block(s.paint.Good, "answer", earlier[len(earlier)-1].Text), s.lines(record)...)
}

func (s *Transcript) lines(record journal.Record) []string {
	switch entry := record.Entry.(type) {
	case journal.RunStarted:
		return s.start(record, entry)
	case journal.ContextCompacted:
		return s.compaction(entry)
	case journal.ModelCallDiscarded:
		s.usage = s.usage.Add(entry.Usage)
		return s.labelled(s.paint.warning, "model", "response discarded"+usageSuffix(entry.Usage))
	case journal.OutputRejected:
		return s.labelled(s.paint.warning, "invalid", truncate.Fit(entry.Feedback, maxReason))
	case journal.TurnStarted:
		return append(s.memory(entry.Memory), s.turn(entry)...)
	case journal.ModelCallFinished:
		return s.model(entry)
	case journal.ToolCallStarted:
		s.calls++
		if entry.Name == narrow.RunCode {
			return s.program(entry)
		}
		s.arguments[entry.CallID] = string(entry.Arguments)
		for _, name := range entry.Labels {
			s.brings[entry.CallID] = append(s.brings[entry.CallID], journal.Label{
				Name:   name,
				RunID:  s.runID,
				CallID: entry.CallID,
				Tool:   entry.Name,
			})
		}
		return append(s.cover(entry), s.delegation(entry)...)
	case journal.ChildFinished:
		return s.childEnd(entry)
	case journal.MessageReceived:
		return s.message(entry)
	case journal.HistoryJoined:
		return s.joined(entry)
	case journal.ToolCallFinished:
		defer delete(s.brings, entry.CallID)
		s.noteChanges(entry.Files)
		return slices.Concat(s.call(entry), s.files(entry.Parts), s.newLabels(s.brings[entry.CallID]), s.newLabels(entry.Labels))
	case journal.RunFinished:
		return append(s.results(), s.end(record.At, entry)...)
	default:
		return s.wait(record)
	}
}

// Queued formats a note about calls that wait for their turn.
func (s *Transcript) Queued(note string) []string { return s.labelled(s.paint.warning, "queued", note) }

// DecisionHint returns a line that advises the user to pass --seen with a decision. seq is the sequence number
// of the suspended Run's last record.
func (s *Transcript) DecisionHint(seq int64) string {
	return s.label(s.paint.dim, "decide") + fmt.Sprintf("with --seen %d to exclude requests that arrive later", seq)
}

func (s *Transcript) start(record journal.Record, entry journal.RunStarted) []string {
	s.runID = record.RunID
	s.startedAt = record.At
	s.spec = journal.RunStarted{Spec: entry.Spec, Definition: entry.Definition}
	s.client = escaped(entry.Client)
	lines := s.labelled(s.paint.Head, "run", fmt.Sprintf("%s of %s, version %.12s, for %s",
		record.RunID, entry.Spec, entry.Version, entry.Scope))
	if entry.Retries != "" {
		lines = append(lines, s.labelled(s.paint.dim, "retries", entry.Retries)...)
	}
	lines = append(lines, s.startContext(entry)...)
	if s.Whole {
		lines = append(lines, s.prose(s.paint.dim, "input", truncate.Fit(Printable(entry.Input), maxReason))...)
	}
	return slices.Concat(lines, s.files(entry.Attachments), s.newLabels(entry.Labels))
}

// files lists the images and files among parts.
func (s *Transcript) files(parts []model.Part) []string {
	var lines []string
	for _, part := range parts {
		if part.Type == model.PartImage || part.Type == model.PartFile {
			text := fmt.Sprintf("%s %s, %s", part.Name, part.MediaType, units.Plural(len(part.Data), "byte"))
			lines = append(lines, s.label(s.paint.dim, string(part.Type))+s.short(text))
		}
	}
	return lines
}

func (s *Transcript) compaction(entry journal.ContextCompacted) []string {
	s.usage = s.usage.Add(entry.Usage)
	text := "compacted to fit the context window"
	if entry.Old.Messages+entry.Recent.Messages > 0 {
		text += ", tool results shortened"
	}
	if entry.Shortened != "" {
		text += ", rejected messages shortened"
	}
	if entry.Summarized > 0 {
		text += ", " + units.Plural(entry.Summarized, "message") + " summarized"
	}
	return s.labelled(s.paint.warning, "context", text+usageSuffix(entry.Usage))
}

// usageSuffix formats token counts after a comma. Input includes cached tokens.
func usageSuffix(usage model.Usage) string {
	input := usage.Add(model.Usage{Input: usage.CacheRead}).Add(model.Usage{Input: usage.CacheWrite}).Input
	if input == nil || usage.Output == nil {
		return ""
	}
	return fmt.Sprintf(", %d tokens in and %d out", *input, *usage.Output)
}

func dependencyName(wait journal.RetryScheduled) string {
	return strings.TrimSpace(string(wait.Dependency) + " " + wait.Name)
}

// wait formats the records that suspend, cancel or resume a Run.
func (s *Transcript) wait(record journal.Record) []string {
	switch entry := record.Entry.(type) {
	case journal.Suspended:
		return s.suspension(entry)
	case journal.Resumed:
		return s.decision(entry)
	case journal.RetryScheduled:
		s.routineWait = isRoutine(entry)
		if s.routineWait {
			return nil // the call of the agent, or the Run's start, has said what it waits for
		}
		return s.labelled(s.paint.warning, "waits", fmt.Sprintf("for %s, retry %d at %s: %s", dependencyName(entry), entry.Attempt,
			entry.RetryAt.Local().Format(time.DateTime), truncate.Fit(Printable(entry.Because), maxReason)))
	case journal.CancelRequested:
		if entry.ProviderStop != "" {
			return s.labelled(s.paint.bad, "cancel", "requested because a provider stopped a sub-agent")
		}
		return s.labelled(s.paint.bad, "cancel", "requested by "+cmp.Or(entry.By, "the program that started the Run"))
	case journal.TakeoverStarted:
		return s.labelled(s.paint.Head, "claimed", fmt.Sprintf("by process %s after its owner was lost (attempt %d)", entry.Owner, entry.Attempt))
	case journal.RunContinued:
		if s.routineWait || s.Inline {
			s.routineWait = false
			return nil
		}
		return s.labelled(s.paint.Head, "resumed", "by process "+entry.Owner)
	default:
		return nil
	}
}

func (s *Transcript) turn(entry journal.TurnStarted) []string {
	s.turns = entry.Turn
	names := make([]string, len(entry.Tools))
	for i, tool := range entry.Tools {
		names[i] = tool.Name
	}
	text := units.Plural(len(names), "tool")
	var servers []string
	for _, server := range entry.Servers {
		switch {
		case server.Deferred:
			servers = append(servers, fmt.Sprintf("%s %d on demand", server.Name, server.ToolCount))
		case server.Reachable:
			servers = append(servers, fmt.Sprintf("%s %d", server.Name, server.ToolCount))
		}
	}
	if len(servers) > 0 {
		text += ": " + strings.Join(servers, ", ")
	}
	if s.turns > 1 {
		text += changes(s.offered, names)
	}
	s.offered = names
	return s.labelled(s.paint.Head, fmt.Sprintf("turn %d", entry.Turn), text)
}

// changes describes the tools that were added and removed between two turns.
func changes(before, now []string) string {
	text := ""
	if added := without(now, before); len(added) > 0 {
		text += "; new: " + strings.Join(added, ", ")
	}
	if removed := without(before, now); len(removed) > 0 {
		text += "; removed: " + strings.Join(removed, ", ")
	}
	return text
}

func without(names, others []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(others, name) })
}

func (s *Transcript) model(entry journal.ModelCallFinished) []string {
	names := make([]string, len(entry.ToolCalls))
	for i, call := range entry.ToolCalls {
		names[i] = call.Name
		s.arguments[call.CallID] = call.Arguments
	}
	if s.client != "" {
		return s.labelled(s.paint.dim, "client", s.client+" calls a tool directly")
	}
	s.usage = s.usage.Add(entry.Usage)
	text := elapsed(entry.DurationMS) + usageSuffix(entry.Usage)
	switch {
	case len(names) == 0:
		text += ", responds"
	case len(names) == 1:
		text += ", calls " + names[0]
	case slices.ContainsFunc(entry.ToolCalls, func(call journal.RequestedCall) bool { return call.Queued }):
		text += fmt.Sprintf(", makes %d calls in order: %s", len(names), strings.Join(names, ", "))
	default:
		text += fmt.Sprintf(", makes %d parallel calls: %s", len(names), strings.Join(names, ", "))
	}
	lines := append(s.modelChanges(entry), s.labelled(s.paint.dim, "model", text)...)
	if reasoning := Printable(entry.Reasoning); reasoning != "" {
		lines = append(lines, indent+s.short("reasoning: "+reasoning))
	}
	if preamble := Printable(entry.Text); preamble != "" && len(names) > 0 {
		lines = append(lines, indent+s.short("text: "+preamble))
	}
	if entry.Refusal != "" {
		lines = append(lines, s.prose(s.paint.warning, "refused", entry.Refusal)...)
	}
	return lines
}

// Reasoning formats one line of the model's reasoning, so that it stands apart from the answer.
func (s *Transcript) Reasoning(line string) string { return s.paint.dim("  | " + Printable(line)) }

// modelChanges reports the responding model when it changes.
func (s *Transcript) modelChanges(entry journal.ModelCallFinished) []string {
	var lines []string
	responder := entry.Model
	if entry.Endpoint != "" {
		responder += " at endpoint " + entry.Endpoint
	}
	if responder != "" && responder != s.responder {
		lines = s.labelled(s.paint.dim, "using", responder)
	}
	s.responder = responder
	return lines
}

func (s *Transcript) call(entry journal.ToolCallFinished) []string {
	colour := map[journal.Outcome]func(string) string{
		journal.OutcomeOK:      s.paint.Good,
		journal.OutcomeUnknown: s.paint.warning,
	}[entry.Outcome]
	if colour == nil {
		colour = s.paint.bad
	}
	text := visible.Line(entry.Name)
	result := Printable(entry.Result)
	inner := ""
	if arguments := visible.Arguments([]byte(cmp.Or(string(entry.Arguments), s.arguments[entry.CallID]))); arguments != "" && arguments != "{}" {
		text += " " + arguments
	}
	if _, delegated := s.agents[entry.CallID]; delegated { // the task was shown when the call started
		text = visible.Line(entry.Name)
		delete(s.agents, entry.CallID)
	}
	if entry.ParentCallID != "" {
		inner = nested
		if entry.Error == nil { // a program makes many, so each has one line
			text = strings.TrimSpace(text + ": " + result)
			result = ""
		}
	}
	line := s.label(colour, string(entry.Outcome)) + inner
	if entry.Outcome == journal.OutcomeRefused {
		line += truncate.Fit(text, s.textWidth()-len(inner))
	} else {
		line += truncate.Fit(text, s.textWidth()-durationWidth-len(inner)) + "  " + s.paint.dim(elapsed(entry.DurationMS))
	}
	lines := []string{line}
	if entry.Error != nil {
		for _, because := range s.failure(entry) {
			lines = append(lines, inner+because)
		}
		return lines
	}
	if result != "" {
		lines = append(lines, indent+inner+s.paint.dim(truncate.Fit(result, s.textWidth()-len(inner))))
	}
	return lines
}

// program formats the start of a program. Its calls and its result follow as separate records.
func (s *Transcript) program(entry journal.ToolCallStarted) []string {
	var input struct{ Code string }
	if err := json.Unmarshal(entry.Arguments, &input); err != nil {
		return nil
	}
	delete(s.arguments, entry.CallID)
	input.Code = visible.Lines(strings.ReplaceAll(input.Code, "\r\n", "\n"))
	if s.Whole {
		return s.block(s.paint.Head, "program", input.Code)
	}
	code := strings.Split(strings.Trim(input.Code, "\n"), "\n")
	text := code[0]
	if more := len(code) - 1; more > 0 {
		text = truncate.Fit(Printable(text), s.textWidth()-lineCountWidth) + " " + s.paint.dim("and "+units.Plural(more, "more line"))
		return []string{s.label(s.paint.Head, "program") + text}
	}
	return []string{s.label(s.paint.Head, "program") + s.short(text)}
}

func (s *Transcript) end(at time.Time, entry journal.RunFinished) []string {
	colour := s.paint.bad
	if entry.State == journal.StateCompleted {
		colour = s.paint.Good
	}
	lines := s.labelled(colour, "end", fmt.Sprintf("%s after %s, %s and %s", entry.State,
		units.Plural(s.turns, "turn"), units.Plural(s.calls, "call"), elapsed(at.Sub(s.startedAt).Milliseconds()))+usageSuffix(s.usage))
	if s.Whole {
		lines = append(lines, s.outcome(entry)...)
	}
	return lines
}

// outcome formats a Run's full response or its error.
func (s *Transcript) outcome(entry journal.RunFinished) []string {
	if entry.Error != nil {
		lines := s.labelled(s.paint.bad, "because", entry.Error.Message)
		lines = append(lines, s.block(s.paint.dim, "report", entry.Text)...)
		return append(lines, s.block(s.paint.dim, "cut off", entry.IncompleteText)...)
	}
	return s.block(s.paint.Good, "answer", cmp.Or(visible.UnescapeString(string(entry.Output)), entry.Text))
}

// block formats labelled text and preserves its line breaks. It returns nil for empty text.
func (s *Transcript) block(colour func(string) string, label, text string) []string {
	var lines []string
	for line := range strings.Lines(PrintableLines(strings.Trim(text, "\n"))) {
		lines = append(lines, indent+strings.TrimSuffix(line, "\n"))
	}
	if len(lines) > 0 {
		lines[0] = s.label(colour, label) + strings.TrimPrefix(lines[0], indent)
	}
	return lines
}

// labelled formats text after a label, wrapped to the transcript's width.
func (s *Transcript) labelled(colour func(string) string, label, text string) []string {
	return s.withLabel(colour, label, s.indented(text))
}

// prose is like [Transcript.labelled], for a question or a message.
func (s *Transcript) prose(colour func(string) string, label, text string) []string {
	return s.withLabel(colour, label, s.indentedWords(proseWords(text)))
}

// withLabel puts a label in place of the first line's indent.
func (s *Transcript) withLabel(colour func(string) string, label string, lines []string) []string {
	lines[0] = s.label(colour, label) + strings.TrimPrefix(lines[0], indent)
	return lines
}

func (s *Transcript) label(colour func(string) string, label string) string {
	return colour(label) + strings.Repeat(" ", max(labelWidth-len(label), 1))
}

// indented formats wrapped text without a label.
func (s *Transcript) indented(text string) []string {
	return s.indentedWords(strings.Fields(escaped(text)))
}

func (s *Transcript) indentedWords(words []string) []string {
	lines := wrap(words, s.textWidth())
	for i := range lines {
		lines[i] = indent + lines[i]
	}
	return lines
}

func (s *Transcript) short(text string) string { return truncate.Fit(Printable(text), s.textWidth()) }

func (s *Transcript) textWidth() int { return s.width - labelWidth }

func elapsed(ms int64) string {
	if ms < 1000 {
		return fmt.Sprintf("%d ms", max(ms, 0))
	}
	return fmt.Sprintf("%.1f s", float64(ms)/1000)
}
