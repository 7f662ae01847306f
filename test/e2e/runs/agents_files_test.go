package runs_test

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/turn/offer"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// fileUser follows scripts. For the input "attachments" it describes those that it has received.
type fileUser struct{}

func (fileUser) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	if first := request.Messages[0]; strings.HasPrefix(first.Text, "attachments") {
		return harness.Say(fmt.Sprintf("%s %q", first.Parts[1].Name, first.Parts[1].Data)), nil
	}
	return harness.ScriptFollower{}.Generate(ctx, request, onText)
}

// newFileFixture returns a tree in which every Spec has files, apart from the root's agent "plain".
func newFileFixture(t *testing.T, store journal.Store) treeFixture {
	rules := approval.Rules{Labels: map[string][]string{"private": {"crm__read"}}}
	return newFixtureWithModel(t, fileUser{}, psych.Options{Store: store, Approvals: rules}, func(s *spec.Spec) {
		child := s.Agents[0].Spec
		s.Files, child.Files, child.Agents[0].Spec.Files = true, true, true
		s.Agents = append(s.Agents, spec.Agent{Name: "plain", Description: "Looks.", Spec: &spec.Spec{Model: child.Model}})
	})
}

// delegate returns a call of a sub-agent for a [harness.Script].
func delegate(agent, task string, files ...string) string {
	arguments, _ := json.Marshal(map[string]any{"task": task, "files": append([]string{}, files...)})
	return agent + " " + string(arguments)
}

func oneTurn(calls ...string) string { return harness.Script(calls) }

// contents returns the path and content of each file that a Run has produced.
func (f treeFixture) contents(id string, result psych.Result) string {
	var described []string
	for _, listed := range result.Files {
		file, err := f.Runs().ReadFile(f.t.Context(), id, listed.Path)
		if err != nil {
			f.t.Fatal(err)
		}
		described = append(described, strings.TrimPrefix(file.Path, "/files/")+"="+string(file.Data))
	}
	return strings.Join(described, " ")
}

func inBothStores(t *testing.T, test func(t *testing.T, f treeFixture)) {
	t.Run("memory", func(t *testing.T) { test(t, newFileFixture(t, memory.New(0))) })
	t.Run("SQLite", func(t *testing.T) { test(t, newFileFixture(t, harness.NewStore(t))) })
}

func TestFiles_GoDownAndReturn(t *testing.T) {
	inBothStores(t, func(t *testing.T, f treeFixture) {
		read := func(path string) string { return harness.OnPath("read_file", path) }
		leaf := oneTurn(read("/files/in.csv"), read("/files/notes.md"), harness.WriteFile("/files/out/sum.txt", "3"))
		child := oneTurn(read("/files/secret"), harness.EditFile("/files/notes.md", "add", "added"), delegate("leaf", leaf, "/files/in.csv", "/files/notes.md"))
		run, err := f.Start(t.Context(), harness.Acme, f.version, oneTurn(
			harness.WriteFile("/files/secret", "s"), harness.WriteFile("/files/notes.md", "add"),
			delegate("child", child, "/files/notes.md", "/files/in.csv", "/files/in.csv"), delegate("plain", "attachments", "/files/in.csv"),
			harness.EditFile("/files/notes.md", "add", "later"),
		), psych.Attach(model.Part{Type: model.PartFile, Name: "in.csv", MediaType: "text/csv", Data: []byte("1,2")}))
		if err != nil {
			t.Fatal(err)
		}
		result := f.wait(run, journal.StateCompleted)
		for _, want := range []string{
			"/files/secret does not exist", "1,2\nadded\n", `in.csv "1,2"`,
			"[saved as /files/notes-2.md; the agent called it /files/notes.md]\n[saved as /files/out/sum.txt]",
		} {
			if !strings.Contains(result.Text, want) {
				t.Errorf("the root read %q, which lacks %q", result.Text, want)
			}
		}
		if got, want := f.contents(run.ID(), result), "notes-2.md=added notes.md=later out/sum.txt=3 secret=s"; got != want {
			t.Errorf("the root has %s, want %s", got, want)
		}
		if f.Runs().Store().Durable() {
			const want = len("1,2" + "s" + "add" + "later" + "added" + "3")
			if got := f.fileBytes(); got != want {
				t.Errorf("the quota counts %d bytes, want %d", got, want)
			}
		}
	})
}

