package runs_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/sandbox"
	"github.com/psych-systems/psych-go/spec"
)

func TestProgram_ReadsAllOfItsData(t *testing.T) {
	t.Parallel()
	box := newSandbox(t, sandbox.Limits{})
	var tools []mcptest.Tool
	for n := range 120 {
		tools = append(tools, harness.Tool(fmt.Sprint("t", n), nil))
	}
	const rows = `rows = "".join(f"{n},é\n" for n in range(20000))` + "\n"
	playing := harness.Play(harness.Ask(runCodeCall("first", rows+"rows")), harness.Ask(runCodeCall("p", rows+`
assert await list_files(path="/files") == ""
open("/files/a.csv", "w").write(rows)
assert await read_file(path="/files/a.csv") == rows
assert (await read_file(path="/files/a.csv", grep="é")).count("é") == 20000
assert json.loads(await read_tool_output(handle="first"))["value"] == rows
assert (await read_tool_output(handle="first", grep="é")).count("é") == 20000
assert len((await list_tools()).splitlines()) == 120
await write_file(path="/memory/a.csv", content=rows)
open("/files/old.csv", "wb").write("Имя;Город\nИван Петров;Москва\n".encode("cp1251"))
try:
    await read_file(path="/files/old.csv")
    assert False, "the encoding was guessed"
except ToolError as error:
    assert "use open() with its encoding" in str(error)
open("/files/old.csv", encoding="cp1251").read().split()[-1]
`)), harness.Ask(runCodeCall("last", `await write_file(path="/memory/a.csv", content=await read_file(path="/memory/a.csv") + "more")`)), harness.Say("done"))
	store := harness.NewStore(t)
	read, finished, records := runProgram(t, store, newJobRuntime(t, store, playing, box), harness.Agent(t, func(s *spec.Spec) {
		harness.WithPrograms(nil)(s)
		s.Files = true
		s.Memory = &spec.Memory{}
	}, harness.ServerSpec(mcptest.NewServer(t, mcptest.Tools(tools...)))))
	if finished.Error != nil || read.Get("value").Str != "Петров;Москва" {
		t.Errorf("the model reads %s", read.Raw)
	}
	if last := outcomesOf(t, store, records[0].RunID)["last"]; last.Error != nil {
		t.Errorf("the program cannot replace a memory file that it has read: %s", last.Result)
	}
	offered := fmt.Sprint((<-playing.Requests).Tools)
	if !strings.Contains(offered, "No variables") || !strings.Contains(offered, "after 120 s including its calls, 30 s of CPU, 512 MiB or 1000 calls") {
		t.Error("the description of run_code lacks the limits")
	}
}

func TestProgram_GetsTheWholeAnswerOfAChild(t *testing.T) {
	t.Parallel()
	f := newProgramFixture(t, psych.Options{Store: harness.NewStore(t)})
	f.server.SetTools(harness.Tool("read", func(mcptest.Call) mcptest.Result { return mcptest.Text(strings.Repeat("x", 30_000)) }))
	if _, text := textOfRun(t, f.Runtime, f.version, `(await child(task="crm__read,crm__read")).count("x")`); text != "60000" {
		t.Errorf("the program returned %.300s", text)
	}
}

func TestWrites_AreReadableOnAnotherBranch(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		server := newBank(t)
		runtime := newJobRuntime(t, harness.NewStore(t), harness.ScriptFollower{}, nil)
		version := harness.Agent(t, nil, harness.ServerSpec(server.Server))
		var credits []string
		for n := range 20 {
			credits = append(credits, fmt.Sprintf(`crm__credit {"q":"%s%d"}`, strings.Repeat("word ", 100), n))
		}
		read := harness.Steps(`read_tool_output {"handle":"writes"}`)
		first, _ := textOfRun(t, runtime, version, "hello")
		textOfRun(t, runtime, version, harness.Script(credits), psych.Following(first))
		branch, text := textOfRun(t, runtime, version, read, psych.Following(first))
		lines := strings.Split(strings.TrimSpace(text), "\n")[1:]
		if len(lines) != 20 || !strings.Contains(text, `word 19"`) || gjson.Get(lines[0], "outcome").Str != "ok" {
			t.Errorf("the branch reads %s", text)
		}
		_, text = textOfRun(t, runtime, version, harness.Steps(`read_tool_output {"handle":"writes:other"}`), psych.Following(branch))
		if !strings.Contains(text, "no result with handle") {
			t.Errorf("an unknown handle reads %s", text)
		}
	})
}

// The other branch reads private data and writes it somewhere after this branch has inherited its labels.
func TestWrites_BringTheirLabels(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		server := harness.NewLedger(t)
		server.On(mcptest.CallOf("write"), mcptest.Delay(10*time.Second))
		rules := noDropAfterRead
		rules.Custom = slices.Concat(rules.Custom, harness.NoHolds.Custom) // the other branch's write is in flight, and so unknown
		runtime := newDurableRuntime(t, harness.NewStore(t), psych.UseModel(harness.ScriptFollower{}), func(o *psych.Options) { o.Approvals = rules })
		version := harness.Agent(t, func(s *spec.Spec) { s.Files = true }, harness.ServerSpec(server.Server))
		first, _ := textOfRun(t, runtime, version, harness.Steps(harness.WriteFile("/files/a", "withheld")))
		other := harness.Steps(`crm__write {"q":"`+strings.Repeat("word ", 100)+`"}`, "crm__read {}", `crm__write {"q":"secret"}`)
		_, err := runtime.Start(t.Context(), harness.Acme, version, other, psych.Following(first))
		testfail.On(t, err)
		time.Sleep(5 * time.Second)
		_, text := textOfRun(t, runtime, version, harness.Steps("crm__write {}", `read_tool_output {"handle":"writes"}`, "crm__drop {}"), psych.Following(first))
		if !strings.Contains(text, "secret") || !strings.Contains(text, "no-leak") {
			t.Errorf("the branch reads %s", text)
		}
		if !strings.Contains(text, "/files/a") || strings.Contains(text, "withheld") {
			t.Errorf("the list must name a file without its content: %s", text)
		}
	})
}
