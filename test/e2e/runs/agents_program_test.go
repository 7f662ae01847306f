package runs_test

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/sandbox/bubblewrap"
)

// programmer is a model that runs an input which contains "await" as a program, and responds with its value. It
// treats other inputs as [commands] does.
type programmer struct{}

func (programmer) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	code, last := request.Messages[0].Text, request.Messages[len(request.Messages)-1]
	switch {
	case !strings.Contains(code, "await"):
		return commands{}.Generate(ctx, request, onText)
	case last.Role != model.RoleTool:
		arguments, err := json.Marshal(map[string]string{"code": code})
		return harness.Ask(harness.Call("p", "run_code", string(arguments))), err
	case gjson.Get(last.Text, "value").Exists():
		return harness.Say(gjson.Get(last.Text, "value").String()), nil
	default:
		return harness.Say(last.Text), nil
	}
}

func newProgramFixture(t *testing.T, options psych.Options) treeFixture {
	testenv.Gate(t, "needs bwrap")
	box := bubblewrap.New(bubblewrap.Options{})
	if err := box.Usable(t.Context()); err != nil {
		testenv.Unavailable(t, err.Error())
	}
	options.Sandbox = box
	return newFixtureWithModel(t, programmer{}, options, harness.WithPrograms(nil))
}

func TestProgram_DelegatesOncePerCall(t *testing.T) {
	for name, code := range map[string]string{
		"sequential": `await crm__drop() + await child(task="crm__write") + await child(task="leaf:crm__read")`,
		"gather":     `await crm__drop() + "".join(await asyncio.gather(child(task="crm__write"), child(task="leaf:crm__read")))`,
	} {
		for _, store := range []string{"memory", "one slot"} {
			t.Run(name+"/"+store, func(t *testing.T) {
				options := psych.Options{Approvals: harness.NoApprovals}
				if store != "memory" {
					options.Store, options.MaxRunsPerTenant = harness.NewStore(t), 1
				}
				f := newProgramFixture(t, options)
				if text := f.wait(f.start(code), journal.StateCompleted).Text; text != "drop done[write done][[read done]]" {
					t.Errorf("the program returned %s", text)
				}
				if got := f.statuses(); !slices.Equal(got, slices.Repeat([]string{"completed"}, 4)) || f.server.Ran() != [3]int32{1, 1, 1} {
					t.Errorf("the Runs are %v, and the tools ran %v times", got, f.server.Ran())
				}
			})
		}
	}
}

func TestProgram_WaitsForTheApprovalOfAChild(t *testing.T) {
	f := newProgramFixture(t, psych.Options{Store: harness.NewStore(t)})
	run := f.start(`"".join(await asyncio.gather(child(task="crm__write"), child(task="crm__read")))`)
	waits := f.wait(run, psych.StateSuspended).Waits
	if len(waits) != 1 || waits[0].Name != "crm__write" || waits[0].Origin.Agent != "child" {
		t.Fatalf("the root waits for %+v", waits)
	}
	if err := f.Runs().Approve(t.Context(), run.ID(), waits[0].CallID, "ann"); err != nil {
		t.Fatal(err)
	}
	if text := f.resume(run.ID(), journal.StateCompleted).Text; text != "[write done][read done]" || f.server.Ran() != [3]int32{1, 1, 0} {
		t.Errorf("the tools ran %v times, and the program returned %s", f.server.Ran(), text)
	}
}

func TestProgram_ReceivesTheLabelsOfAChild(t *testing.T) {
	f := newProgramFixture(t, psych.Options{Approvals: noDropAfterRead})
	text := f.wait(f.start(`await child(task="crm__read") + await crm__drop()`), journal.StateCompleted).Text
	if !strings.Contains(text, "no-leak") || f.server.Ran() != [3]int32{1, 0, 0} {
		t.Errorf("the tools ran %v times, and the program returned %s", f.server.Ran(), text)
	}
}

func TestProgram_IsReplayedWithItsSeedsAndClock(t *testing.T) {
	f := newProgramFixture(t, psych.Options{Store: harness.NewStore(t), Approvals: harness.NoApprovals})
	text := f.wait(f.start(`import datetime, random, time, uuid
start = time.time()
for order in [" ".join(set("abcdefghijklmnop"))] * 2:
    await child(task=f"stop; {order} {random.random()} {uuid.uuid4()} {time.time()} {datetime.datetime.now()}")
"advanced" if time.time() - start > 0.001 else "stopped"`), journal.StateCompleted).Text
	if text != "advanced" || len(f.statuses()) != 3 {
		t.Errorf("the Runs are %v, and the program returned %s", f.statuses(), text)
	}
}

func TestProgram_ShowsAWaitWhileAnotherChildWorks(t *testing.T) {
	f := newProgramFixture(t, psych.Options{Store: harness.NewStore(t)})
	id := f.start(`await asyncio.gather(child(task="hang"), child(task="crm__write,crm__drop"))`).ID()
	f.approve(id, f.awaitWaits(id, 2)...)
	f.claimRuns()
	harness.Eventually(t, "the approved calls", func() bool { return f.server.Ran() == [3]int32{0, 1, 1} })
}
