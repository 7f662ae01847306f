package runs_test

import (
	"context"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

var salesReport = strings.Repeat("Sales rose. ", 50) + "That is all."

// silentAfter returns a model that gives the responses in order, and then only empty ones. If the input is "delegate", it calls
// the sub-agent instead, and answers with that call's result.
func silentAfter(responses ...model.Response) model.Port {
	return respondFunc(func(request model.Request) (model.Response, error) {
		var turn int
		for _, message := range request.Messages {
			if message.Role == model.RoleAssistant {
				turn++
			}
		}
		delegates := request.Messages[0].Text == "delegate"
		switch {
		case delegates && turn == 0:
			return model.Response{ToolCalls: []model.ToolCall{harness.Call("d", "child", `{"task":"go"}`)}}, nil
		case delegates:
			return model.Response{Text: request.Messages[len(request.Messages)-1].Text}, nil
		case turn < len(responses):
			return responses[turn], nil
		default:
			return model.Response{}, nil
		}
	})
}

func textBeside(text string, tools ...string) model.Response {
	response := model.Response{Text: text}
	for _, tool := range tools {
		response.ToolCalls = append(response.ToolCalls, harness.Call(tool, tool, "{}"))
	}
	return response
}

func TestText_IsTheReportBeforeAnEmptyFinalResponse(t *testing.T) {
	for name, test := range map[string]struct {
		responses []model.Response
		want      string
	}{
		"a report":        {[]model.Response{textBeside(salesReport, "crm__write")}, salesReport},
		"a remark":        {[]model.Response{textBeside("Let me save that.", "crm__write")}, ""},
		"a refused call":  {[]model.Response{textBeside(salesReport, "crm__write", "crm__missing")}, ""},
		"an earlier plan": {[]model.Response{textBeside(salesReport, "crm__read"), textBeside("", "crm__write")}, ""},
	} {
		harness.Virtual(t, func(t testing.TB) {
			f := newFixtureWithModel(t, silentAfter(test.responses...), psych.Options{Approvals: harness.NoApprovals}, nil)
			if got := f.wait(f.start("go"), journal.StateCompleted).Text; got != test.want {
				t.Errorf("%s: the text is %q", name, got)
			}
		})
	}
}

// Each of these calls has the outcome "ok", but the report was written before its result, which may contradict it.
func TestText_OmitsAReportWhoseCallWentAnotherWay(t *testing.T) {
	for name, test := range map[string]struct {
		call   model.ToolCall
		decide func(ctx context.Context, runs psych.Runs, id string) error
		want   string
	}{
		"an approved call": {
			call: harness.Call("c", "crm__write", `{"n":100}`),
			decide: func(ctx context.Context, runs psych.Runs, id string) error {
				return runs.Approve(ctx, id, "", "boss")
			},
			want: salesReport,
		},
		"an edited call": {
			call: harness.Call("c", "crm__write", `{"n":100}`),
			decide: func(ctx context.Context, runs psych.Runs, id string) error {
				return runs.Approve(ctx, id, "", "boss", psych.WithArguments([]byte(`{"n":5}`)))
			},
		},
		"a sub-agent's denied call": {
			call: harness.Call("c", "child", `{"task":"crm__write"}`),
			decide: func(ctx context.Context, runs psych.Runs, id string) error {
				return runs.Deny(ctx, id, "", "boss", "no")
			},
		},
		"a declined question": {
			call: harness.Call("c", "ask_user", `{"question":"Really?"}`),
			decide: func(ctx context.Context, runs psych.Runs, id string) error {
				return runs.Decline(ctx, id, "", "ann")
			},
		},
	} {
		harness.Virtual(t, func(t testing.TB) {
			root := silentAfter(model.Response{Text: salesReport, ToolCalls: []model.ToolCall{test.call}})
			port := respondFunc(func(request model.Request) (model.Response, error) {
				if request.Messages[0].Text == "go" {
					return root.Generate(t.Context(), request, nil)
				}
				return commands{}.Generate(t.Context(), request, nil)
			})
			options := psych.Options{Store: harness.NewStore(t), Approvals: approval.Rules{Always: []string{"crm__write"}}}
			f := newFixtureWithModel(t, port, options, func(s *spec.Spec) { s.AskUser = true })
			run := f.start("go")
			f.wait(run, psych.StateSuspended)
			if err := test.decide(t.Context(), f.Runs(), run.ID()); err != nil {
				t.Fatal(name, err)
			}
			if got := f.resume(run.ID(), journal.StateCompleted).Text; got != test.want {
				t.Errorf("%s: the text is %q", name, got)
			}
		})
	}
}

func TestChild_ReportBeforeAnEmptyFinalResponseIsItsAnswer(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		port := silentAfter(textBeside(salesReport, "crm__write"))
		f := newFixtureWithModel(t, port, psych.Options{Approvals: harness.NoApprovals}, nil)
		if got := f.wait(f.start("delegate"), journal.StateCompleted).Text; got != salesReport {
			t.Errorf("the parent read %q", got)
		}
	})
}
