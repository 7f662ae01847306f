package admission

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/trust"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
)

// inheritanceRow states what becomes of one field of a Run's [journal.RunStarted].
//
// Each of the four cells in the middle belongs to something that is built from the Run, and lists which of its fields
// depend on the row's field. For example, the row of Input has "History" for a follow-up, and "Input History" for a retry.
// A field that has the row's own name gets the same value, unless it is [transformed]. A cell may also be [nothing] or
// [rejected].
type inheritanceRow struct {
	field string
	// followUp is for inherit.go and record.go, retry for retry.go, and subAgent for runstore/child.go. All three name
	// fields of RunStarted. recorded is for evalcase/record.go, and names fields of [evalcase.Case].
	followUp, retry, subAgent, recorded string
	// sized means that [runlog.Size] counts the field. It must if a caller or a model can make the field large.
	sized bool
	// sample is a value of the field that differs from that of [plainStart]. If the field is sized, the sample is larger.
	sample any
}

const (
	// nothing means that the field has no effect. The new Run gets its own value from its request or the current policy, or none.
	nothing = ""
	// rejected means that a Run with the row's sample cannot be continued in this way.
	rejected = "rejected"

	sized = true
	small = false
)

// inheritanceTable is the one place that states what a Run inherits. A new field of RunStarted needs a row.
var inheritanceTable = []inheritanceRow{
	// The columns are: field, follow-up, retry, sub-agent, recorded case, size, sample.

	// The agent and its user.
	{"Spec", nothing, nothing, "Parent", nothing, small, "other"},
	{"Version", nothing, nothing, nothing, nothing, small, "other"},
	{"Definition", nothing, "Definition Version", "Definition Version", nothing, sized, supportSpec("Be brief.").Canonical()},
	{"OutputOrder", nothing, "OutputOrder", "OutputOrder", nothing, sized, reorderedOutput},
	{"Draft", rejected, rejected, "Draft", nothing, small, true},
	{"Scope", rejected, "Scope", "Scope", "Principal", small, messages.Scope{Tenant: "acme", Principal: "bob"}},
	{"Delegate", nothing, nothing, "Delegate", nothing, small, "portal"},

	// The message and its options.
	{"Input", "History", "Input History", nothing, "Input", sized, "Refund order 7, please."},
	{"Attachments", "History", "History", nothing, "Attachments", sized, []model.Part{{Type: model.PartText, Text: "a receipt", Name: "a.txt"}}},
	{"Context", "History", "History", nothing, nothing, sized, "It is Monday."},
	{"TypedFrom", nothing, "TypedFrom", nothing, "Typed", small, 2},
	{"Relayed", nothing, "Relayed", nothing, "Untrusted", small, true},
	{"Metadata", nothing, "Metadata", "Metadata", "Metadata", sized, map[string]string{"workspace": "w1"}},
	{"Instructions", nothing, "Instructions", nothing, "Instructions", sized, "Use French."},
	{"ClientTools", nothing, "ClientTools", nothing, "ClientTools", sized, []journal.ClientTool{{Name: "locate", InputSchema: json.RawMessage(`{}`)}}},
	{"TimeZone", "TimeZone Context", "TimeZone", "TimeZone", "TimeZone", small, "Asia/Tokyo"},
	{"Memory", nothing, "Memory", "Memory", nothing, small, journal.MemoryOff},
	{"SavesFiles", nothing, nothing, nothing, nothing, small, true},

	// The request. A message over A2A is recognized by its key.
	{"Key", nothing, "Relayed", nothing, "Untrusted", small, trust.A2AKeyPrefix + "k"},
	{"OptionsDigest", nothing, nothing, nothing, nothing, small, "digest"},
	{"TraceParent", nothing, nothing, nothing, nothing, small, "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"},
	{"TraceState", nothing, nothing, nothing, nothing, small, "vendor=1"},
	// A sub-agent's value is not copied: the parent's actor computes it when it delegates.
	{"CatchUpUntil", nothing, nothing, nothing, nothing, small, time.Date(2030, 1, 1, 8, 0, 0, 0, time.UTC)},
	{"Owner", nothing, nothing, nothing, nothing, small, "owner_1"},
	{"WarningDetails", nothing, nothing, nothing, nothing, small, []model.Warning{{Code: "other", Text: "Something was lost."}}},

	// A gateway client.
	// A gateway call belongs to no conversation, so a follow-up finds neither the Run nor its writes there.
	{"Client", "History SeenRuns", rejected, nothing, rejected, small, "editor"},
	{"ClientSession", nothing, nothing, nothing, nothing, small, "session"},
	{"Request", nothing, nothing, nothing, nothing, small, journal.MCPRequest{ID: "1"}},
	{"AgentClient", nothing, "AgentClient Relayed", "AgentClient", "Untrusted", small, journal.AgentClient{Spec: "support"}},

	// The Run's position.
	{"Conversation", "Conversation", "Conversation", "Conversation", nothing, small, "run_first"},
	{"Thread", "Thread", "Thread", nothing, nothing, small, "t"},
	// Older releases record no Conversation. It is then found by walking back along Follows and Retries.
	{"Follows", "Conversation SeenRuns", "Conversation SeenRuns", nothing, nothing, small, "run_earlier"},
	{"Retries", "Conversation SeenRuns History", "Conversation SeenRuns History", nothing, "Retry", small, "run_earlier"},
	{"Parent", rejected, rejected, "Parent", nothing, small, &journal.Parent{RunID: topID, CallID: "c1", Agent: "support", Root: topID}},
	// A queued Run gets its history from a later record, and then passes it on like any other Run.
	// A queued Run has one more record, which moves Parent.RootSeq.
	{"Queued", nothing, nothing, "Parent", nothing, small, true},
	{"Interrupts", nothing, nothing, nothing, nothing, small, "run_earlier"},
	{"Replacement", nothing, nothing, nothing, nothing, small, true},

	// The conversation so far.
	{"History", "History", "History", nothing, "History", sized, append(slices.Clone(plainHistory), plainHistory...)},
	{"Imported", nothing, nothing, nothing, nothing, small, len(plainHistory)},
	{"Compaction", "Compaction", "Compaction", nothing, nothing, sized, journal.Compaction{Summarized: 2, Summary: "They greeted each other."}},
	// A new Run derives Skills from its History, and takes ToolDefinitions from the latest turn, which this Run has.
	{"Skills", nothing, nothing, nothing, nothing, small, []string{"refunds"}},
	{"Files", "Files", "Files", nothing, "Files", sized, []journal.File{{Path: "/files/a.txt", Digest: "d", Size: 1, Data: []byte("a")}}},
	{"ToolDefinitions", nothing, nothing, nothing, nothing, small, []journal.Document{{Digest: "d"}}},
	// A follow-up or a retry keeps Sessions only for servers with "session: conversation", and this Spec has none.
	{"Sessions", nothing, nothing, nothing, nothing, small, map[string]string{"browser": "label"}},
	{"Labels", "Labels", "Labels", "Labels", "Labels", small, []journal.Label{{Name: "private", RunID: "run_earlier", CallID: "c", Tool: "crm__read"}}},
	// Only the first follow-up gets Series, and only if its Version is the same. The sample has no calls left, so none gets it.
	{"Series", nothing, nothing, nothing, nothing, small, []journal.Series{{ID: "run_earlier:5", Name: "shop__refund", Calls: 1, Used: 1}}},

	// The account of writes.
	{"Unknown", "Unknown", "Unknown", "Unknown", nothing, sized, []journal.UnknownWrite{{Name: "shop__refund", RunID: "run_earlier", CallID: "c"}}},
	{"UnknownCalls", nothing, "UnknownCalls WarningDetails", nothing, nothing, small, []journal.UnknownCall{{RunID: "run_earlier", CallID: "c", Name: "shop__refund"}}},
	{"BranchWrites", "History", "History", nothing, "History", sized, []model.Write{{RunID: "run_other", Tool: "shop__refund", Outcome: "ok", Times: 1, Branch: true}}},
	// These two decide which other Runs a follow-up or a retry reads for their writes. The test's store has no such Runs.
	{"OpenBranches", nothing, nothing, nothing, nothing, small, []string{"run_other"}},
	{"SeenRuns", nothing, nothing, nothing, nothing, small, []string{"other"}},

	// The policy and the release at the time of admission.
	// After a Run with an older Guard, the writes in the history are read from the conversation's Runs again.
	{"Guard", "History", "History", "Guard", nothing, small, 2},
	// A follow-up or a retry warns of the protections that its process lacks.
	{"Requires", "WarningDetails", "WarningDetails", "Requires", nothing, small, "conditions bind"},
	{"Webhooks", nothing, nothing, nothing, nothing, small, "alerts"},
}

