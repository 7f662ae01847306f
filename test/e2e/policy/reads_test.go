package policy_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/spec"
)

// waysToRead holds the calls that reveal a file whose path contains "secret". Each reveals the text CONTENT.
var waysToRead = map[string]string{
	"program":       runCode("print(open('/files/secret').read())"),
	"skill program": runCode("print(open('/skills/secret/SKILL.md').read())"),
	"load_skill":    `load_skill {"name":"secret"}`,
	"sub-agent":     `helper {"task":"[[\"read_file {\\\"path\\\":\\\"/files/secret\\\"}\"]]","files":["/files/secret"]}`,
	"skill file":    harness.OnPath("read_file", "/skills/secret/SKILL.md"),
}

func readingDesk(t testing.TB, store journal.Store, rules approval.Rules) *desk {
	helper := harness.Agent(t, func(s *spec.Spec) { s.Name, s.Files = "helper", true }).Spec()
	return new(newProgramDesk(t, psych.Options{Store: store, Approvals: rules}, func(s *spec.Spec) {
		s.Skills, s.Agents = []spec.Skill{newSkill("secret", "CONTENT")}, []spec.Agent{{Name: "helper", Description: "Helps.", Spec: &helper}}
	}))
}

func TestReadRules_CoverEveryWayToTheContent(t *testing.T) {
	t.Parallel()
	deny := func(tool, when string) *desk {
		return readingDesk(t, harness.NewStore(t), approval.Rules{Custom: []approval.Rule{{Name: "r", Tools: []string{tool}, When: when, Then: journal.VerdictDeny}}})
	}
	open, closed, noSkill := deny("read_file", "args.path == '/files/other'"), deny("read_file", "args.path.contains('secret')"), deny("load_skill", "args.name == 'secret'")
	write := []string{harness.WriteFile("/files/secret", "CONTENT")}
	for way, call := range waysToRead {
		for d, want := range map[*desk]bool{open: true, closed: false, noSkill: !strings.Contains(way, "skill")} {
			if _, result := d.play(write, []string{call}); strings.Contains(result.Text, "CONTENT") != want {
				t.Errorf("%s: the model read %s", way, result.Text)
			}
		}
	}
	_, result := closed.play(write, []string{harness.EditFile("/files/secret", "CON", "")})
	wantParts(t, result.Text, `edit_file is denied by the rule r, which applies to read_file {"path":"/files/secret"}`)
}

func TestReadLabels_CoverEveryWayToTheContent(t *testing.T) {
	t.Parallel()
	store, rules := harness.NewStore(t), approval.Rules{
		Labels: map[string][]string{"private": {"read_file"}},
		Custom: []approval.Rule{{Name: "r", Tools: []string{"delete_file"}, When: "'private' in labels", Then: journal.VerdictDeny}},
	}
	d, probe := readingDesk(t, store, rules), harness.OnPath("delete_file", "/files/secret")
	for way, turns := range map[string][][]string{
		"in a program": {{runCode("import os; os.remove('/files/secret')")}}, "after a program": {{runCode("1")}, {probe}},
		"load_skill": {{waysToRead["load_skill"]}, {probe}}, "sub-agent": {{`helper {"task":"Rest.","files":["/files/secret"]}`}, {probe}},
		"none": {{`helper {"task":"Rest."}`}, {probe}},
	} {
		_, result := d.play(append([][]string{{harness.WriteFile("/files/secret", "CONTENT")}}, turns...)...)
		if denied := len(result.Refused) == 1 && result.Refused[0].Rule == "r"; denied == (way == "none") {
			t.Errorf("%s: %s", way, result.Text)
		}
	}
	if changes, _ := backtest(t, store, rules); len(changes) > 0 {
		t.Errorf("the backtest disagrees: %v", changes)
	}
}

func TestReadRules_CoverTheMemoryMessage(t *testing.T) {
	t.Parallel()
	for when, shown := range map[string]bool{"args.path.startsWith('/memory/')": false, "args.offset > 0": false, "args.path.startsWith('/files/')": true} {
		n := startNode(t, psych.Options{Model: psych.UseModel(scripted.Func(followsInput)), Approvals: approval.Rules{
			Labels: map[string][]string{"private": {"read_file"}},
			Custom: []approval.Rule{{Name: "r", Tools: []string{"read_file"}, When: when, Then: journal.VerdictDeny}},
		}}, nil)
		n.remember("support", "MEMORY.md", "CONTENT")
		message := only[journal.TurnStarted](n, n.run(remembering(t, "support", ""), "hi")).Memory
		if (message != nil) != shown || shown && !slices.Equal(message.Labels, []journal.Label{{Name: "private", File: "/memory/MEMORY.md"}}) {
			t.Errorf("%s: the Run showed %+v", when, message)
		}
	}
}

