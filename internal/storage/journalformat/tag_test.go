package journalformat_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/storage/journalformat"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

type inventedEntry struct{}

func (inventedEntry) Type() journal.Type { return "invented" }

func TestTag_UsesPreviousFormatIfThatReadsTheRecord(t *testing.T) {
	parts := []model.Part{{Type: model.PartText, Text: "text"}}
	compaction := journal.Compaction{Summarized: 1, Summary: "s", Old: journal.Truncation{Bytes: 1}, Recent: journal.Truncation{Bytes: 1}}
	shortened := journal.Compaction{Shortened: `{"1":0}`}
	kept := journal.Compaction{Summarized: 2, KeptFrom: 1}
	labels := []journal.Label{{Name: "n", RunID: "r", CallID: "c", Tool: "t"}}
	fileLabels := []journal.Label{{Name: "n", File: "/files/a"}}
	files := []journal.File{{Path: "/files/a", Digest: "d", MediaType: "text/plain", Labels: fileLabels, RunID: "r", Attached: true, Deleted: true}}
	warnings := []model.Warning{{Code: "other", Subject: "s", Text: "t"}}
	unknown := []journal.UnknownCall{{RunID: "r", CallID: "c", Name: "n"}}
	series := journal.Series{ID: "s", ByTenant: "t", DecidedBy: "d", Decider: "user", Labels: []string{"l"}}
	large := strings.Repeat("x", 1<<20)
	excerpts := []model.Message{{Role: model.RoleTool, Text: large}}
	withSpec := func(definition string) journal.Entry { return journal.RunStarted{Definition: []byte(definition)} }
	for tag, entries := range map[string][]journal.Entry{
		"@18": {
			withSpec(`{"name":"a","model":{"model":"m"},"mcp_servers":[{"name":"s","oauth":{}}]}`),
			withSpec(`{"mcp_servers":[{"name":"conversation","session":"shared"},{"session":"run"}]}`),
			journal.RunStarted{Unknown: []journal.UnknownWrite{{Name: "n"}}}, journal.Suspended{Unknown: &journal.UnknownWrite{Name: "n"}},
			journal.RunFinished{IncompleteText: "t"}, journal.RunFinished{State: journal.StateFailed, Text: "t"},
			journal.ToolCallStarted{Unannotated: true}, journal.ToolCallFinished{RetryAfterMS: 1},
			journal.RunFinished{ModelMessage: "m"}, journal.ModelCallFinished{Blocked: `{"1":0}`},
			journal.RunStarted{Input: `"parts"`}, journal.RunStarted{Thread: "t"}, journal.Resumed{Rule: "r"},
			journal.RunStarted{Replacement: true},
			journal.ModelCallFinished{Replaced: journal.ReplacedSettings{NoReasoningEffort: true}, ShortenedLater: `{"1":0}`},
			journal.RunStarted{WarningDetails: warnings}, journal.TurnStarted{WarningDetails: warnings},
			journal.WithWarnings(journal.ToolCallFinished{}, warnings...), journal.Suspended{WarningDetails: warnings, UnknownCalls: unknown},
			journal.ModelCallFinished{WarningDetails: warnings, FailedAttempts: []journal.FailedAttempt{{}}, Sent: &model.Sent{}, Simplified: true, Unpriced: true},
			journal.TurnStarted{}, journal.ModelCallFinished{Model: "m"}, journal.ToolCallStarted{Arguments: []byte(`{"parts":1}`)},
			journal.ToolCallFinished{}, journal.Suspended{}, journal.Resumed{}, journal.CancelRequested{}, journal.RunContinued{}, journal.RunFinished{},
			journal.RunStarted{Compaction: journal.Compaction{Blocked: `{"1":0}`}}, journal.ContextCompacted{Compaction: journal.Compaction{Blocked: `{"1":0}`}},
			withSpec(`{"output_schema":{}}`), withSpec(`{"model":{"temperature":0}}`), withSpec(`{"mcp_servers":[{},{"timeout":"1s"}]}`),
			journal.RunStarted{Attachments: parts}, journal.RunStarted{Retries: "run"}, journal.RunStarted{History: []model.Message{{Text: "hello"}}},
			journal.ModelCallFinished{Parts: parts}, journal.ToolCallFinished{Parts: parts}, journal.RunFinished{State: journal.StateCompleted, Output: journal.JSON("{}")},
			journal.ToolCallFinished{Raw: []byte("{}")},
			journal.WithWarnings(journal.ContextCompacted{Unpriced: true}, warnings...), journal.WithWarnings(journal.ModelCallDiscarded{Unpriced: true}, warnings...),
			journal.ContextCompacted{WrapUp: new("")},
			journal.RetryScheduled{}, journal.ContextCompacted{}, journal.OutputRejected{}, journal.TaskStarted{}, journal.ModelCallDiscarded{},
			journal.ToolCallFinished{Error: &journal.Error{Kind: failure.KindMcpToolError}},
			journal.RunStarted{Conversation: "c", Metadata: map[string]string{"k": "v"}, TraceParent: "p", TraceState: "s", Webhooks: "w", Compaction: compaction},
			journal.ModelCallFinished{Endpoint: "e", Cost: 1, UsageEstimated: true, OmittedTools: []model.OmittedTool{{}}},
			journal.ToolCallFinished{Session: "s", RawError: []byte("{}")}, journal.Suspended{Webhooks: "w"}, journal.RunFinished{Webhooks: "w"},
			journal.ContextCompacted{Compaction: compaction, Usage: model.Usage{Input: new(int64(1))}, Endpoint: "e", Model: "m", Cost: 1, UsageEstimated: true},
			journal.RetryScheduled{Name: "n", Owner: "o", Unsent: []string{"a"}}, journal.TaskStarted{TaskID: "t"},
			journal.ModelCallDiscarded{Endpoint: "e", Cost: 1, UsageEstimated: true},
			withSpec(`{"ask_user":true,"client_tools":true,"accept_instructions":true,"accept_history":true}`),
			withSpec(`{"peers":[{"name":"p","url":"u","oauth":{"issuer":"i"}}]}`),
			withSpec(`{"agents":[{"name":"a","description":"d","allow":["x"],"spec":{"agents":[{"spec":{"model":{"top_p":1}}}]}}]}`),
			journal.RunStarted{Parent: &journal.Parent{RunID: "r", Root: "r", Limits: []journal.TreeLimit{{MaxTokens: 1, MaxCost: 1}}}, Labels: labels},
			journal.HistoryJoined{Unknown: []journal.UnknownWrite{{Name: "n"}}}, journal.ChildFinished{Unknown: []journal.UnknownWrite{{Name: "n"}}},
			journal.RunStarted{Requires: "rules", Queued: true, Interrupts: "r", Instructions: "i", Imported: 1, Delegate: "d"},
			journal.RunStarted{Requires: "conditions", ClientTools: []journal.ClientTool{{Name: "n", Description: "d", InputSchema: []byte("{}")}}},
			journal.RunStarted{History: excerpts}, journal.HistoryJoined{From: "r", History: excerpts, Compaction: compaction, Labels: labels},
			journal.ChildFinished{WarningDetails: warnings, UnknownCalls: unknown},
			journal.ModelCallFinished{Refusal: "no", Empty: true, Warnings: []string{"w"}},
			journal.ToolCallStarted{Labels: []string{"l"}, Child: "r"}, journal.ToolCallFinished{Result: large, Structured: []byte(`"` + large + `"`)},
			journal.Suspended{Reason: journal.ReasonInput, Origin: journal.Origin{RunID: "r", CallID: "c", Seq: 1, Agent: "a"}, Labels: labels},
			journal.Resumed{Arguments: []byte("{}")}, journal.TakeoverStarted{Owner: "o", Attempt: 1}, journal.ChildChanged{Child: "r"},
			journal.ChildFinished{CallID: "c", Child: "r", Cost: 1, Labels: labels, Writes: []string{"w"}, Calls: []model.Write{{Tool: "w"}}},
			journal.MessageReceived{Input: "i", Attachments: parts, Key: "k", Delegate: "d"},
			journal.RunFinished{Error: &journal.Error{Kind: failure.KindRecoveryFailed}},
			journal.ContextCompacted{Compaction: kept}, journal.RunStarted{Compaction: kept}, journal.HistoryJoined{Compaction: kept},
			withSpec(`{"description":"d","context":["time"],"time_zone":"UTC","files":true,"file_tools":["read_file"],"memory":{"name":"m"}}`),
			withSpec(`{"skills":[{"name":"s","description":"d","digest":"x"}],"mcp_servers":[{"resources":true}],"memory":true}`),
			journal.RunStarted{Skills: []string{"s"}, Files: files, SavesFiles: true, Memory: "m", Context: "c", TimeZone: "UTC", Draft: true},
			journal.HistoryJoined{Skills: []string{"s"}, Files: files}, journal.MessageReceived{Context: "c", TimeZone: "UTC"},
			journal.TurnStarted{Memory: &journal.MemoryShown{Name: "m", Labels: fileLabels}}, journal.ToolCallStarted{Atomic: true},
			journal.ToolCallFinished{Files: files, Labels: fileLabels, Skill: &model.LoadedSkill{Name: "s"}},
			journal.ToolCallFinished{Memory: &journal.MemoryChange{MemoryFile: journal.MemoryFile{Version: "v", Labels: labels, RunID: "r"}, Replaces: "u"}},
			journal.Suspended{AgentCallID: "c"}, journal.Suspended{Name: "run_code"}, journal.ChildChanged{Withdrawn: "c"},
			journal.Resumed{Context: &journal.ClientContext{Instructions: "i", Tools: []journal.ClientTool{{Name: "n"}}}},
			journal.ContextCompacted{Compaction: shortened}, journal.RunStarted{Compaction: shortened}, journal.HistoryJoined{Compaction: shortened},
			journal.TurnStarted{Notes: map[string]string{"c": "note"}}, withSpec(`{"mcp_servers":[{"legacy_protocol":true}]}`),
			journal.RunStarted{ClientTools: []journal.ClientTool{{Claimable: true}}}, journal.RunStarted{ClientTools: []journal.ClientTool{{ReadOnly: true}}},
			journal.CallClaimed{}, journal.Resumed{Claimant: "p"}, journal.Resumed{Unknown: true},
			journal.ContextCompacted{Compaction: journal.Compaction{WriteBytes: 1}}, journal.RunStarted{Compaction: journal.Compaction{CountedWrites: 1}},
			journal.RunStarted{Branches: journal.Branches{BranchWrites: []model.Write{{Tool: "w"}}}},
			journal.HistoryJoined{Branches: journal.Branches{OpenBranches: []string{"r"}}},
			journal.ModelCallFinished{Reasoning: "r"}, withSpec(`{"show_reasoning":true}`), withSpec(`{"show_tools":true}`),
			withSpec(`{"mcp_servers":[{"identity":true,"apps":true}]}`), withSpec(`{"agents":[{"spec":{"mcp_servers":[{"identity":true}]}}]}`),
			journal.RunStarted{TypedFrom: 1}, journal.MessageReceived{TypedFrom: 1},
			journal.ToolCallFinished{Login: &journal.Login{Challenge: []string{"c"}, Status: 401, TokenVersion: 1}},
			journal.RunStarted{Requires: "conditions limits"}, journal.RunStarted{Requires: "limits"},
			journal.ModelCallFinished{PerUser: true}, journal.ModelCallDiscarded{PerUser: true}, journal.ContextCompacted{PerUser: true},
			journal.RunStarted{ClientTools: []journal.ClientTool{{Claimable: true, DelegateOnly: true}}},
			withSpec(`{"limits":{"wrap_up":true}}`),
			withSpec(`{"mcp_servers":[{"headers":{"X-Region":"eu","X-App-Key":{"credential":"key"}}}]}`),
			journal.RunStarted{CatchUpUntil: time.Unix(1, 0)},
			journal.RunStarted{Requires: "by_other"}, journal.RunStarted{Requires: "conditions limits by_other"},
			withSpec(`{"mcp_servers":[{"send_metadata":["page"]}]}`),
			journal.Suspended{Metadata: map[string]string{"page": "7"}},
			withSpec(`{"mcp_servers":[{"on_demand":true,"session":"run"}]}`), withSpec(`{"mcp_servers":[{"description":"conversation"}]}`),
			journal.Suspended{Deniable: true}, journal.RunStarted{Parent: &journal.Parent{Declined: []string{"s"}}},
			journal.RunFinished{State: journal.StateFailed, Output: `{}`},
			withSpec(`{"call_order":"none"}`), withSpec(`{"mcp_servers":[{"session":"conversation"}]}`),
			withSpec(`{"agents":[{"spec":{"mcp_servers":[{"session":"shared"},{"session":"conversation"}]}}]}`),
			journal.RunStarted{Sessions: map[string]string{"s": "1"}}, journal.HistoryJoined{Sessions: map[string]string{"s": "1"}},
			journal.ToolCallStarted{Replay: 1}, withSpec(`{"mcp_servers":[{"send_files":true}]}`),
			journal.ToolCallStarted{SentFiles: []journal.File{{Path: "/files/a"}}}, journal.ToolCallFinished{SentFiles: []journal.File{{Size: 1}}},
			journal.Suspended{SentFiles: []journal.File{{Digest: "d"}}}, journal.Resumed{SentFiles: []journal.File{{Attached: true}}},
			journal.ToolCallStarted{Replay: 2},
			journal.ToolCallStarted{Replay: 3},
			journal.RunStarted{Requires: "conditions bind policy"}, journal.MessageReceived{Labels: labels},
			journal.RunStarted{Series: []journal.Series{series}}, journal.HistoryJoined{Series: []journal.Series{series}},
			journal.Resumed{Series: &series, Covered: true}, journal.Suspended{Series: &journal.SeriesLimits{Calls: 1, Seconds: 1}},
			journal.ToolCallStarted{CoveredBy: &journal.Cover{Series: "s", By: "b", ByTenant: "t", DecidedBy: "d"}},
			withSpec(`{"agents":[{"spec":{"mcp_servers":[{"overrides":{"*":{"omit":["$.a"]}}}]}}]}`),
			withSpec(`{"mcp_servers":[{"headers":{"X-Project-Key":{"public":true,"value":"support"}}}]}`),
			withSpec(`{"mcp_servers":[{"overrides":{"find":{"arguments":{"q":"A name."},"description":"Finds."}}}]}`),
			journal.Resumed{RepeatOnly: true},
			journal.RunStarted{Parent: &journal.Parent{RootSpec: "desk", ViaSpecs: []string{"claims"}}},
		},
		"@19": {
			withSpec(`{"mcp_servers":[{"overrides":{"*":{"invented":1}}}]}`),
			withSpec(`{"mcp_servers":[{"headers":{"X-Project-Key":{"invented":1}}}]}`),
			journal.RunStarted{Requires: "rules approvers"},
			journal.Suspended{Reason: journal.ReasonApproval, Approvers: []string{"finance"}},
			journal.ToolCallStarted{Replay: 4},
			journal.RunStarted{Requires: "conditions limits invented"},
			withSpec(`{"skills":[{"invented":1}]}`),
			withSpec(`{"agents":[{"invented":1}]}`), withSpec(`{"agents":[{"spec":{"agents":[{"spec":{"invented":1}}]}}]}`),
			withSpec(`{"peers":[{"invented":1}]}`), journal.RunStarted{Requires: "invented"}, journal.Suspended{Reason: "invented"},
			withSpec(`{"invented":1}`), withSpec(`{"model":{"fallback":[{"invented":1}]}}`),
			withSpec(`{"mcp_servers":[{"oauth":{"identity_provider":{"invented":1}}},{"timeout":"1s"}]}`),
			journal.RunFinished{Error: &journal.Error{Kind: "Invented"}}, journal.ToolCallFinished{Error: &journal.Error{Kind: "Invented"}},
			inventedEntry{},
		},
	} {
		for _, entry := range entries {
			stored, err := new(journal.Encoder).Encode(journal.Record{Entry: entry})
			if err != nil {
				t.Fatal(err)
			}
			got := journalformat.Tag(entry, stored.Body)
			if want := string(entry.Type()) + tag; got != want {
				t.Errorf("Tag(%.80v) = %q, want %q", entry, got, want)
			}
			rows := []journal.StoredAt{{Stored: journal.Stored{Type: journal.Type(got)}}}
			if err := journalformat.Untag("run", rows); err != nil || rows[0].Type != entry.Type() {
				t.Errorf("Untag(%q) = %q, %v", got, rows[0].Type, err)
			}
		}
	}
}

