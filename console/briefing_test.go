package console_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

func (s *fixture) publish(agent spec.Spec) {
	s.t.Helper()
	agent.Model = spec.Model{Model: "gpt-5"}
	version, err := spec.New(agent)
	testfail.On(s.t, err)
	_, err = s.runtime.Admin().PutSpec(s.t.Context(), "acme", version, "")
	testfail.On(s.t, err)
}

func (s *fixture) checkCalled(tool string, want ...string) {
	s.t.Helper()
	got := s.called(tool)
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		s.t.Errorf("%s has received %q, want %q", tool, got, want)
	}
}

// The approver's page was loaded before the message, and finds it only at the first click.
func TestApprover_HasSeenTheMessageThatStoppedTheirApproval(t *testing.T) {
	s := newFixture(t)
	requester := s.signIn("ann", drive.Look{})
	approver := s.signIn("cho", drive.Look{})
	scenario(t, requester, "briefing.js", "requestDrop", nil, nil)
	scenario(t, approver, "briefing.js", "openQueue", nil, nil)
	scenario(t, requester, "briefing.js", "steerWhileWaiting", nil, nil)
	var seqs [2]int64
	scenario(t, approver, "briefing.js", "approveAfterMessage", nil, &seqs)
	if seen, message := seqs[0], seqs[1]; seen < message {
		t.Errorf("the approval has seen record %d, but the message is record %d", seen, message)
	}
}

func TestApprover_SeesALaterMessageAndAnEarlierWrite(t *testing.T) {
	s := newFixture(t)
	given := object{"screenshots": *screenshots}
	requester := s.signIn("ann", drive.Look{})
	approver := s.signIn("cho", drive.Look{})
	for _, given["queues"] = range []bool{true, false} {
		for _, step := range []struct {
			page *drive.Page
			name string
		}{
			{requester, "requestDrop"}, {approver, "openQueue"},
			{requester, "takeItBack"}, {approver, "approveTooLate"},
			{requester, "cancelAndSend"},
		} {
			scenario(t, step.page, "briefing.js", step.name, given, nil)
			checkAccessible(t, step.page)
		}
	}
	s.checkCalled("drop")

	scenario(t, requester, "briefing.js", "requestDrop", given, nil)
	scenario(t, requester, "briefing.js", "steerWhileWaiting", given, nil)
	scenario(t, approver, "briefing.js", "approveDespiteMessage", given, nil)
	scenario(t, requester, "briefing.js", "regenerateDrop", given, nil)
	scenario(t, approver, "briefing.js", "seeRepeat", given, nil)
	checkAccessible(t, approver)
	s.checkCalled("drop", `{"order":7}`)
}

func TestApprover_DecidesSeveralCallsTogether(t *testing.T) {
	s := newFixture(t)
	desk := mcptest.NewServer(t, mcptest.Tools(
		mcptest.Tool{Name: "edit", Call: func(_ context.Context, call mcptest.Call) mcptest.Result {
			s.recordCall(call)
			return mcptest.Text("edited")
		}},
		mcptest.Tool{Name: "refund"},
	))
	desk.On(mcptest.CallOf("refund"), mcptest.Do("lose the response", func(*mcptest.Exchange) { panic(http.ErrAbortHandler) }))
	s.publish(spec.Spec{Name: "desk", MCPServers: []spec.Server{{Name: "desk", URL: desk.URL(), SendMetadata: []string{"workspace"}}}})
	var tasks []string
	calls := []string{`desk__refund {"order":7}`}
	for i := range 20 {
		tasks = append(tasks, fmt.Sprintf(`{"task":%d}`, i+1))
		calls = append(calls, "desk__edit "+tasks[i])
	}
	given := object{
		"screenshots": *screenshots,
		"first":       s.start("ann", "desk", calls[0]),
		"calls":       strings.Join(calls, " && "),
	}
	page := s.signIn("cho", drive.Look{})
	scenario(t, page, "briefing.js", "selectAll", given, nil)
	checkAccessible(t, page)
	s.checkCalled("edit")
	scenario(t, page, "briefing.js", "decideTogether", given, nil)
	s.checkCalled("edit", tasks[2:]...)
	if refunds := len(desk.Requests(mcptest.CallOf("refund"))); refunds != 1 {
		t.Errorf("the desk has received %d refunds, want 1", refunds)
	}
}

func TestApprover_IsStoppedByAFailedCheckAndByARepeat(t *testing.T) {
	s := newFixture(t)
	given := object{"run": s.start("ann", "support", `shop__drop {"order":7} && shop__drop {"order":7}`)}
	page := s.signIn("cho", drive.Look{})
	scenario(t, page, "briefing.js", "approveWithoutCheck", given, nil)
	s.checkCalled("drop")
	scenario(t, page, "briefing.js", "approveAfterEqualCall", given, nil)
	s.checkCalled("drop", `{"order":7}`)
}

func TestApprover_LearnsThatLongTextsWereNotComparedInFull(t *testing.T) {
	s := newFixture(t)
	call := func(ending string) string {
		return `shop__drop {"note":"` + strings.Repeat("word ", 60) + ending + `"}`
	}
	given := object{"run": s.start("ann", "support", call("yes")+" && "+call("not"))}
	scenario(t, s.signIn("cho", drive.Look{}), "briefing.js", "seePossibleRepeat", given, nil)
}

func TestChat_HelpsWithEverydayProblems(t *testing.T) {
	s := newFixture(t)
	s.publish(spec.Spec{Name: "writer", Files: true})
	page := s.signIn("ann", drive.Look{})
	given := object{"screenshots": *screenshots}
	for _, step := range []string{"linkNamesakes", "continueLongAnswer", "escapeEditor", "explainUploadLimits", "keepLatestAgent"} {
		scenario(t, page, "everyday.js", step, given, nil)
		checkAccessible(t, page)
	}
}
