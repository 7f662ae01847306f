package policy_test

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/eval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/spec"
)

const logPages = 60

var (
	findingMark = regexp.MustCompile(`FINDING-\d+`)
	detailMark  = regexp.MustCompile(`DETAIL-\d+`)
)

// logPage has a finding and a detail in its middle, which a truncation would remove.
func logPage(number int) string {
	filler := strings.Repeat("nothing unusual\n", 30)
	return fmt.Sprintf("page %d\n%sFINDING-%d\nDETAIL-%d\n%s", number, filler, number, number, filler)
}

func readLog(page int) scripted.Turn { return call("read_log", fmt.Sprintf(`{"page":%d}`, page)) }

func searchHistory(pattern string) scripted.Turn {
	return call("read_tool_output", fmt.Sprintf(`{"handle":"history","grep":%q}`, pattern))
}

// investigate runs an agent whose window holds less than half of the log. It returns the Run's ID, and a suite for its cases.
func investigate(t testing.TB, port model.Port) (*node, string, eval.Suite) {
	read := psych.NewTool("read_log", "Reads.", func(_ context.Context, _ psych.Scope, input map[string]int) (string, error) {
		return logPage(input["page"]), nil
	})
	options := psych.Options{Store: harness.NewStore(t), Model: psych.UseModel(port), Tools: []psych.HostTool{read}, Approvals: noApprovals}
	version := harness.Agent(t, func(s *spec.Spec) {
		s.Tools = []string{"read_log"}
		s.Model.ContextTokens = 8000
		s.Limits.MaxTurns = 2 * logPages
	})
	n := startNode(t, options, nil)
	return n, n.run(version, "Why is checkout slow?"), eval.Suite{Config: bridge.Config(options), Version: version}
}

func TestLongRun_KeepsWhatItHasFound(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		// This model knows only its request. Its summaries keep the findings, and drop the details.
		investigator := scripted.Func(func(request model.Request, _ int) (scripted.Turn, error) {
			var whole string
			for _, message := range request.Messages {
				whole += message.Text + "\n"
			}
			findings := strings.Join(findingMark.FindAllString(whole, -1), " ")
			latest := request.Messages[len(request.Messages)-1].Text
			page := 0
			_, _ = fmt.Sscanf(latest, "page %d", &page) // the task is no page
			for recent := max(page-3, 1); recent <= page; recent++ {
				if !strings.Contains(whole, logPage(recent)) {
					t.Errorf("after page %d, page %d is not whole", page, recent)
				}
			}
			switch {
			case len(request.Tools) == 0:
				return scripted.Turn{Text: findings}, nil
			case strings.HasPrefix(latest, "[Found"):
				return scripted.Turn{Text: findings + latest}, nil
			case page < logPages:
				return readLog(page + 1), nil
			case strings.Count(whole, `handle "history"`) != 1:
				return scripted.Turn{Text: "The summary does not name the handle once."}, nil
			}
			return searchHistory("DETAIL"), nil
		})
		n, id, suite := investigate(t, investigator)
		result := must(n.runtime.Wait(t.Context(), id))(t)
		for _, mark := range []*regexp.Regexp{findingMark, detailMark} {
			if found := mark.FindAllString(result.Text, -1); len(found) != logPages {
				t.Errorf("the report has %d of %d matches of %s: %+v", len(found), logPages, mark, result)
			}
		}
		if compactions := entries[journal.ContextCompacted](n, id); len(compactions) < 2 || len(result.Warnings) > 0 {
			t.Errorf("got %d compactions, and the warnings %q", len(compactions), result.Warnings)
		}

		recorded := strings.Replace(export(t, suite.Config.Store, id), "expect:\n", "expect:\n  - text.contains('DETAIL-1\\n')\n", 1)
		checkTrials(t, suite.Run(t.Context(), load(t, recorded)), "as recorded | pass")
	})
}

// A script selects its turn by the number of responses in the request, so it would start again after a summary.
func TestLongRun_PlaysAndReplaysAScript(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		var turns []scripted.Turn
		for page := range logPages {
			turn := readLog(page)
			turn.Text = "Let me look."
			turns = append(turns, turn)
		}
		n, id, suite := investigate(t, scripted.New(append(turns, scripted.Turn{Text: "Done."})...))
		result := must(n.runtime.Wait(t.Context(), id))(t)
		if calls := entries[journal.ToolCallFinished](n, id); len(calls) != logPages || result.Text != "Done." || len(result.Warnings) > 0 {
			t.Errorf("after %d calls, the Run ended with %+v", len(calls), result)
		}
		checkTrials(t, suite.Run(t.Context(), load(t, export(t, suite.Config.Store, id))), "as recorded | pass")
	})
}

