package terminal

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
)

const wantTranscript = `
run      run_7 of support, version 0123456789ab, for acme/ann
turn 1   3 tools: desk 2, crm 351 on demand
warning  a turn ran without the server mail, which is unavailable:
         the connection timed out (server_unavailable)
model    1.5 s, 12 tokens in and 5 out, makes 2 parallel calls:
         desk__find, desk__drop
         text: One moment.
ok       desk__find {"order":7}  3 ms
         a teapot, in two lines
refused  desk__drop {"order":7}
         desk__drop is destructive and the selector @destructive
         holds it for an approval
turn 2   2 tools: desk 2; new: desk__note; removed: desk__find,
         call_tool
model    2 ms, calls desk__note
unknown  desk__note  1.0 s
         the connection was cut
model    2 ms, responds
end      completed after 2 turns, 2 calls and 4.0 s, 12 tokens in
         and 5 out
`

func TestTranscript_FormatsCompleteRun(t *testing.T) {
	began := time.Date(2026, 8, 1, 12, 0, 0, 0, time.UTC)
	told := NewTranscript(false, 66)
	var lines []string
	for i, entry := range []journal.Entry{
		journal.RunStarted{Spec: "support", Version: "0123456789abcdef", Scope: messages.Scope{Tenant: "acme", Principal: "ann"}},
		journal.TurnStarted{
			Turn:  1,
			Tools: []journal.OfferedTool{{Name: "desk__find"}, {Name: "desk__drop"}, {Name: "call_tool"}},
			Servers: []journal.OfferedServer{
				{Name: "desk", Reachable: true, ToolCount: 2},
				{Name: "crm", Reachable: true, ToolCount: 351, Deferred: true},
				{Name: "mail", Reason: "the connection timed out"},
			},
		},
		journal.ModelCallFinished{
			Text: "One moment.", DurationMS: 1500, Usage: model.Usage{Input: new(int64(12)), Output: new(int64(5))},
			ToolCalls: []journal.RequestedCall{
				{CallID: "a", Name: "desk__find", Arguments: `{"order":7}`}, {CallID: "b", Name: "desk__drop", Arguments: `{"order":7}`},
			},
		},
		journal.ToolCallStarted{CallID: "a", Name: "desk__find", Arguments: json.RawMessage(`{"order":7}`)},
		journal.ToolCallFinished{CallID: "a", Name: "desk__find", Outcome: journal.OutcomeOK, Result: "a teapot,\nin two\x1b lines", DurationMS: 3},
		journal.ToolCallFinished{CallID: "b", Name: "desk__drop", Outcome: journal.OutcomeRefused, Error: &journal.Error{
			Kind:    failure.KindApprovalDenied,
			Message: "desk__drop is destructive and the selector @destructive holds it for an approval",
		}},
		journal.TurnStarted{
			Turn: 2, Tools: []journal.OfferedTool{{Name: "desk__drop"}, {Name: "desk__note"}},
			Servers: []journal.OfferedServer{{Name: "desk", Reachable: true, ToolCount: 2}},
		},
		journal.ModelCallFinished{DurationMS: 2, ToolCalls: []journal.RequestedCall{{CallID: "c", Name: "desk__note"}}},
		journal.ToolCallStarted{CallID: "c", Name: "desk__note", Arguments: json.RawMessage(`{}`)},
		journal.ToolCallFinished{CallID: "c", Name: "desk__note", Outcome: journal.OutcomeUnknown, DurationMS: 1000, Error: &journal.Error{
			Kind: failure.KindOutcomeUnknown, Message: "the connection was cut",
		}},
		journal.ModelCallFinished{DurationMS: 2},
		journal.RunFinished{State: journal.StateCompleted, Text: "done"},
	} {
		at := began
		if i > 0 {
			at = began.Add(4 * time.Second)
		}
		lines = append(lines, told.Lines(journal.Record{RunID: "run_7", Seq: int64(i + 1), At: at, Entry: entry})...)
	}
	if got := "\n" + strings.Join(lines, "\n") + "\n"; got != wantTranscript {
		t.Errorf("transcript:%s", got)
	}
}

