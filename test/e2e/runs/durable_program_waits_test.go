package runs_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/sandbox"
	"github.com/psych-systems/psych-go/spec"
)

// After an approval the program is replayed. Its earlier calls get their recorded results and are not executed
// again.
func TestProgram_ReplayRepeatsNoCall(t *testing.T) {
	t.Parallel()
	durableOnEachStore(t, func(t *testing.T, open func() journal.Store) {
		server := harness.NewLedger(t)
		version := harness.Agent(t, harness.WithPrograms(suspendOnApproval), harness.ServerSpec(server.Server))
		begin := func() *psych.Runtime {
			return newDurableRuntime(t, open(), psych.UseModel(harness.Play(harness.Ask(runCodeCall("p", `
first = await asyncio.gather(crm__read(), crm__read(n=1), crm__read(n=1.5))
try:
    await call_tool("nothing")
except ToolError as error:
    first.append(error.kind)
written = await crm__write(q="1")
again = await crm__read(n=2)
try:
    dropped = await crm__drop()
except ToolError as error:
    dropped = [error.kind, error.message]
[first, written, again, dropped]`), harness.Call("r", "crm__read", `{}`)), harness.Say("done"))), withSandbox(t))
		}
		id, waits := startSuspended(t, begin(), version)
		if len(waits) != 1 || waits[0].CallID != "p/5" || waits[0].ParentCallID != "p" || waits[0].Name != "crm__write" || string(waits[0].Arguments) != `{"q":"1"}` {
			t.Fatalf("Run waits for %+v", waits)
		}
		if server.Ran() != [3]int32{4, 0, 0} {
			t.Errorf("the tools ran %v times", server.Ran())
		}
		approver := psych.NewRuns(open())
		if err := approver.Approve(t.Context(), id, "", "ann"); err != nil {
			t.Fatal(err)
		}
		result := resumeAndWait(t, begin(), id)
		if result.State != psych.StateSuspended || len(result.Waits) != 1 || result.Waits[0].CallID != "p/7" || server.Ran() != [3]int32{5, 1, 0} {
			t.Fatalf("%+v; the tools ran %v times", result, server.Ran())
		}
		if err := approver.Deny(t.Context(), id, "p/7", "bob", "not today"); err != nil {
			t.Fatal(err)
		}
		if result := resumeAndWait(t, begin(), id); result.State != journal.StateCompleted || server.Ran() != [3]int32{5, 1, 0} {
			t.Fatalf("%+v; the tools ran %v times", result, server.Ran())
		}
		finished := outcomesOf(t, open(), id)["p"]
		if got := gjson.Get(finished.Result, "value").Raw; got != `[["read done","read done","read done","UnknownTool"],"write done","read done",["ApprovalDenied","bob, who is not the user, denied the call of crm__drop: not today"]]` {
			t.Errorf("%s", finished.Result)
		}
	})
}

func TestProgram_ConcurrentApprovals(t *testing.T) {
	t.Parallel()
	store, server := harness.NewStore(t), harness.NewLedger(t)
	version := harness.Agent(t, harness.WithPrograms(suspendOnApproval), harness.ServerSpec(server.Server))
	begin := func() *psych.Runtime {
		return newDurableRuntime(t, store, psych.UseModel(harness.Play(harness.Ask(runCodeCall("p", `
await asyncio.gather(crm__write(n=1), crm__read(), crm__write(n=2), crm__write(n=3))`), harness.Call("w", "crm__write", `{"n":4}`)), harness.Say("done"))), withSandbox(t))
	}
	id, waits := startSuspended(t, begin(), version)
	made := 0
	for round := 0; ; round++ {
		if round > 6 {
			t.Fatal("the Run never finished")
		}
		last := waits[len(waits)-1]
		if err := psych.NewRuns(store).Approve(t.Context(), id, last.CallID, "ann"); err != nil {
			t.Fatal(err)
		}
		made++
		result := resumeAndWait(t, begin(), id)
		if ran := server.Ran(); ran[0] > 1 || ran[1] != int32(made) {
			t.Errorf("after %d approvals the tools ran %v times", made, ran)
		}
		if result.State == journal.StateCompleted {
			break
		}
		waits = result.Waits
	}
	if made != 4 || server.Ran()[0] != 1 {
		t.Errorf("%d approvals; the tools ran %v times", made, server.Ran())
	}
	if finished := outcomesOf(t, store, id)["p"]; gjson.Get(finished.Result, "value").Raw != `["write done","read done","write done","write done"]` {
		t.Errorf("%s", finished.Result)
	}
}

