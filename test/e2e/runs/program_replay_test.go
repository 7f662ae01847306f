package runs_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/sandbox"
	"github.com/psych-systems/psych-go/spec"
)

// approveProgram runs a program and approves all its calls. It returns the number of waits in each round, and the program's value.
func approveProgram(t *testing.T, server *bank, code string) (rounds []int, text string) {
	t.Helper()
	store := harness.NewStore(t)
	runtime := newDurableRuntime(t, store, psych.UseModel(programmer{}), withSandbox(t))
	version := harness.Agent(t, func(s *spec.Spec) {
		harness.WithPrograms(suspendOnApproval)(s)
		s.Files = true
	}, harness.ServerSpec(server.Server))
	run, err := runtime.Start(t.Context(), harness.Acme, version, code)
	testfail.On(t, err)
	result, err := run.Wait(t.Context())
	testfail.On(t, err)
	for result.State == psych.StateSuspended {
		rounds = append(rounds, len(result.Waits))
		for _, wait := range result.Waits {
			testfail.On(t, psych.NewRuns(store).Approve(t.Context(), run.ID(), wait.CallID, "ann"))
		}
		result = resumeAndWait(t, runtime, run.ID())
	}
	if result.State != journal.StateCompleted {
		t.Fatalf("the Run is %+v", result)
	}
	return rounds, result.Text
}

func TestProgram_GatheredWritesWaitTogether(t *testing.T) {
	t.Parallel()
	const each = "async def one(n):\n  await crm__check(id=n)\n  await crm__credit(id=n)\n"
	for name, test := range map[string]struct {
		code    string
		records int
		rounds  []int
	}{
		"directly":       {"await asyncio.gather(*[crm__credit(id=n) for n in range(20)])", 20, []int{20}},
		"after reads":    {each + "await asyncio.gather(*[asyncio.wait_for(one(n), 100) for n in range(20)])", 20, []int{20}},
		"over the limit": {"await asyncio.gather(*[crm__credit(id=n) for n in range(70)])", 70, []int{64, 6}},
		"after a list":   {"await list_files(path='/files')\nawait crm__credit(id=0)", 1, []int{1}},
		"beside polling": {"task = asyncio.create_task(crm__credit(id=0))\nwhile not task.done(): await list_tools()", 1, []int{1}},
	} {
		t.Run(name, func(t *testing.T) {
			server := newBank(t)
			if rounds, text := approveProgram(t, server, test.code+"\n'done'"); !slices.Equal(rounds, test.rounds) || text != "done" {
				t.Errorf("the rounds had %v waits, want %v: %s", rounds, test.rounds, text)
			}
			server.expectOnce(t, test.records)
		})
	}
}

// A slow read keeps the program running for longer than it is willing to wait for its held write.
func TestProgram_DoesNotTimeOutOnAHeldCall(t *testing.T) {
	t.Parallel()
	server := newBank(t)
	server.On(mcptest.CallOf("check"), mcptest.Delay(6*time.Second))
	rounds, text := approveProgram(t, server, `
async def cancelling():
    for attempt in range(3):
        try: return await asyncio.wait_for(crm__credit(id=0), 5)
        except TimeoutError: pass
async def hedging():
    for attempt in range(3):
        done, _ = await asyncio.wait([asyncio.create_task(crm__credit(id=1, attempt=attempt))], timeout=4.9)
        if done: return attempt
await asyncio.gather(cancelling(), hedging(), crm__check(id=2))`)
	if !slices.Equal(rounds, []int{2}) || text != `["credited",0,"0"]` {
		t.Errorf("the rounds had %v waits: %s", rounds, text)
	}
	server.expectOnce(t, 2)
}