func TestInheritance_HasOneRowForEachField(t *testing.T) {
	rows := map[string]int{}
	for _, row := range inheritanceTable {
		rows[row.field]++
	}
	for _, field := range reflect.VisibleFields(reflect.TypeFor[journal.RunStarted]()) {
		if !field.Anonymous && rows[field.Name] != 1 {
			t.Errorf("RunStarted.%s has %d rows in inheritanceTable; decide what a follow-up, a retry, a sub-agent and a recorded case get",
				field.Name, rows[field.Name])
		}
	}
}

// For each row, the test stores two Runs that differ only in the row's field, and compares what is built from them.
func TestInheritance_CodeAgreesWithEachRow(t *testing.T) {
	plain := heirsOf(t, plainStart())
	for _, row := range inheritanceTable {
		t.Run(row.field, func(t *testing.T) {
			started := plainStart()
			field := reflect.ValueOf(&started).Elem().FieldByName(row.field)
			if reflect.DeepEqual(field.Interface(), row.sample) {
				t.Fatal("the sample is the value of plainStart")
			}
			field.Set(reflect.ValueOf(row.sample))

			varied := heirsOf(t, started)
			row.check(t, "a follow-up", row.followUp, plain.followUp, varied.followUp)
			row.check(t, "a retry", row.retry, plain.retry, varied.retry)
			row.check(t, "a sub-agent", row.subAgent, plain.subAgent, varied.subAgent)
			row.check(t, "a recorded case", row.recorded, plain.recorded, varied.recorded)

			isCounted := runlog.Size(journal.Record{Entry: started}) > runlog.Size(journal.Record{Entry: plainStart()})
			if isCounted != row.sized {
				t.Errorf("runlog.Size counts the field: %t; the row has %t", isCounted, row.sized)
			}
		})
	}
}