func TestFiles_OfParallelChildrenAreAllKept(t *testing.T) {
	inBothStores(t, func(t *testing.T, f treeFixture) {
		writes := func(content string) string {
			return delegate("child", oneTurn(harness.WriteFile("/files/out/r.md", content)))
		}
		run := f.start(oneTurn(writes("a"), writes("b"), writes("c")))
		got := f.contents(run.ID(), f.wait(run, journal.StateCompleted))
		for _, want := range []string{"out/r.md=", "out/r-2.md=", "out/r-3.md=", "=a", "=b", "=c"} {
			if strings.Count(got, want) != 1 {
				t.Errorf("the root has %s, want one %q", got, want)
			}
		}
	})
}

func TestFiles_KeepTheirLabelsAcrossAgents(t *testing.T) {
	f := newFileFixture(t, harness.NewStore(t))
	writer := harness.Script([]string{"crm__read {}"}, []string{harness.WriteFile("/files/a", "a")})
	run := f.start(harness.Script([]string{delegate("child", writer)}, []string{delegate("child", "look", "/files/a")}))
	f.wait(run, journal.StateCompleted)
	for _, id := range []string{run.ID(), run.ID() + "-2"} {
		if file, err := f.Runs().ReadFile(t.Context(), id, "a"); err != nil || len(file.Labels) != 1 || file.Labels[0].Name != "private" {
			t.Errorf("the file of %s has the labels %+v (%v), want private", id, file.Labels, err)
		}
	}
}

func TestFiles_InvalidListStartsNoChild(t *testing.T) {
	f := newFileFixture(t, harness.NewStore(t))
	for path, want := range map[string]string{
		"/files/missing": "child was not called: /files/missing does not exist", "/memory/MEMORY.md": "must start with /files/",
		"a.csv": "must start with /files/", "/files/x/../a": `must not contain "//"`,
	} {
		if got := f.wait(f.start(oneTurn(delegate("child", "look", path))), journal.StateCompleted).Text; !strings.Contains(got, want) {
			t.Errorf("for %s the root read %q, want %q", path, got, want)
		}
	}
	if statuses := f.statuses(); len(statuses) != 4 {
		t.Errorf("the Runs are %v, want only the roots", statuses)
	}
}

func TestFiles_AreNotAnArgumentWithoutFiles(t *testing.T) {
	f := newFixtureWithModel(t, fileUser{}, psych.Options{}, func(s *spec.Spec) { s.Agents[0].Spec.Files = true })
	if schema := offer.AgentTools(f.version.Spec())[0].InputSchema; string(schema) != toolcall.AgentSchema {
		t.Errorf("the schema is %s", schema)
	}
	writes, _ := json.Marshal(map[string]string{"task": oneTurn(harness.WriteFile("/files/a", "a"))})
	result := f.wait(f.start(oneTurn(delegate("child", "look", "/files/a"), "child "+string(writes))), journal.StateCompleted)
	if len(result.Refused) != 1 || len(result.Files) > 0 || strings.Contains(result.Text, "saved as") {
		t.Errorf("the result is %+v, want one refused call and no files", result)
	}
}

func TestFiles_ReturnAfterAWaitAndAFailure(t *testing.T) {
	f := newFixtureWithModel(t, fileUser{}, psych.Options{Store: harness.NewStore(t)}, func(s *spec.Spec) {
		s.Files, s.Agents[0].Spec.Files, s.Agents[0].Spec.Limits.MaxTurns = true, true, 2
	})
	child := harness.Script([]string{"crm__drop {}"}, []string{harness.EditFile("/files/a", "old", "new")})
	run := f.start(oneTurn(harness.WriteFile("/files/a", "old"), delegate("child", child, "/files/a"), harness.OnPath("delete_file", "/files/a")))
	if err := f.Runs().Approve(t.Context(), run.ID(), f.wait(run, psych.StateSuspended).Waits[0].CallID, "ann"); err != nil {
		t.Fatal(err)
	}
	result := f.resume(run.ID(), journal.StateCompleted)
	if got := f.contents(run.ID(), result); got != "a=new" || !strings.Contains(result.Text, "did not finish its task") {
		t.Errorf("the root has %s, and read %q", got, result.Text)
	}
}