func TestTag_UsesCurrentFormatForUnlistedFields(t *testing.T) {
	for body, entry := range map[string]journal.Entry{
		`{"owner":"a","takeover":1}`:             journal.RunContinued{},
		`{"invented":1,"parts":[]}`:              journal.ToolCallFinished{},
		`{"full_bytes":1,"raw":{}}`:              journal.ToolCallFinished{Raw: []byte("{}")},
		`{"call_id":"a","raw":{},"invented":1}`:  journal.ToolCallFinished{Raw: []byte("{}")},
		`{"full":{"invented":1}}`:                journal.ToolCallFinished{Raw: []byte(`{"stored":"in a document"}`)},
		`{"parent":{"limits":[{"invented":1}]}}`: journal.RunStarted{},
		`{"sent_files":[{"invented":1}]}`:        journal.Resumed{},
		`{"origin":{"invented":1}}`:              journal.Suspended{},
		`{"labels":[{"invented":1}]}`:            journal.ChildFinished{},
		`{"invented":1}`:                         journal.RetryScheduled{},
	} {
		if got, want := journalformat.Tag(entry, []byte(body)), string(entry.Type())+"@19"; got != want {
			t.Errorf("Tag(%s) = %q, want %q", body, got, want)
		}
	}
}

func TestUntag_ReadsTheTagsOfEveryRelease(t *testing.T) {
	for _, stored := range []journal.Type{"resumed", "resumed@2", "resumed@17", "resumed@18", "resumed@19"} {
		rows := []journal.StoredAt{{Stored: journal.Stored{Type: stored}}}
		if err := journalformat.Untag("run", rows); err != nil || rows[0].Type != journal.TypeResumed {
			t.Errorf("Untag(%q) = %q, %v", stored, rows[0].Type, err)
		}
	}
}