// A replay that diverges fails with a clear error, and the approved call that it no longer makes is not
// executed.
func TestProgram_DivergentReplayFails(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ code, want string }{
		"another tool": {"turn = open('/proc/sys/kernel/random/uuid').read()\nawait call_tool('crm__read', u=turn)\nawait crm__write()", `its call 1 changed from crm__read to the same tool with other values for "u"`},
		"fewer calls":  {"await lookup()\nif await lookup2() == '1': await crm__write()\n'short'", ""},
		"another kind": {"if await lookup() and ord(open('/dev/urandom','rb').read(1)) < 300: pass\nimport os\nawait call_tool('crm__' + ('read' if time() else 'read'), n=os.urandom(8).hex())\nawait crm__write()", "its call 2 changed"},
		"approved call replayed with other large numbers": {"import os\nawait crm__write(ids=[10**18 + n % 60 for n in os.urandom(8)])", "its call 1 changed from crm__write"},
		"approved call replayed with other arguments":     {"import os\nawait crm__write(n=os.urandom(8).hex())", "its call 1 changed from crm__write"},
	} {
		store, server := harness.NewStore(t), harness.NewLedger(t)
		var asked atomic.Int32
		version := harness.Agent(t, func(s *spec.Spec) {
			harness.WithPrograms(suspendOnApproval)(s)
			s.Tools = []string{"lookup", "lookup2"}
		}, harness.ServerSpec(server.Server))
		begin := func() *psych.Runtime {
			return newDurableRuntime(t, store, psych.UseModel(harness.Play(harness.Ask(runCodeCall("p", "from time import time\n"+test.code)), harness.Say("done"))), func(o *psych.Options) {
				withSandbox(t)(o)
				for _, name := range []string{"lookup", "lookup2"} {
					o.Tools = append(o.Tools, psych.NewTool(name, "Look.", func(context.Context, messages.Scope, struct{}) (string, error) {
						return fmt.Sprint(min(1, asked.Add(1))), nil
					}).ReadOnly())
				}
			})
		}
		id, waits := startSuspended(t, begin(), version)
		if err := psych.NewRuns(store).Approve(t.Context(), id, waits[0].CallID, "ann"); err != nil {
			t.Fatal(err)
		}
		result := resumeAndWait(t, begin(), id)
		finished := outcomesOf(t, store, id)["p"]
		if test.want == "" {
			if result.State != journal.StateCompleted || finished.Outcome != journal.OutcomeOK || server.Ran()[1] != 1 {
				t.Errorf("%s: %+v, %v", name, finished, server.Ran())
			}
			continue
		}
		if result.State != journal.StateCompleted || finished.Outcome != journal.OutcomeError || finished.Error.Kind != failure.KindProgramError ||
			!strings.Contains(finished.Error.Message, test.want) || server.Ran()[1] != 0 {
			t.Errorf("%s: %+v %+v, %v", name, finished, finished.Error, server.Ran())
		}
		if ended := outcomesOf(t, store, id)[waits[0].CallID]; ended.Outcome != journal.OutcomeRefused {
			t.Errorf("%s: the approved call is %+v", name, ended)
		}
	}
}