// check compares one of the row's cells with what the code has built from the plain Run and from the varied one.
func (row inheritanceRow) check(t *testing.T, name, cell string, plain, varied heir) {
	t.Helper()
	if plain.err != nil {
		t.Fatalf("cannot build %s from the plain Run: %v", name, plain.err)
	}
	if varied.err != nil {
		if cell != rejected {
			t.Errorf("%s is rejected with %q; the row has %q", name, varied.err, cell)
		}
		return
	}
	changed := changedFields(plain.value, varied.value)
	if !slices.Equal(changed, slices.Sorted(strings.FieldsSeq(cell))) {
		t.Errorf("in %s, the field changes %q; the row has %q", name, strings.Join(changed, " "), cell)
	}
	_, isRun := varied.value.(journal.RunStarted)
	isCopied := isRun && slices.Contains(changed, row.field) && !slices.Contains(transformed, row.field)
	if !isCopied {
		return
	}
	if got := reflect.ValueOf(varied.value).FieldByName(row.field).Interface(); !reflect.DeepEqual(got, row.sample) {
		t.Errorf("%s has the value %+v, want %+v", name, got, row.sample)
	}
}

// transformed names the fields whose value a new Run may change. It extends History and Parent, and a sub-agent gets only
// its own part of the Spec.
var transformed = []string{"History", "Parent", "Definition", "OutputOrder"}

// changedFields returns the sorted names of the fields in which two structs of one type differ.
func changedFields(a, b any) []string {
	var changed []string
	for _, field := range reflect.VisibleFields(reflect.TypeOf(a)) {
		if field.Anonymous || !field.IsExported() {
			continue
		}
		before := reflect.ValueOf(a).FieldByIndex(field.Index).Interface()
		after := reflect.ValueOf(b).FieldByIndex(field.Index).Interface()
		if !reflect.DeepEqual(before, after) {
			changed = append(changed, field.Name)
		}
	}
	slices.Sort(changed)
	return changed
}