const wantProgramTranscript = `
program  for sku in "AB":
             await shop__lookup(sku=sku)
         await shop__order(sku="A")
ok         shop__lookup {"sku":"A"}: {"price":9}  20 ms
ok         shop__lookup {"sku":"B"}: {"price":7}  21 ms
refused    shop__order
           the selector @write holds it
error    run_code  90 ms
         the program raised ToolError
`

func TestTranscript_ShowsOneLinePerProgramCall(t *testing.T) {
	Whole, Live := NewTranscript(false, 66), NewTranscript(false, 66)
	Whole.Whole = true
	code, _ := json.Marshal(map[string]string{"code": "\nfor sku in \"AB\":\n    await shop__lookup(sku=sku)\nawait shop__order(sku=\"A\")\n"})
	var told []string
	for _, entry := range []journal.Entry{
		journal.ToolCallStarted{CallID: "p", Name: "run_code", Arguments: code},
		journal.ToolCallStarted{CallID: "p/1", ParentCallID: "p", Name: "shop__lookup", Arguments: json.RawMessage(`{"sku":"A"}`)},
		journal.ToolCallFinished{CallID: "p/1", ParentCallID: "p", Name: "shop__lookup", Outcome: journal.OutcomeOK, Result: `{"price":9}`, DurationMS: 20},
		journal.ToolCallStarted{CallID: "p/2", ParentCallID: "p", Name: "shop__lookup", Arguments: json.RawMessage(`{"sku":"B"}`)},
		journal.ToolCallFinished{CallID: "p/2", ParentCallID: "p", Name: "shop__lookup", Outcome: journal.OutcomeOK, Result: `{"price":7}`, DurationMS: 21},
		journal.ToolCallFinished{
			CallID: "p/3", ParentCallID: "p", Name: "shop__order", Outcome: journal.OutcomeRefused,
			Error: &journal.Error{Message: "the selector @write holds it"},
		},
		journal.ToolCallFinished{CallID: "p", Name: "run_code", Outcome: journal.OutcomeError, DurationMS: 90, Error: &journal.Error{
			Kind: failure.KindProgramError, Message: "the program raised ToolError",
		}},
	} {
		record := journal.Record{RunID: "run_7", Entry: entry}
		told = append(told, Whole.Lines(record)...)
		if first := Live.Lines(record); entry.Type() == journal.TypeToolCallStarted && len(first) > 0 &&
			(len(first) != 1 || first[0] != `program  for sku in "AB": and 2 more lines`) {
			t.Errorf("live transcript: %q", first)
		}
	}
	if got := "\n" + strings.Join(told, "\n") + "\n"; got != wantProgramTranscript {
		t.Errorf("transcript:%s", got)
	}
}

func TestTranscript_ColorDoesNotChangeText(t *testing.T) {
	record := journal.Record{Entry: journal.ToolCallFinished{Name: "desk__find", Outcome: journal.OutcomeOK, Result: "a teapot"}}
	plain, coloured := NewTranscript(false, 80).Lines(record), NewTranscript(true, 80).Lines(record)
	stripped := strings.NewReplacer("\x1b[32m", "", "\x1b[2m", "", "\x1b[0m", "").Replace(strings.Join(coloured, "\n"))
	if stripped != strings.Join(plain, "\n") || !strings.Contains(coloured[0], "\x1b[32mok\x1b[0m") {
		t.Errorf("got %q", coloured)
	}
}

func TestTranscript_NamesGatewayClient(t *testing.T) {
	told := NewTranscript(false, 80)
	told.Lines(journal.Record{Entry: journal.RunStarted{Spec: "support", Client: "inspector\x1b[31m 2"}})
	asked := journal.ModelCallFinished{ToolCalls: []journal.RequestedCall{{CallID: "call", Name: "desk__find"}}}
	if got := strings.Join(told.Lines(journal.Record{Entry: asked}), "\n"); strings.Contains(got, "\x1b") || !strings.HasPrefix(got, "client   inspector") {
		t.Errorf("got %q", got)
	}
}

