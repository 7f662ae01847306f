package runs_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// respondFunc is a model that streams nothing.
type respondFunc func(model.Request) (model.Response, error)

func (f respondFunc) Generate(_ context.Context, request model.Request, _ func(string)) (model.Response, error) {
	return f(request)
}

func TestText_IsTheFinalResponse(t *testing.T) {
	report := strings.Repeat("Sales rose. ", 50) + "That is all."
	beside := func(text, id string) model.Response {
		return model.Response{Text: text, ToolCalls: []model.ToolCall{harness.Call(id, "crm__read", "{}")}}
	}
	for name, test := range map[string]struct {
		responses []model.Response
		want      string
	}{
		"a report":          {[]model.Response{beside(report, "a"), {Text: "Saved."}}, "Saved."},
		"a remark":          {[]model.Response{beside("Let me look that up.", "a"), {Text: "7"}}, "7"},
		"an earlier plan":   {[]model.Response{beside(report, "a"), beside("", "b"), {Text: "7"}}, "7"},
		"a repeated report": {[]model.Response{beside(report, "a"), {Text: report}}, report},
	} {
		harness.Virtual(t, func(t testing.TB) {
			port := respondFunc(func(request model.Request) (model.Response, error) {
				return test.responses[len(request.Messages)/2], nil
			})
			f := newFixtureWithModel(t, port, psych.Options{Approvals: harness.NoApprovals}, nil)
			if got := f.wait(f.start("go"), journal.StateCompleted).Text; got != test.want {
				t.Errorf("%s: the text is %q", name, got)
			}
		})
	}
}

func TestChild_ReportBesideACallReachesItsParent(t *testing.T) {
	report := strings.Repeat("Sales rose. ", 50) + "That is all."
	port := respondFunc(func(request model.Request) (model.Response, error) {
		response, err := commands{}.Generate(t.Context(), request, nil)
		if len(request.Messages) == 1 && strings.HasPrefix(request.Messages[0].Text, "crm__read") {
			response.Text = report
		}
		return response, err
	})
	for _, task := range []string{"child:crm__read", "child:crm__read/crm__read"} {
		harness.Virtual(t, func(t testing.TB) {
			f := newFixtureWithModel(t, port, psych.Options{Approvals: harness.NoApprovals}, nil)
			if got := f.wait(f.start(task), journal.StateCompleted).Text; strings.Count(got, report) != 1 {
				t.Errorf("%s: the parent read %q", task, got)
			}
		})
	}
}

func TestChild_UsersAnswerReachesTheRootEvenAfterACancellation(t *testing.T) {
	port := respondFunc(func(request model.Request) (model.Response, error) {
		switch task := request.Messages[0].Text; {
		case task != "ask":
			return commands{}.Generate(t.Context(), request, nil)
		case len(request.Messages) == 1:
			return model.Response{ToolCalls: []model.ToolCall{harness.Call("q", "ask_user", `{"question":"Refund it?"}`)}}, nil
		default:
			return model.Response{Text: "Done."}, nil
		}
	})
	for _, task := range []string{"child:ask", "child:leaf:ask"} {
		for _, end := range []journal.RunState{journal.StateCompleted, journal.StateAborted} {
			harness.Virtual(t, func(t testing.TB) {
				f := newFixtureWithModel(t, port, psych.Options{Store: harness.NewStore(t)}, func(s *spec.Spec) {
					s.Agents[0].Spec.AskUser = true
					s.Agents[0].Spec.Agents[0].Spec.AskUser = true
				})
				run := f.start(task)
				wait := f.wait(run, psych.StateSuspended).Waits[0]
				check(t, f.Runs().Answer(t.Context(), run.ID(), wait.CallID, "ann", []byte(`{"question":{"action":"accept","content":{"answer":"Never."}}}`)))
				if end == journal.StateCompleted {
					f.resume(run.ID(), end)
				} else {
					check(t, f.Runs().Cancel(t.Context(), run.ID(), "ann"))
				}
				for _, status := range f.statuses() {
					if status != string(end) {
						t.Errorf("%s: a Run is %s, want %s", task, status, end)
					}
				}
				if got := f.resultsOf(wait.Origin.RunID); got != "[Never.]" {
					t.Errorf("%s, %s: the question has the result %s", task, end, got)
				}
				if got := f.resultsOf(run.ID()); !strings.Contains(got, `asked the user "Refund it?". The answer was "Never."`) {
					t.Errorf("%s, %s: the root has the result %s", task, end, got)
				}
			})
		}
	}
}

// resultsOf returns the recorded results of a Run's calls.
func (f treeFixture) resultsOf(id string) string {
	var results []string
	records, err := f.Runs().Records(f.t.Context(), id, 0)
	check(f.t, err)
	for _, record := range records {
		if finished, ok := record.Entry.(journal.ToolCallFinished); ok {
			results = append(results, finished.Result)
		}
	}
	return fmt.Sprint(results)
}