func TestMemory_WriteNeverErasesUnseenText(t *testing.T) {
	t.Parallel()
	const index = "/memory/MEMORY.md"
	var n *node
	var changed string
	// The tool stands for another conversation, which changes the file after this one was shown it.
	other := psych.NewTool("other", "Waits.", func(context.Context, psych.Scope, struct{}) (string, error) {
		if changed != "" {
			n.remember("support", "MEMORY.md", changed)
		}
		return "ok", nil
	}).ReadOnly()
	n = startNode(t, psych.Options{Store: harness.NewStore(t), Model: psych.UseModel(harness.ScriptFollower{}), Tools: []psych.HostTool{other}}, nil)
	agent := remembering(t, "support", "", func(s *spec.Spec) { s.Tools = []string{"other"} })
	read, write, long := harness.OnPath("read_file", index), harness.WriteFile(index, "Likes coffee."), strings.Repeat("0123456789 é\n", 3000)
	for name, c := range map[string]struct {
		shown, changed string
		turns          [][]string
		want           string
	}{
		"unchanged":          {"Likes tea. </memory>", "", [][]string{{write}}, "Wrote"},
		"added to":           {"Likes tea.", "Likes tea. Allergic to nuts.", [][]string{{write}}, "has changed since you saw it"},
		"shortened":          {"Likes tea. Lives in Bern.", "Likes tea.", [][]string{{write}}, "has changed since you saw it"},
		"deleting":           {"Likes tea.", "Allergic to nuts.", [][]string{{harness.OnPath("delete_file", index)}}, "nothing was changed"},
		"created meanwhile":  {"", "Allergic to nuts.", [][]string{{write}}, "has text that you have not seen"},
		"read again":         {"Likes tea.", "Allergic to nuts.", [][]string{{read}, {write}}, "Wrote"},
		"byte order mark":    {"Likes tea.", "\ufeffAllergic to nuts.", [][]string{{read}, {write}}, "Wrote"},
		"read in parallel":   {"Likes tea.", "Allergic to nuts.", [][]string{{read, write}}, "nothing was changed"},
		"own changes":        {"Likes tea.", "", [][]string{{harness.EditFile(index, "tea", "milk")}, {harness.WriteFile(index, "x"), write}}, "Wrote 13"},
		"an edit is no read": {"Likes tea.", "Likes tea. Nuts.", [][]string{{harness.EditFile(index, "tea", "milk")}, {write}}, "nothing was changed"},
		"only the start":     {long, "", [][]string{{read}, {write}}, "seen only a part"},
		"read in parts":      {long, "", [][]string{{read}, {`read_file {"path":"` + index + `","offset":30002}`}, {write}}, "Wrote"},
		"grows too long":     {"Likes tea.", "", [][]string{{harness.EditFile(index, "tea", long[:9100])}}, "shown only the first 8192"},
	} {
		n.remember("support", "MEMORY.md", c.shown)
		changed = c.changed
		text := n.textOf(agent, harness.Script(append([][]string{{"other {}"}}, c.turns...)...))
		if last := text[strings.LastIndex(text, "\n")+1:]; !strings.Contains(last, c.want) {
			t.Errorf("%s: the last result is %.200q, want %q", name, last, c.want)
		}
		if got := string(n.remembered("support", "MEMORY.md").Content); strings.Contains(got, "coffee") != strings.HasPrefix(c.want, "Wrote") {
			t.Errorf("%s: the file is %.40q", name, got)
		}
	}
	const decomposed = "/memory/cafe\u0301.md"
	n.remember("support", "caf\u00e9.md", "Likes tea.")
	wantParts(t, n.textOf(agent, harness.Script([]string{harness.OnPath("read_file", decomposed)}, []string{harness.WriteFile(decomposed, "x")})), "Wrote")
}