// Whole includes what an approver or operator needs when reading a Run later.
func TestTranscript_WholeAddsInputExpiryAndResult(t *testing.T) {
	until := time.Date(2026, 8, 2, 12, 0, 0, 0, time.Local)
	var Whole, Live []string
	told, driven := NewTranscript(false, 80), NewTranscript(false, 80)
	told.Whole = true
	for _, entry := range []journal.Entry{
		journal.RunStarted{Spec: "support", Version: "0123456789abcdef", Scope: messages.Scope{Tenant: "acme"}, Input: "Send the\nteapot back."},
		journal.Suspended{Reason: journal.ReasonApproval, CallID: "a", Name: "desk__drop", Class: "write", ExpiresAt: until},
		journal.RunFinished{State: journal.StateFailed, Error: &journal.Error{
			Kind: failure.KindMcpServerUnreachable, Message: "the server \"desk\" could not be reached:\nthe connection was refused",
		}},
		journal.RunFinished{State: journal.StateCompleted, Text: "It is on its way."},
	} {
		record := journal.Record{RunID: "run_7", Entry: entry}
		Whole = append(Whole, told.Lines(record)...)
		Live = append(Live, driven.Lines(record)...)
	}
	const want = `run      run_7 of support, version 0123456789ab, for acme
input    Send the teapot back.
waits    for approval of desk__drop (write, call a), until 2026-08-02 12:00:00
end      failed after 0 turns, 0 calls and 0 ms
because  the server "desk" could not be reached: the connection was refused
end      completed after 0 turns, 0 calls and 0 ms
answer   It is on its way.`
	if got := strings.Join(Whole, "\n"); got != want {
		t.Errorf("transcript:\n%s", got)
	}
	if len(Live) != 4 {
		t.Errorf("live transcript:\n%s", strings.Join(Live, "\n"))
	}
}

func TestTranscript_ApprovalShowsTheMetadataThatWillBeSent(t *testing.T) {
	wait := journal.Suspended{
		Reason:   journal.ReasonApproval,
		CallID:   "a",
		Name:     "desk__drop",
		Class:    "write",
		Metadata: map[string]string{"workspace": "w  1", "page": "a\n\u202e&b"},
	}
	const want = `waits    for approval of desk__drop (write, call a)
sends    {"page":"a\n\u202e&b","workspace":"w  1"} (metadata, set by the caller)`
	if got := strings.Join(NewTranscript(false, 100).Lines(journal.Record{Entry: wait}), "\n"); got != want {
		t.Errorf("transcript:\n%s", got)
	}
}

func TestTranscript_ShowsWaitsCompactionAndFallback(t *testing.T) {
	at := time.Date(2026, 8, 2, 12, 0, 0, 0, time.Local)
	usage := model.Usage{Input: new(int64(2)), CacheRead: new(int64(10)), Output: new(int64(5))}
	transcript := NewTranscript(false, 100)
	var lines []string
	for _, entry := range []journal.Entry{
		journal.RetryScheduled{Dependency: journal.DependencyModel, Attempt: 2, RetryAt: at, Because: "HTTP\x1b 503"},
		journal.ContextCompacted{Compaction: journal.Compaction{Summarized: 4}, Usage: usage},
		journal.ModelCallFinished{Endpoint: "backup", Model: "small", Usage: usage, OmittedTools: []model.OmittedTool{{Name: "find", Reason: "bad schema"}}},
		journal.RunFinished{State: journal.StateCompleted},
	} {
		lines = append(lines, transcript.Lines(journal.Record{Entry: entry})...)
	}
	const want = `waits    for model, retry 2 at 2026-08-02 12:00:00: HTTP 503
context  compacted to fit the context window, 4 messages summarized, 12 tokens in and 5 out
using    small at endpoint backup
model    0 ms, 12 tokens in and 5 out, responds
warning  the model was not offered the tool find: bad schema (tool_omitted)
end      completed after 0 turns, 0 calls and 0 ms, 24 tokens in and 10 out`
	if got := strings.Join(lines, "\n"); got != want {
		t.Errorf("got:\n%s", got)
	}
}
