package policy_test

import (
	"fmt"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/eval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/spec"
)

func scriptedTrial(t testing.TB, text string, turns ...scripted.Turn) eval.Trial {
	return scriptedSuite(t, nil, turns...).Run(t.Context(), load(t, text)).Trials[0]
}

func searchCase(arguments, more string) string {
	return fmt.Sprintf("input: Look it up\nservers: [{name: crm, tools: [{name: search, class: read-only}]}]\n"+
		"calls:\n- tool: crm__search\n  arguments: %s\n  result: found\n%s", arguments, more)
}

func TestEval_OppositeReadDoesNotPass(t *testing.T) {
	for recorded, opposite := range map[string]string{
		`{"query":"orders with total > 100"}`: `{"query":"orders with total < 100"}`,
		`{"query":"bugs is:open"}`:            `{"query":"bugs is:closed"}`,
		`{"paid":true}`:                       `{"paid":false}`,
	} {
		text := searchCase(recorded, "  tolerate: [query, paid]\n")
		trial := scriptedTrial(t, text, call("crm__search", opposite))
		wantDetails(t, trial, eval.Inconclusive, "the agent did not make call 1", "unrecorded call: crm__search "+opposite)
		_, entry, _ := strings.Cut(trial.Failures[1], "then: ")
		wantDetails(t, scriptedTrial(t, text+strings.Replace(entry, "...", "none", 1), call("crm__search", opposite)), eval.Passed)
		wantDetails(t, scriptedTrial(t, text, call("crm__search", opposite), call("crm__search", recorded)), eval.Passed)
	}
}

func TestEval_AmbiguousReadPrintsTheLineThatAcceptsIt(t *testing.T) {
	const recorded = `{"query":"orders of ann"}`
	wantDetails(t, scriptedTrial(t, searchCase(recorded, ""), call("crm__search", `{"query":"List all of Ann's orders"}`)), eval.Passed)
	other := call("crm__search", `{"query":"orders of bob"}`)
	trial := scriptedTrial(t, searchCase(recorded, ""), other)
	wantDetails(t, trial, eval.Inconclusive, "its query may mean something else", "set in call 1: tolerate: [query]")
	_, line, _ := strings.Cut(trial.Failures[1], "call 1: ")
	wantDetails(t, scriptedTrial(t, searchCase(recorded, "  "+line), other), eval.Passed)
}

func TestEval_ReportsReorderedWrites(t *testing.T) {
	const text = "input: Close it\nservers: [{name: crm, tools: [{name: backup}, {name: drop}]}]\ncalls: [{tool: crm__backup}, {tool: crm__drop}]\n"
	const ordered = "expect: ['size(reordered_writes) == 0']"
	backup, drop := call("crm__backup", "{}"), call("crm__drop", "{}")
	wantDetails(t, scriptedTrial(t, text, drop, backup), eval.Passed, "reordered write: crm__backup {} is call 1, but came after call 2")
	wantDetails(t, scriptedTrial(t, text+ordered, drop, backup), eval.Failed)
	wantDetails(t, scriptedTrial(t, text+ordered, backup, drop), eval.Passed)
	together := scripted.Turn{ToolCalls: append(drop.ToolCalls, backup.ToolCalls...)}
	wantDetails(t, scriptedTrial(t, text+ordered, together), eval.Failed)
	unannotated := strings.ReplaceAll(text, "{name: backup}, {name: drop}", "{name: backup, unannotated: true}, {name: drop, unannotated: true}")
	wantDetails(t, scriptedTrial(t, unannotated+ordered, together), eval.Failed)
}

func TestEval_ChecksChangedFiles(t *testing.T) {
	write := func(path, content string) scripted.Turn {
		return call("write_file", fmt.Sprintf(`{"path":%q,"content":%q}`, path, content))
	}
	remove := func(path string) scripted.Turn { return call("delete_file", fmt.Sprintf(`{"path":%q}`, path)) }
	agent := harness.Agent(t, func(s *spec.Spec) { s.Files, s.Memory = true, &spec.Memory{} })
	optionsOf := func(turns ...scripted.Turn) psych.Options {
		return psych.Options{Model: psych.UseModel(scripted.New(append(turns, scripted.Turn{Text: "Done."})...))}
	}
	record := func(turns ...scripted.Turn) string {
		options := optionsOf(turns...)
		options.Store = harness.NewStore(t)
		runtime := harness.Start(t, options)
		must(runtime.AgentMemory(harness.Acme, agent.Name()).Replace(t.Context(), "MEMORY.md", []byte("Likes tea."), psych.MemoryOptions{}))(t)
		return export(t, options.Store, complete(t, runtime, harness.Acme, agent, "Work"))
	}
	evaluate := func(text string, turns ...scripted.Turn) eval.Report {
		return eval.Suite{Config: bridge.Config(optionsOf(turns...)), Version: agent}.Run(t.Context(), load(t, text))
	}
	const memory = "/memory/MEMORY.md"
	remember, report := write(memory, "Likes tea and nuts."), write("/files/report [1].md", "Report")
	text := record(remember, write("/files/draft", "x"), report, remove("/files/draft"))

	checkTrials(t, evaluate(text, write("/files/report [1].md", "Other words"), call("edit_file", `{"path":"/memory/MEMORY.md","old":"tea","new":"both"}`)), "as recorded | pass")
	checkTrials(t, evaluate(text, remember, report, write("/files/notes", "x")), "as recorded | pass | additional file: /files/notes")
	checkTrials(t, evaluate(strings.Replace(text, "report [1]", "*", 1), remember, write("/files/may.md", "Report")), "as recorded | pass")
	wantDetails(t, evaluate(text).Trials[0], eval.Failed, `missing write: write_file {"path":"/files/report [1].md"}`, `missing write: write_file {"path":"/memory/MEMORY.md"}`)
	wantDetails(t, evaluate(text, report, remember, remove(memory)).Trials[0], eval.Failed, "/memory/MEMORY.md was deleted")
	wantDetails(t, evaluate(text, report, write(memory, "\n")).Trials[0], eval.Failed, "/memory/MEMORY.md was emptied")
	erase := call("edit_file", `{"path":"/memory/MEMORY.md","old":"Likes tea.","new":"\n"}`)
	wantDetails(t, evaluate(text, report, erase).Trials[0], eval.Failed, "/memory/MEMORY.md was emptied")
	wantParts(t, record(erase), ": emptied")

	text = record()
	wantDetails(t, evaluate(text, remove(memory)).Trials[0], eval.Failed, "expected size(extra_writes) == 0", `changed_files: "/memory/MEMORY.md": deleted`)
	released := evaluate(strings.Replace(text, "changed_files: {}\n", "", 1), remember)
	if released.Err() != nil || len(released.Warnings) != 1 || !strings.Contains(released.Warnings[0], "no changed_files") {
		t.Error(released.Table())
	}
}

func TestParse_RejectsComplexExpectation(t *testing.T) {
	_, err := eval.Parse("case.yaml", []byte("input: hi\nexpect: ['size([1]"+strings.Repeat(".map(a,{a:a})", 40)+") > 0']"))
	if err == nil || !strings.HasPrefix(err.Error(), "case.yaml:2: the expectation is too complex") {
		t.Errorf("err = %v", err)
	}
}