func TestColumn_LeavesAFinishedRunToThePreviousRelease(t *testing.T) {
	for _, test := range []struct {
		status journal.Status
		tags   []string
		want   int
	}{
		{journal.StatusRunning, []string{"run_continued@18"}, 19},
		{journal.Status(journal.StateAborted), []string{"cancel_requested@18", "run_finished@18"}, 18},
		{journal.Status(journal.StateAborted), []string{"tool_call_finished@19", "run_finished@18"}, 19},
	} {
		if got := journalformat.Column(test.status, test.tags); got != test.want {
			t.Errorf("Column(%s, %q) = %d, want %d", test.status, test.tags, got, test.want)
		}
	}
}

func TestTag_DoesNotScanRawResult(t *testing.T) {
	const unterminated = `{"text`
	got := journalformat.Tag(journal.ToolCallFinished{Raw: []byte(unterminated)}, []byte(`{"call_id":"a","raw":`+unterminated+"}"))
	if got != "tool_call_finished@18" {
		t.Errorf("Tag = %q, want format 18", got)
	}
}

// Tag reads only a record's top-level keys, because nested values may be large or in documents.
// A new nested field therefore needs a rule in previousReleaseReads or a new top-level key, unless that release
// can ignore it. For example, a history with Message.Full sets the key "excerpts", and one with
// Message.Skill the key "skills". OfferedServer.Needs occurs only in a Run whose Spec has on_demand, which tags its first record.
// RequestedCall.Queued is only for display.
func TestTag_NestedTypesHaveOnlyReviewedFields(t *testing.T) {
	for nested, reviewed := range map[reflect.Type]string{
		reflect.TypeFor[model.Message]():         "Role Text Parts ToolCalls CallID Failed Full Skill Writes",
		reflect.TypeFor[model.Part]():            "Type Text Name MediaType Digest State Origin Endpoint",
		reflect.TypeFor[model.ToolCall]():        "ID Name Arguments",
		reflect.TypeFor[model.Usage]():           "Input Output CacheRead CacheWrite CacheWrite1h Reasoning",
		reflect.TypeFor[model.OmittedTool]():     "Name Reason",
		reflect.TypeFor[journal.Compaction]():    "Summarized Summary KeptFrom BriefingFrom KeptMemory Old Recent Shortened Blocked WriteBytes CountedWrites",
		reflect.TypeFor[journal.Truncation]():    "Messages Bytes",
		reflect.TypeFor[journal.Error]():         "Kind Message Budget ProviderStop Unpriced",
		reflect.TypeFor[journal.Input]():         "Requests State",
		reflect.TypeFor[journal.OfferedServer](): "Name Reachable ToolCount Deferred Reason Needs",
		reflect.TypeFor[journal.OfferedTool]():   "Name Server Tool Class",
		reflect.TypeFor[journal.RequestedCall](): "CallID Name Arguments Queued",
	} {
		for _, field := range reflect.VisibleFields(nested) {
			if field.IsExported() && field.Tag.Get("json") != "-" && !slices.Contains(strings.Fields(reviewed), field.Name) {
				t.Errorf("%s stores the new field %s: decide how Tag treats it", nested, field.Name)
			}
		}
	}
}
