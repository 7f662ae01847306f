package models_test

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/core/tracecontext"
	"github.com/psych-systems/psych-go/internal/core/writelist"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/narrow"
)

const knowsWrites = "a request shows or lists each write"

// madeWrite is a finished call of a tool that is not read-only, according to the records of the Run that made it.
type madeWrite struct {
	// id is that of the arguments, and modelCallID identifies the model's call that led to the write.
	id, modelCallID string
	tool            string
	outcome         journal.Outcome
}

// checkWrites compares a request with the writes in the journal of its conversation or sub-agent.
func (s *simulation) checkWrites(ctx context.Context, request model.Request) {
	run, _ := tracecontext.RunFrom(ctx)
	runs := []journal.RunInfo{{Summary: journal.Summary{RunID: run.ID}}}
	var err error
	if run.Started.Parent == nil {
		filter := journal.Filter{Conversation: cmp.Or(run.Started.Conversation, run.ID), Kind: journal.KindAgent}
		runs, err = s.options.Store.(journal.Searcher).Search(ctx, filter)
	}
	var writes []madeWrite
	for _, one := range runs {
		writes = append(writes, s.writesOf(ctx, one.RunID)...)
	}
	if err != nil || ctx.Err() != nil {
		return // the request is abandoned, so the journal may be ahead of it
	}
	for _, violation := range writeViolations(request.Messages, writes) {
		s.t.Errorf("%s: in run %s, %s:\n%s", knowsWrites, run.ID, violation, allWriteLists(request.Messages))
	}
	list := allWriteLists(request.Messages)
	isPrivate := func(label journal.Label) bool { return label.Name == "private" }
	if len(run.Started.BranchWrites) > 0 && strings.Contains(list, `"tainted":true`) && !slices.ContainsFunc(run.Started.Labels, isPrivate) {
		s.t.Errorf("%s: run %s reads a write that may quote a secret, but has no label", obeysRules, run.ID)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for what, is := range map[string]bool{
		"lists of writes":             list != "",
		"lists with indirect writes":  strings.Contains(list, `"via"`),
		"lists with unknown outcomes": strings.Contains(list, `"unknown"`),
		"lists on a branch":           len(run.Started.BranchWrites) > 0,
	} {
		if is {
			s.lists[what]++
		}
	}
}

// writesOf returns the writes of a Run, its programs and its sub-agents.
func (s *simulation) writesOf(ctx context.Context, runID string) (writes []madeWrite) {
	records, _ := s.options.Store.Read(ctx, runID, 0) // it fails only if ctx is done
	started := map[string]journal.ToolCallStarted{}
	for _, record := range records {
		switch entry := record.Entry.(type) {
		case journal.ToolCallStarted:
			started[entry.CallID] = entry
		case journal.ToolCallFinished:
			call := started[entry.CallID]
			modelCallID := cmp.Or(call.ParentCallID, call.CallID)
			if call.Child != "" {
				for _, write := range s.writesOf(ctx, call.Child) {
					write.modelCallID = modelCallID
					writes = append(writes, write)
				}
			} else if call.Class != "" && call.Class != string(narrow.ReadOnly) {
				writes = append(writes, madeWrite{argumentsOf(call.Arguments).ID, modelCallID, call.Name, entry.Outcome})
			}
		}
	}
	return writes
}

// allWriteLists returns the lists in all messages of a request. There can be several, as when a branch starts after a
// program that was stopped.
func allWriteLists(sent []model.Message) string {
	var lists strings.Builder
	for _, message := range sent {
		for _, rest := range strings.Split(message.Text, writelist.Prefix)[1:] {
			list, _, _ := strings.Cut(rest, "</calls>")
			lists.WriteString(list)
		}
	}
	return lists.String()
}

// writeViolations describes the writes that a request neither shows, lists nor counts, and the listed ones that were not made.
func writeViolations(sent []model.Message, writes []madeWrite) (found []string) {
	listed := map[string]bool{}
	counted := map[string]int64{}
	for line := range strings.Lines(allWriteLists(sent)) {
		entry := gjson.Parse(line)
		counted[entry.Get("tool").Str] += entry.Get("unlisted_calls").Int()
		if raw := entry.Get("arguments").Raw; raw != "" {
			id := argumentsOf([]byte(raw)).ID
			listed[id] = true
			matches := func(write madeWrite) bool { return write.id == id && string(write.outcome) == entry.Get("outcome").Str }
			if !slices.ContainsFunc(writes, matches) {
				found = append(found, "this write was not made: "+line)
			}
		}
	}
	for _, write := range writes {
		shown := slices.ContainsFunc(sent, func(message model.Message) bool { return message.CallID == write.modelCallID })
		mayHaveEffect := write.outcome == journal.OutcomeOK || write.outcome == journal.OutcomeUnknown // see checkCall
		if shown || listed[write.id] || !mayHaveEffect {
			continue
		}
		tool := write.tool
		if counted[tool] == 0 {
			tool = "(other tools)"
		}
		counted[tool]--
		if counted[tool] < 0 {
			found = append(found, fmt.Sprintf("call %s of %s is missing", write.id, write.tool))
		}
	}
	return found
}

// branchAll replaces the second message of each conversation, and then returns to the original line.
func (s *simulation) branchAll() {
	runtime := harness.Start(s.t, s.options)
	ctx := s.t.Context()
	for _, c := range s.conversations {
		line, err := runtime.Runs().Line(ctx, c.id)
		s.must(err)
		for _, follows := range []string{line[0], line[len(line)-1]} {
			s.admitted++
			s.mu.Lock()
			delete(s.prompts, c.id) // a branch does not start with the previous request
			s.mu.Unlock()
			start := time.Now()
			run, err := runtime.Start(ctx, c.scope, c.version, fmt.Sprint(nameOf(c.scope), " ", s.admitted, greeting), psych.Following(follows))
			s.must(err)
			if result, err := run.Wait(ctx); result.State != journal.StateCompleted {
				s.t.Errorf("%s: the branch %s is %s: %v", alwaysRecovers, run.ID(), result.State, err)
			}
			s.history.calm = append(s.history.calm, [2]time.Time{start, time.Now()})
		}
	}
	s.must(runtime.Close(ctx))
}

// withoutWriteList returns the text of a message without its list, whose arguments may quote other tasks.
func withoutWriteList(message model.Message) string {
	if list := writeList([]model.Message{message}); list != "" {
		return strings.Replace(message.Text, list, "", 1)
	}
	return message.Text
}

func TestChecker_RejectsForgottenAndInventedWrites(t *testing.T) {
	t.Parallel()
	writes := []madeWrite{{"1", "c1", "pay", journal.OutcomeOK}, {"2", "c2", "pay", journal.OutcomeUnknown}}
	first := model.Write{Tool: "pay", Arguments: `{"id":"1"}`, Outcome: "ok", Times: 1}
	second := model.Write{Tool: "pay", Arguments: `{"id":"2"}`, Outcome: "unknown", Times: 1}
	count := model.Write{Tool: "pay", Outcome: "ok", Times: 1}
	wrong := model.Write{Tool: "pay", Arguments: `{"id":"2"}`, Outcome: "ok", Times: 1}
	list := func(writes ...model.Write) model.Message {
		return model.Message{Text: writelist.Text(writes, writelist.MaxBytes)}
	}
	for name, test := range map[string]struct {
		sent []model.Message
		want int
	}{
		"listed":          {[]model.Message{list(first, second)}, 0},
		"in two lists":    {[]model.Message{list(first), list(second)}, 0},
		"shown":           {[]model.Message{list(first), {CallID: "c2"}}, 0},
		"counted":         {[]model.Message{list(count, second)}, 0},
		"no list":         {nil, 2},
		"count too low":   {[]model.Message{list(count)}, 1},
		"another outcome": {[]model.Message{list(first, wrong)}, 1},
	} {
		if got := writeViolations(test.sent, writes); len(got) != test.want {
			t.Errorf("%s: violations = %q, want %d", name, got, test.want)
		}
	}
}
