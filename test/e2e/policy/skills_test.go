package policy_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/turn/rebuild"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

func newSkill(name, body string) spec.Skill {
	return spec.Skill{Files: map[string]spec.SkillFile{
		"SKILL.md":       {Text: "---\nname: " + name + "\ndescription: About " + name + ".\nallowed-tools: refund\n---\n" + body},
		"docs/limits.md": {Text: "limits of " + name},
	}}
}

// grantSkills adds a skill for each word, whose instructions are the word's result.
func grantSkills(_ *world, s *spec.Spec) {
	for _, word := range []string{first, second} {
		s.Skills = append(s.Skills, newSkill(word, resultOf(word)))
	}
}

// skilledModel is a model that reads the text after "do: " in the last message as a script. After the script's last turn,
// it repeats the first 300 bytes of the last message. To a request without tools, it responds with "a summary".
//
//	do: a b                   A space separates turns: the model calls a, and in its next turn b.
//	do: a+b                   "+" separates the parallel calls of one turn.
//	do: read_file=/skills/x   "=" gives the call an argument, which is "path" for most tools.
//	do: load_skill=x          For load_skill, the argument is "name".
//	do: helper=load_skill=x   For the sub-agent helper, it is a task: "do: load_skill=x".
//	do: refund                The tool refund gets no arguments.
type skilledModel struct {
	mu       sync.Mutex
	turns    []string
	calls    int
	requests []model.Request
}

func (m *skilledModel) Generate(_ context.Context, request model.Request, _ func(string)) (model.Response, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(request.Tools) == 0 {
		return harness.Say("a summary"), nil
	}
	m.requests = append(m.requests, request)
	last := request.Messages[len(request.Messages)-1]
	if _, calls, found := strings.Cut(last.Text, "do: "); found {
		m.turns = strings.Fields(calls)
	}
	if len(m.turns) == 0 {
		return harness.Say(last.Text[:min(len(last.Text), 300)]), nil
	}
	var response model.Response
	for call := range strings.SplitSeq(m.turns[0], "+") {
		tool, value, _ := strings.Cut(call, "=")
		arguments := fmt.Sprintf(`{"path":%q}`, value)
		switch m.calls++; tool {
		case "load_skill":
			arguments = fmt.Sprintf(`{"name":%q}`, value)
		case "helper":
			arguments = fmt.Sprintf(`{"task":%q}`, "do: "+value)
		case "refund":
			arguments = "{}"
		}
		response.ToolCalls = append(response.ToolCalls, harness.Call(fmt.Sprint("c", m.calls), tool, arguments))
	}
	m.turns = m.turns[1:]
	return response, nil
}

// skilled is a conversation. Each Run is admitted by one process and executed by another, which knows the Spec only
// from the store.
type skilled struct {
	t       testing.TB
	store   journal.Store
	model   skilledModel
	runtime *psych.Runtime
	last    string
}

func newSkilled(t testing.TB, store journal.Store, rules approval.Rules) *skilled {
	s := &skilled{t: t, store: store}
	options := psych.Options{Store: store, Model: psych.UseModel(&s.model), Approvals: rules, Tools: []psych.HostTool{
		psych.NewTool("refund", "Refunds.", func(context.Context, psych.Scope, struct{}) (string, error) { return "refunded", nil }),
	}}
	s.runtime = harness.Start(t, options)
	worker := harness.Start(t, options)
	var serving sync.WaitGroup
	serving.Go(func() { _ = worker.Serve(t.Context()) })
	t.Cleanup(serving.Wait)
	return s
}

func (s *skilled) want(version spec.Version, input, want string) {
	s.t.Helper()
	var options []psych.StartOption
	if s.last != "" {
		options = append(options, psych.Following(s.last))
	}
	id, err := s.runtime.Admit(s.t.Context(), harness.Acme, version, input, options...)
	check(s.t, err)
	s.last = id
	if result, err := s.runtime.Wait(harness.Timeout(s.t, time.Minute), id); !strings.Contains(result.Text, want) {
		s.t.Fatalf("%.80s: got %q (%v), want %q", input, result.Text, err, want)
	}
}

// sent returns how often the latest request contains a text.
func (s *skilled) sent(text string) (count int) {
	for _, message := range s.model.requests[len(s.model.requests)-1].Messages {
		count += strings.Count(message.Text, text)
	}
	return count
}

func withSkills(t testing.TB, skills ...spec.Skill) spec.Version {
	return harness.Agent(t, func(s *spec.Spec) {
		s.Instructions, s.Tools, s.Skills, s.Model.ContextTokens = "Be brief.", []string{"refund"}, skills, 30_000
	})
}

func inBothStores(t *testing.T, test func(testing.TB, journal.Store)) {
	t.Run("memory", func(t *testing.T) { harness.Virtual(t, func(t testing.TB) { test(t, suspendable{memory.New(0)}) }) })
	t.Run("sqlite", func(t *testing.T) { harness.Virtual(t, func(t testing.TB) { test(t, harness.NewStore(t)) }) })
}