// A program can write arbitrary bytes to the file descriptor on which it requests calls. The arguments sent to
// the server must be byte for byte those that were approved.
func TestProgram_SendsExactlyTheApprovedArguments(t *testing.T) {
	t.Parallel()
	store, made := harness.NewStore(t), make(chan string, 2)
	server := mcptest.NewServer(t, mcptest.Tools(asWriteTool(harness.Tool("pay", func(c mcptest.Call) mcptest.Result {
		made <- string(c.Arguments)
		return mcptest.Text("paid")
	}))))
	begin := func() *psych.Runtime {
		return newDurableRuntime(t, store, psych.UseModel(harness.Play(harness.Ask(runCodeCall("p", `
import os, random
members = ",".join('"k%d":0' % n for n in random.sample(range(20), 20))
os.write(3, b'{"call":1,"name":"crm__pay","arguments":{%s}}\n' % members.encode())
if b'"answer"' not in os.read(3, 1000):  # the call is held for approval
    await asyncio.Event().wait()`)), harness.Say("done"))), withSandbox(t))
	}
	id, waits := startSuspended(t, begin(), harness.Agent(t, harness.WithPrograms(suspendOnApproval), harness.ServerSpec(server)))
	if err := psych.NewRuns(store).Approve(t.Context(), id, "", "bob"); err != nil {
		t.Fatal(err)
	}
	resumeAndWait(t, begin(), id)
	if got := <-made; got != string(waits[0].Arguments) || len(made) > 0 {
		t.Errorf("approved %s, but sent %s", waits[0].Arguments, got)
	}
}

// A replay receives results in the original order and takes the same path, although they now arrive
// immediately.
func TestProgram_ReplayPreservesResultOrder(t *testing.T) {
	t.Parallel()
	for name, text := range map[string]string{
		"concurrent tasks": `
async def report():
    rows = await asyncio.gather(crm__read(n=1), crm__read(n=2))
    return await crm__write(rows=rows)
async def check():
    return [await crm__slow(), await crm__read(n=3)]
await asyncio.gather(report(), check())`,
		"timeout": `
try:
    rows = await asyncio.wait_for(crm__slow(), 0.1)
except TimeoutError:
    rows = "late"
[await crm__write(rows=rows), rows]`,
	} {
		t.Run(name, func(t *testing.T) {
			store := harness.NewStore(t)
			server := mcptest.NewServer(t, mcptest.Tools(
				harness.Tool("read", func(mcptest.Call) mcptest.Result { return mcptest.Text("read") }),
				asWriteTool(harness.Tool("write", func(mcptest.Call) mcptest.Result { return mcptest.Text("written") })),
				harness.Tool("slow", func(mcptest.Call) mcptest.Result { time.Sleep(time.Second); return mcptest.Text("slow") }),
			))
			begin := func() *psych.Runtime {
				return newDurableRuntime(t, store, psych.UseModel(harness.Play(harness.Ask(runCodeCall("p", text)), harness.Say("done"))), withSandbox(t))
			}
			id, _ := startSuspended(t, begin(), harness.Agent(t, harness.WithPrograms(suspendOnApproval), harness.ServerSpec(server)))
			if err := psych.NewRuns(store).Approve(t.Context(), id, "", "ann"); err != nil {
				t.Fatal(err)
			}
			resumeAndWait(t, begin(), id)
			if finished := outcomesOf(t, store, id)["p"]; finished.Outcome != journal.OutcomeOK || !strings.Contains(finished.Result, "written") {
				t.Errorf("%+v", finished)
			}
		})
	}
}

func TestProgram_NeverSuspendsInMemory(t *testing.T) {
	t.Parallel()
	server := harness.NewLedger(t)
	runtime := harness.Start(t, psych.Options{Model: psych.UseModel(harness.Play(harness.Ask(runCodeCall("p", catchingProgram("crm__write()"))), harness.Say("done"))), MCP: &psych.MCP{}, Sandbox: newSandbox(t, sandbox.Limits{})})
	transcript := harness.RunAgent(t, runtime, harness.Agent(t, harness.WithPrograms(suspendOnApproval), harness.ServerSpec(server.Server)))
	var kinds []string
	for _, one := range transcript.Finished {
		if one.ParentCallID != "" {
			kinds = append(kinds, string(one.Error.Kind))
		}
	}
	if !slices.Equal(kinds, []string{"approval_required_in_program"}) || server.Ran() != [3]int32{} {
		t.Errorf("%v, %v", kinds, slices.Collect(maps.Keys(transcript.Finished)))
	}
}