func TestRules_WarnAboutMisspelledTools(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		core, logs := observer.New(zap.WarnLevel)
		rules := approval.Rules{Selectors: []string{"@read-only", "@write", "@destructive"}, Always: []string{"crm__send"}, Custom: []approval.Rule{
			{Name: "typo", Tools: []string{"mail__post", "mail__fetch", "mail__look*", "mail__*", "elsewhere__x"}, Then: journal.VerdictDeny},
			{Name: "small", Tools: []string{"web__send", "web__permits_nothing"}, When: "args.amount < 5", Then: journal.VerdictAllow},
		}}
		n := startNode(t, psych.Options{
			Store: harness.NewStore(t), MCP: &psych.MCP{}, Logger: zap.New(core), Model: psych.UseModel(harness.ScriptFollower{}), Approvals: rules,
		}, nil)
		version := newOffice(t).agent("call_tool")
		want := []string{`the rule typo: "mail__post" matches no tool of the server mail, so it restricts nothing; check its spelling`}
		tools, err := n.runtime.Tools(t.Context(), harness.Acme, version)
		check(t, err)
		for range 2 {
			result, err := n.runtime.Runs().Get(t.Context(), n.run(version, "hi"))
			if check(t, err); !slices.Equal(result.Warnings, want) || !slices.Equal(tools.Warnings, want) {
				t.Errorf("the Run warns %q, and the list of tools %q", result.Warnings, tools.Warnings)
			}
		}
		if got := logs.FilterField(zap.String("warning", want[0])).Len(); got != 1 {
			t.Errorf("the warning was logged %d times", got)
		}
		held := only[journal.Suspended](n, n.run(version, harness.Script([]string{`call_tool {"server":"web","tool":"send","arguments":{}}`})))
		wantParts(t, held.Because, "the rule small does not allow it: its condition could not be evaluated: no such key: amount")
	})
}

func TestRules_WarnAboutAToolWithoutItsPrefix(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		var tools []mcptest.Tool
		for _, name := range []string{"refund", "find", "note", "read_file", "cancel"} {
			tools = append(tools, harness.Tool(name, nil))
		}
		version := harness.Agent(t, nil, harness.ServerSpec(mcptest.NewServer(t, mcptest.Tools(tools...))))
		rules := approval.Rules{Custom: []approval.Rule{
			{Name: "daily", Tools: []string{"refund"}, Total: &approval.Total{Max: new(1.0), Per: "user", Period: "day"}, Then: journal.VerdictDeny},
			{Name: "lookups", Tools: []string{"find"}, Then: journal.VerdictAllow},
			{Name: "go-tool-of-another-spec", Tools: []string{"note"}, Then: journal.VerdictDeny},
			{Name: "built-in", Tools: []string{"read_file"}, Then: journal.VerdictDeny},
			{Name: "both-forms", Tools: []string{"cancel", "crm__cancel"}, Then: journal.VerdictDeny},
			{Name: "other-specs", Tools: []string{"refunds", "Refund", "ref*", "shop__refund"}, Then: journal.VerdictDeny},
		}}
		note := psych.NewTool("note", "Takes a note.", func(context.Context, psych.Scope, struct{}) (string, error) { return "", nil })
		n := startNode(t, psych.Options{
			Store: harness.NewStore(t), MCP: &psych.MCP{}, Model: psych.UseModel(harness.ScriptFollower{}), Approvals: rules, Tools: []psych.HostTool{note},
		}, nil)
		want := []string{
			`the rule daily: "refund" matches no tool, but nearly names crm__refund, whose calls therefore need approval; correct it`,
			`the rule lookups: "find" matches no tool, so it has no effect; write "crm__find"`,
		}
		listed, err := n.runtime.Tools(t.Context(), harness.Acme, version)
		check(t, err)
		result, err := n.runtime.Runs().Get(t.Context(), n.run(version, "hi"))
		check(t, err)
		if !slices.Equal(result.Warnings, want) || !slices.Equal(listed.Warnings, want) || result.WarningDetails[0].Code != "rule_unmatched" {
			t.Errorf("the Run warns %+v, and the list of tools %q", result.WarningDetails, listed.Warnings)
		}
	})
}

func TestFiles_RejectBlankCharacters(t *testing.T) {
	t.Parallel()
	d := newDesk(t, nil, approval.Rules{})
	for _, blank := range []rune{0x3164, 0x115f, 0xffa0, 0x2800, 0x34f, 0xfe0f, 0xe0100} {
		_, result := d.play([]string{`write_file {"path":"/files/a` + string(blank) + `b","content":"x"}`})
		wantParts(t, result.Text, "invisible characters")
	}
}