func TestSkills_StayWholeAndAreNotRepeated(t *testing.T) {
	inBothStores(t, func(t testing.TB, store journal.Store) {
		body := strings.Repeat("step\n", 9<<10) + "the end"
		s, version := newSkilled(t, store, harness.NoApprovals), withSkills(t, newSkill("refunds", body), newSkill("unused", "never"))
		s.want(version, "do: load_skill=refunds+load_skill=refunds read_file=/skills/refunds/docs/limits.md", "limits of refunds")
		request := s.model.requests[0]
		if !strings.HasPrefix(request.System, "Be brief.\n\n# Skills") || !strings.HasSuffix(request.System, "- refunds: About refunds.\n- unused: About unused.") || len(request.Tools) != 4 {
			t.Errorf("the first request has %d tools and the prompt %q", len(request.Tools), request.System)
		}
		for range 4 {
			if s.sent(body) != 1 || s.sent("never") != 0 {
				t.Fatalf("the request has the skill %d times", s.sent(body))
			}
			s.want(version, strings.Repeat("x", 25<<10)+"do: load_skill=refunds", "already loaded")
		}
		if s.sent("a summary") != 1 || s.sent(body) != 1 {
			t.Errorf("the request has %d summaries and the skill %d times", s.sent("a summary"), s.sent(body))
		}
		request = s.model.requests[len(s.model.requests)-1]
		rebuilt, err := rebuild.Request(t.Context(), store, s.last, rebuild.Last)
		check(t, err)
		if rebuilt.Instructions != request.System || !slices.EqualFunc(rebuilt.Messages, request.Messages, func(a, b model.Message) bool { return a.Text == b.Text }) {
			t.Error("the rebuilt request differs from the one that was sent")
		}
		s.want(withSkills(t, newSkill("refunds", "a new procedure")), "do: load_skill=refunds", "a new procedure")
		if s.sent(body) != 0 {
			t.Error("the request still has the skill's earlier instructions")
		}
	})
}

func TestSkills_AreAReadOnlyTree(t *testing.T) {
	inBothStores(t, func(t testing.TB, store journal.Store) {
		s := newSkilled(t, store, harness.NoApprovals)
		version := harness.Agent(t, func(s *spec.Spec) {
			s.Files, s.Skills = true, []spec.Skill{newSkill("a", ""), newSkill("a-b", "")}
			s.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: &spec.Spec{Model: s.Model, Skills: []spec.Skill{newSkill("own", "the helper's own")}}}}
		})
		s.want(version, "do: list_files=/skills/", "/skills/a-b/docs/limits.md (text/markdown, 13 bytes)\n/skills/a/SKILL.md")
		s.want(version, "do: delete_file=/skills/a/SKILL.md", "read-only")
		s.want(version, "do: read_file=/skills/own/SKILL.md", "does not exist")
		s.want(version, "do: load_skill=own", `no skill named "own"`)
		s.want(version, "do: helper=load_skill=own", "the helper's own\n\nRelative paths in this skill start at /skills/own/")

		byDigest, err := spec.Parse("canonical", version.Canonical())
		check(t, err)
		s.want(byDigest, "do: read_file=/skills/a/docs/limits.md", "limits of a")
		if _, err := s.runtime.Admit(t.Context(), psych.Scope{Tenant: "globex"}, byDigest, "hello"); failure.KindOf(err) != failure.KindSpecInvalid {
			t.Errorf("another tenant that knows the digests got %v", err)
		}
	})
}

func TestRules_CanRequireASkill(t *testing.T) {
	rules := approval.Rules{Selectors: []string{}, Custom: []approval.Rule{{
		Name: "procedure", Tools: []string{"refund"}, When: `!('refunds' in skills)`, Then: journal.VerdictDeny, Reason: "Load it first.",
	}}}
	inBothStores(t, func(t testing.TB, store journal.Store) {
		s, version := newSkilled(t, store, rules), withSkills(t, newSkill("refunds", ""), newSkill("other", ""))
		s.want(version, "do: load_skill=other refund", "Load it first.")
		s.want(version, "do: load_skill=refunds+refund", "Load it first.") // the model has not read the skill yet
		s.want(version, "do: refund", "refunded")
		s.last = ""
		s.want(version, "do: load_skill=refunds refund", "refunded")
		if changes, report := backtest(t, store, rules); len(changes) > 0 || report.Checked != 7 {
			t.Errorf("the same rules change %q of %d calls", changes, report.Checked)
		}
	})
}

// An edit passes the gate when the approver submits it, with the skills of the conversation that made the call.
func TestRules_SeeSkillsWhenAnApproverEdits(t *testing.T) {
	rules := approval.Rules{Always: []string{"write_file"}, Selectors: []string{}, Custom: []approval.Rule{
		{Name: "procedure", Tools: []string{"write_file"}, When: `!('reports' in skills)`, Then: journal.VerdictDeny},
	}}
	writer := func(s *spec.Spec) { s.Files, s.Skills = true, []spec.Skill{newSkill("reports", "")} }
	script := harness.Script([]string{`load_skill {"name":"reports"}`}, []string{harness.WriteFile("/files/a", "draft")})
	helper := harness.Agent(t, writer).Spec()
	for input, version := range map[string]spec.Version{
		script: harness.Agent(t, writer),
		harness.Script([]string{fmt.Sprintf(`helper {"task":%q}`, script)}): harness.Agent(t, func(s *spec.Spec) {
			s.Agents = []spec.Agent{{Name: "helper", Description: "Writes.", Spec: &helper}}
		}),
	} {
		harness.Virtual(t, func(t testing.TB) {
			ctx, d := t.Context(), newDesk(t, harness.NewStore(t), rules)
			id := d.run(version, input)
			check(t, d.runtime.Runs().Approve(ctx, id, "", "ann", psych.WithArguments([]byte(`{"path":"/files/b","content":"final"}`))))
			d.wait(d.runtime.Resume(ctx, id))
			if result, err := d.runtime.Runs().Get(ctx, id); !strings.Contains(result.Text, "Wrote 5 bytes to /files/b.") {
				t.Errorf("the Run is %s with %q (%v)", result.State, result.Text, err)
			}
		})
	}
}
