package clients_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

const (
	// heldQueuedHeld makes the model call a write, a read and another write in one response. Both writes need approval.
	heldQueuedHeld = "steps shop__drop,shop__find,shop__drop"
	blockedLine    = "Already approved, and waiting for this call: shop__drop"
)

// approveParts approves each call in the JSON of an AI SDK message.
var approveParts = strings.NewReplacer(`"approval-requested"`, `"approval-responded"`, `"approval":{`, `"approval":{"approved":true,`)

func newStrictChatFixture(t *testing.T) *chatFixture {
	return newChatFixture(t, func(options *httpapi.Options) {
		strict := options.Specs()["support"].Spec()
		strict.CallOrder = spec.CallOrderStrict
		version, err := spec.New(strict)
		check(t, err)
		options.Specs()["support"] = version
	})
}

func TestQueuedCall_IsNotShownAndApprovedOneSaysWhyItWaits(t *testing.T) {
	announcements := map[string]string{aiSDK: `"tool-input-available"`, agUI: `"TOOL_CALL_START"`, completions: "requires approval."}
	for route, announcement := range announcements {
		f := newStrictChatFixture(t)
		first := f.say("cho", route, heldQueuedHeld)
		if strings.Count(first.body, announcement) != 2 || strings.Contains(first.body, "shop__find") || strings.Contains(first.body, blockedLine) {
			t.Errorf("%s does not show just the two held calls: %s", route, first.body)
		}

		check(t, f.runs.Approve(t.Context(), first.run, "call2", "cho"))
		var waits gjson.Result
		harness.Eventually(t, "the Run is suspended again", func() bool {
			run := gjson.Parse(f.do("cho", "GET /v1/runs/"+first.run, "").body)
			waits = run.Get("waits")
			return run.Get("status").Str == string(journal.StatusSuspended)
		})
		equal(t, "the waits", waits.Get("#.[call_id,blocks]|@ugly").Raw, `[["call0",[{"call_id":"call2","name":"shop__drop"}]]]`)
		again := f.say("cho", route, heldQueuedHeld)
		if again.run != first.run || strings.Count(again.body, announcement) != 1 || !strings.Contains(again.body, blockedLine) {
			t.Errorf("%s does not show the undecided call with the one that it blocks: %s", route, again.body)
		}
	}
}

// An application may send each decision by itself, instead of waiting for all of them.
func TestAISDK_ApprovedCallThatWaitsIsExplained(t *testing.T) {
	f := newStrictChatFixture(t)
	f.say("cho", aiSDK, heldQueuedHeld)
	message := gjson.Get(f.do("cho", "GET /v1/specs/support/ai-sdk/t/messages", "").body, "messages.1")
	last := message.Get("parts|@reverse|0").Raw
	responded := strings.Replace(message.Raw, last, approveParts.Replace(last), 1)

	got := f.do("cho", aiSDK, fmt.Sprintf(chatProtocols[aiSDK], heldQueuedHeld, ","+responded, "")).body
	contains(t, got, `"type":"data-wait"`, `"blocks":[{"call_id":"call2","name":"shop__drop"}]`)
	if strings.Contains(got, "tool-input-available") {
		t.Errorf("a call is shown again: %s", got)
	}
}

// The first call needs a second approval, because its tool has changed. The approved call behind it has no result yet, but
// the client sends its decisions anyway, so the first call needs no copy in a new step.
func TestAISDK_SecondApprovalStaysOnItsCall(t *testing.T) {
	server := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "write"}, mcptest.Tool{Name: "drop"}))
	f := newChatFixture(t, func(options *httpapi.Options) {
		options.Specs()["support"] = harness.Agent(t, func(s *spec.Spec) {
			s.Name = "support"
			s.CallOrder = spec.CallOrderStrict
		}, harness.ServerSpec(server))
	})
	const text = "steps crm__write,crm__drop"
	f.say("cho", aiSDK, text)
	message := gjson.Get(f.do("cho", "GET /v1/specs/support/ai-sdk/t/messages", "").body, "messages.1").Raw
	server.SetTools(mcptest.Tool{Name: "write", Description: "Changed."}, mcptest.Tool{Name: "drop"})
	_, err := f.runtimes[0].Reconnect(t.Context(), chatCallers["cho"].Scope, server.URL())
	check(t, err)

	got := f.do("cho", aiSDK, fmt.Sprintf(chatProtocols[aiSDK], text, ","+approveParts.Replace(message), "")).body
	if strings.Count(got, "tool-approval-request") != 1 || strings.Contains(got, "tool-input-available") {
		t.Errorf("the response is not just one request for approval: %s", got)
	}
}

// The client has the first three calls from its earlier stream, and lacks the last.
func TestAGUI_ResumeWithoutMessagesAnnouncesEachQueuedCallOnce(t *testing.T) {
	f := newChatFixture(t)
	first := f.say("cho", agUI, "steps shop__find,shop__drop,shop__drop,shop__find")
	var resume []string
	for _, id := range slices.Compact(waitID.FindAllString(first.body, -1)) {
		resume = append(resume, fmt.Sprintf(`{"interruptId":%q,"status":"resolved","payload":{"approved":true}}`, id))
	}
	got := f.do("cho", agUI, `{"threadId":"t","runId":"r2","messages":[],"resume":[`+strings.Join(resume, ",")+"]}").body
	var started []string
	for line := range strings.Lines(got) {
		if event := gjson.Parse(strings.TrimPrefix(line, "data: ")); event.Get("type").Str == "TOOL_CALL_START" {
			started = append(started, event.Get("toolCallId").Str)
		}
	}
	equal(t, "the announced calls", strings.Join(started, " "), first.run+"-1-c4")
	contains(t, got, stepsReport)
}