// Each execution of these programs has its own random delays, so its calls come in another order.
func TestProgram_ReplayMatchesPacedCalls(t *testing.T) {
	t.Parallel()
	const prelude = `
import secrets
lock = asyncio.Lock()
async def pause(): await asyncio.sleep(secrets.randbelow(50) / 1000)
async def read(n):
    await pause()
    await crm__check(id=n)
    await pause()
    async with lock: await crm__check(id=n, again=True)
async def write(n):
    for again in (False, True):
        await pause()
        await crm__check(id=n, again=again)
    await crm__credit(id=n)
`
	for _, code := range []string{
		"await asyncio.gather(*map(read, range(6)))\nawait asyncio.gather(*[crm__credit(id=n) for n in range(6)])",
		"await asyncio.gather(*map(write, range(6)))",
	} {
		server := newBank(t)
		if _, text := approveProgram(t, server, prelude+code+"\n'done'"); text != "done" {
			t.Errorf("%s: %s", code, text)
		}
		if checks := server.expectOnce(t, 6); checks != 12 {
			t.Errorf("%s made %d reads", code, checks)
		}
	}
}

func TestProgram_DivergenceNamesTheArguments(t *testing.T) {
	t.Parallel()
	server := newBank(t)
	_, text := approveProgram(t, server, `
import secrets
await asyncio.gather(crm__check(id=1), crm__check(id=2, nonce=secrets.token_hex()), crm__check(id=3))
await crm__credit(id=0)`)
	if checks := server.expectOnce(t, 0); checks != 3 || !strings.Contains(text, `with other values for \"nonce\""`) {
		t.Errorf("after %d reads, the model reads %s", checks, text)
	}
}

func TestProgram_ContinuesAfterTimeoutsAmongManyCalls(t *testing.T) {
	t.Parallel()
	server := newBank(t)
	server.On(mcptest.CallOf("check"), mcptest.Delay(500*time.Millisecond))
	_, text := approveProgram(t, server, `
await asyncio.gather(*[asyncio.wait_for(crm__check(id=n), 0.05 if n < 10 else 100) for n in range(70)], return_exceptions=True)
await crm__check(id=0)`)
	if text != "0" {
		t.Errorf("the model reads %s", text)
	}
}

// A held call's argument may depend on pandas' options, which differ between releases. So a replay keeps the options of the
// release that started the program.
func TestProgram_ReplaysAcrossAnUpgrade(t *testing.T) {
	t.Parallel()
	for commit, options := range map[string]string{
		"d1ac78ab": "display.precision",
		"2258bcce": "display.max_columns display.width display.float_format display.precision",
		"ffdc1bb9": "display.max_columns display.width display.precision",
		"53302bd1": "display.max_columns display.width display.precision display.float_format",
		"fada93a2": "display.max_columns display.width display.precision display.float_format",
		"ea929c29": "display.max_columns display.width display.precision display.float_format",
		"fc915eb6": "display.max_columns display.width display.precision display.float_format",
	} {
		t.Run(commit, func(t *testing.T) { replayAcrossUpgrade(t, testenv.ReleasedBinary(t, commit), options) })
	}
}

func replayAcrossUpgrade(t *testing.T, released, releasedOptions string) {
	box := newSandbox(t, sandbox.Limits{})
	const code = `
import sys
open("pandas.py", "w").write("""
options = {}
set_option = options.__setitem__
get_option = options.get
class DataFrame: to_string = to_html = repr
class Categorical: pass
class Series: to_string = repr
""")
sys.path.append(".")
import pandas
pandas.set_option("display.precision", 2)
pandas.Series.to_string(pandas.Series())
await crm__credit(id=0, configured=list(pandas.options))
" ".join(pandas.options)`
	const currentOptions = "display.max_columns display.width display.precision display.float_format"
	for binary, want := range map[string]string{released: releasedOptions, testenv.RuntimeBinary(t): currentOptions} {
		server := newBank(t)
		cmd := programCommand(t, binary, server, code, "")
		_ = cmd.Run() // a suspended Run has its own exit status
		store, id := runOfCommand(t, cmd)
		testfail.On(t, psych.NewRuns(store).Approve(t.Context(), id, "", "ann"))
		resumeAndWait(t, newJobRuntime(t, store, harness.ScriptFollower{}, box), id)
		if result := outcomesOf(t, store, id)["job"].Result; !strings.HasPrefix(result, `{"value":"`+want+`"`) {
			t.Errorf("the program of %s has the result %s", binary, result)
		}
		server.expectOnce(t, 1)
	}
}