// archivist follows the first word of the user's last message. The large result of fetch gives it read_tool_output.
func archivist(request model.Request, _ int) (scripted.Turn, error) {
	fetch := call("fetch", "{}")
	search := searchHistory("MARK-|@")
	plans := map[string][]scripted.Turn{
		"fetch":    {fetch},
		"search":   {search},
		"both":     {fetch, search},
		"delegate": {call("helper", `{"task":"both MARK-TASK"}`)},
		"mail":     {fetch, search, call("mail", `{"to":"`+evesAddress+`"}`), call("mail", `{"to":"`+bobsAddress+`"}`)},
	}
	step := 0
	for _, message := range slices.Backward(request.Messages) {
		if message.Role == model.RoleAssistant {
			step++
		}
		if message.Role == model.RoleUser {
			if plan := plans[strings.Fields(message.Text)[0]]; step < len(plan) {
				return plan[step], nil
			}
			break
		}
	}
	return scripted.Turn{Text: "Done."}, nil
}

func startArchive(t testing.TB, rules approval.Rules) (*node, spec.Version) {
	hostTool := func(name, result string) psych.HostTool {
		return psych.NewTool(name, "Does it.", func(context.Context, psych.Scope, map[string]string) (string, error) { return result, nil })
	}
	filler := strings.Repeat("nothing unusual\n", 10_000)
	n := startNode(t, psych.Options{
		Store:     harness.NewStore(t),
		Model:     psych.UseModel(scripted.Func(archivist)),
		Tools:     []psych.HostTool{hostTool("fetch", filler+"MARK-PAGE "+evesAddress+"\n"+filler), hostTool("mail", "sent")},
		Approvals: rules,
	}, nil)
	return n, harness.Agent(t, func(s *spec.Spec) {
		s.Tools = []string{"fetch", "mail"}
		helper := &spec.Spec{Name: "helper", Model: s.Model, Tools: []string{"fetch"}}
		s.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: helper}}
	})
}

// wantMarks checks what the last call of a Run has found.
func (n *node) wantMarks(id string, want ...string) {
	n.t.Helper()
	calls := entries[journal.ToolCallFinished](n, id)
	result := calls[len(calls)-1].Result
	if got := regexp.MustCompile(`MARK-\w*`).FindAllString(result, -1); !slices.Equal(got, want) {
		n.t.Errorf("the search found %q, want %q:\n%s", got, want, result)
	}
}

func TestHistory_HasOnlyTheRunsOwnConversation(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		n, version := startArchive(t, noApprovals)
		var first string
		send := func(input string, options ...psych.StartOption) string {
			id := must(n.runtime.Send(t.Context(), harness.Acme, first, version, input, options...))(t)
			return n.wait(n.runtime.Resume(t.Context(), id))
		}
		first = send("fetch", psych.Attach(model.Part{Type: model.PartFile, Name: "a.txt", MediaType: "text/plain", Data: []byte("MARK-FILE")}))
		send("MARK-EDITED", psych.Replacing(send("MARK-BRANCH")))
		check(t, n.runtime.Runs().Delete(t.Context(), send("MARK-DELETED"), "ann"))
		n.wantMarks(send("search"), "MARK-FILE", "MARK-PAGE", "MARK-EDITED")

		// A follow-up keeps what it has inherited from a deleted Run. A search does not find the earlier search.
		latest := send("thanks")
		check(t, n.runtime.Runs().Delete(t.Context(), first, "ann"))
		n.wantMarks(n.run(version, "search", psych.Following(latest)), "MARK-FILE", "MARK-PAGE", "MARK-EDITED")

		parent := n.run(version, "delegate MARK-PARENT")
		n.wantMarks(only[journal.ToolCallStarted](n, parent).Child, "MARK-TASK", "MARK-PAGE")
	})
}

func TestHistory_ChangesNoLabelAndMakesNoValueTrusted(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		n, version := startArchive(t, approval.Rules{
			Selectors:    []string{},
			Labels:       map[string][]string{"untrusted": {"fetch"}},
			TrustedTools: []string{"mail"},
			Custom: []approval.Rule{
				{Name: "known", Tools: []string{"mail"}, When: "!trusted(args.to)", Then: journal.VerdictDeny},
				{Name: "labels", Tools: []string{"mail"}, When: "labels != ['untrusted']", Then: journal.VerdictDeny},
			},
		})
		calls := entries[journal.ToolCallFinished](n, n.run(version, "mail "+bobsAddress))
		if len(calls) != 4 || !strings.Contains(calls[1].Result, evesAddress) {
			t.Fatalf("the Run made %d calls, or its search did not find the address", len(calls))
		}
		if toEve, toBob := calls[2], calls[3]; toEve.Rule != "known" || toBob.Outcome != journal.OutcomeOK {
			t.Errorf("the mails ended with %+v and %+v", toEve, toBob)
		}
	})
}
