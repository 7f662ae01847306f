//testenv:race

package clients_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal/postgres"
)

// A walk is a sequence of things that a user does in one conversation. The files walk_*_test.go hold its parts:
//
//   - steps: the user's actions. To add one, add a row to walkActions.
//   - world: the runtime, which can crash, and the shop's server.
//   - model: the model and the sandbox.
//   - log: what the store, the server and the model have seen.
//   - checks: what must hold after any walk.
//   - order: the shop's books, and the order of one response's calls.
//   - agents: the actions that concern sub-agents.
//   - files: a message with a file, which the model mails.
//   - reports: a Run that comes near its budget, and reports early.
//   - retry: an SDK that times out and retries.
//   - logins: the actions that concern a server with on_demand.
//   - chatlogin: a login that a chat's request needs before its first turn.
//   - briefing: what an approver must be shown after any step, and the actions that depend on it.
//   - hindrances: the counts of how often users were hindered.
//   - quiet: walks without faults, which have their own steps and invariants.

const (
	walkLength = 12
	// walkQuiet is the virtual time between steps.
	walkQuiet = 300 * time.Millisecond
	// walkCount names the environment variable that sets the number of random walks.
	walkCount = "PSYCH_WALKS"
)

// walker takes the steps in a new world, and returns the broken guarantees.
type walker func(t *testing.T, steps []walkStep) (broken []string, counts hindrances)

func walkInVirtualTime(t *testing.T, steps []walkStep) (broken []string, counts hindrances) {
	harness.Virtual(t, func(t testing.TB) {
		world := newOrderedWalkWorld(t, harness.NewStore(t), walkQuiet, steps[0].order, limitsFor(steps))
		broken = world.walk(steps)
		counts = world.hindrances()
	})
	return broken, counts
}

// TestWalk_Random takes random sequences of a user's actions and crashes, through the HTTP API and the chat protocols, with a
// model that repeats every lost write. Besides the guarantees, it checks that no write overlaps with another call of its
// response, or overtakes one. A failure prints its shortest steps, which you can add to TestWalk_KnownFaults.
func TestWalk_Random(t *testing.T) {
	testenv.Heavy(t, "generates cases that a seed cannot repeat")
	t.Parallel()
	walkRandomly(t, walkInVirtualTime, countOfWalks(t, 25))
}

func TestWalk_RandomOnPostgres(t *testing.T) {
	testenv.Heavy(t, "generates cases that a seed cannot repeat")
	testenv.LargePeer(t, "walks in real time")
	server := postgrestest.Start(t)
	onPostgres := func(t *testing.T, steps []walkStep) (broken []string, counts hindrances) {
		t.Run("walk", func(t *testing.T) {
			store, err := postgres.Open(t.Context(), server.Database())
			check(t, err)
			t.Cleanup(func() { _ = store.Close() })
			world := newOrderedWalkWorld(t, store, 150*time.Millisecond, steps[0].order, limitsFor(steps))
			// A sub-agent needs half a minute to outlive its parent. The usual run leaves that to the walks in virtual
			// time, and only delays the sub-agent.
			if os.Getenv(walkCount) == "" {
				world.stranded = time.Second
			}
			broken = world.walk(steps)
			counts = world.hindrances()
		})
		return broken, counts
	}
	walkRandomly(t, onPostgres, countOfWalks(t, 25)/10)
}

// Each of these walks once broke a guarantee, or takes steps that a random one rarely takes in that order.
func TestWalk_KnownFaults(t *testing.T) {
	testenv.Gate(t, "takes seconds")
	t.Parallel()
	for name, steps := range map[string]string{
		"a stopped program":                    "send program respond respond hang; cancel; send single",
		"an interrupted program":               "send program respond hang; interrupt single",
		"a retried program":                    "send program respond hang; cancel; retry",
		"a program in a crash":                 "send program respond hang; restart",
		"a write that outlasts Stop":           "send annotated single slow; cancel; release; regenerate; approve; send single",
		"a write that Stop waits for in vain":  "send program respond slow; cancel; interrupt single; edit ai-sdk single",
		"a crash while Stop waits":             "send annotated delegate slow; cancel; restart; send single",
		"a stopped response":                   "send stream; cancel; send chat; send ai-sdk chat",
		"an interrupted response":              "send report; steer chat; interrupt stream; send ag-ui chat",
		"a retry of a stopped response":        "send stream; cancel; send stream; cancel; retry; cancel; retry; release; send chat",
		"a replaced stopped response":          "send stream; cancel; send stream; regenerate ai-sdk; restart; cancel; edit chat",
		"two lost writes":                      "send parallel drop drop; approve; deny; send single",
		"a repeat that hangs":                  "send single drop; approve hang; regenerate ai-sdk",
		"a write that Regenerate cuts off":     "send single hang; regenerate; approve; send single",
		"two edits":                            "send chat; send chat; edit single drop + edit single; send single",
		"two edits of the first message":       "send chat; edit ai-sdk single drop + edit ag-ui single; send single",
		"two follow-ups":                       "send chat; follow single drop + follow single drop; deny; deny; send single",
		"an edit of a steering message":        "send single hang; steer chat; release; edit ai-sdk chat",
		"an edit of a queued message":          "send single hang; queue chat; edit ai-sdk chat",
		"a total that was not shown":           "send single drop; self-approve; raise; raise; vouch; approve",
		"a repeated approval":                  "send single drop; raise; raise; approve-twice; send delegate drop drop; approve-twice",
		"a message after a login":              "send ai-sdk wiki; connect + send ai-sdk chat; disconnect; send openai wiki; connect + send openai chat",
		"messages behind a waiting call":       "send single drop; steer chat; queue chat; queue chat; cancel; take-back single; approve-all",
		"writes besides a waiting call":        "send chat; send parallel drop; follow delegate 1; approve-all; regenerate; delete 1",
		"a sibling's lost write":               "send siblings drop; answer; approve-all",
		"a sub-agent that outlives its parent": "send delegate respond hang; strand; send single; regenerate",
		"a retry without a sub-agent's report": "send siblings respond hang; strand; retry; send chat",
		"a delegation after a lost one":        "send delegate respond hang; strand; send delegate; approve",
		"a regenerated lost delegation":        "send delegate respond hang; strand; regenerate; approve",
		"a login after a crash":                "send wiki; restart; connect; revoke; send wiki; send delegatewiki; decline",
		"a login and a denial":                 "send delegatewiki; connect + decline; disconnect; send wiki; queue single; send wiki; steer chat + connect",
		"a login and a repeated request":       "connect-repeat wiki; disconnect; connect-repeat delegatewiki",
		"a login for one card":                 "send wiki; connect-dialog; connect-card; disconnect; send delegatewiki; connect-card; disconnect; send wiki; interrupt single",
		"a login beside another conversation":  "stranger report; login-for-one-chat",
		"a login for one chat":                 "login-for-one-chat; restart; login-for-one-chat ag-ui 1; send wiki; login-for-one-chat ai-sdk 2 + connect",
		"a retry":                              "send single hang; cancel; retry; deny",
		"an SDK's retries":                     "sdk-retry program respond hang; sdk-retry stream",
		"an SDK's retry of a delegation":       "send chat; sdk-retry delegate respond hang",
		"an edit of a message sent twice":      "sdk-retry stream; regenerate openai; sdk-retry chat; send ai-sdk delegate; edit ai-sdk single 2",
		"a message between an SDK's attempts":  "send chat; sdk-retry stream + queue chat; edit single",
		"a second wait that shows a new loss":  "send ag-ui chat; edit ag-ui report drop; send openai parallel; approve drop respond; raise; vouch; approve",
		"a deleted Run":                        "send chat; send single drop; edit chat; delete 1; edit single 1",
		"a message behind a deleted Run":       "send single drop; deny; send single; queue chat; cancel; cancel 1; delete 1; follow single",
		"a crash with queued calls":            "send annotated sequence respond hang; restart; approve-all",
		"a stop with queued calls":             "send strict sequence hang; cancel; retry; approve-all",
		"a lost write before queued calls":     "send ai-sdk annotated sequence drop; approve-all ai-sdk",
		"a branch beside a queued message":     "send chat; send single hang; follow single drop 1 + queue chat",
		"two approvers of ordered calls":       "send annotated parallel drop drop; approve + approve ag-ui; approve + approve-all ai-sdk",
		"a write that finishes on a branch":    "send chat; send single hang; follow chat 1; release; send single",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			broken, _ := walkInVirtualTime(t, parseWalk(t, steps))
			for _, guarantee := range broken {
				t.Error(guarantee)
			}
		})
	}
}

// The checks of stopped responses prove nothing unless the steps really stop one.
func TestWalk_StopsStreamingResponses(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		w := newWalkWorld(t, harness.NewStore(t), walkQuiet)
		steps := parseWalk(t, "send stream; cancel; retry; interrupt report; send ai-sdk chat")
		equal(t, "the broken guarantees", fmt.Sprint(w.walk(steps)), "[]")
		equal(t, "the stopped responses", fmt.Sprint(w.stoppedTexts), "[Draft 1. Draft 2. Draft 3.]")
	})
}

func TestWalk_OneAISDKRequestDecidesSeveralCalls(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		w := newWalkWorld(t, harness.NewStore(t), walkQuiet)
		steps := parseWalk(t, "send ai-sdk parallel drop drop; approve-all ai-sdk")
		equal(t, "the broken guarantees", fmt.Sprint(w.walk(steps)), "[]")
		equal(t, "the approvals in one request", fmt.Sprint(w.chatApprovals), "[2]")
		for _, call := range w.calls[2:] {
			equal(t, "the outcome of a repeat", fmt.Sprint(call.outcome), "ok")
		}
	})
}

func countOfWalks(t *testing.T, usual int) int {
	given := os.Getenv(walkCount)
	if given == "" {
		return usual
	}
	count, err := strconv.Atoi(given)
	check(t, err)
	return count
}

func walkRandomly(t *testing.T, walk walker, count int) {
	first := harness.Seed(t)
	var total hindrances
	for i := range count {
		seed := first + uint64(i)
		steps := randomWalk(rand.New(rand.NewPCG(seed, 0)))
		broken, counts := walk(t, steps)
		if len(broken) > 0 {
			steps, broken = shortestWalk(t, walk, steps, broken)
			t.Fatalf("with %s=%d, these steps:\n\t%s\nbreak:\n\t%s", harness.ChaosSeed, seed, formatWalk(steps), strings.Join(broken, "\n\t"))
		}
		total.add(counts)
	}
	t.Logf("walks with faults: %v", &total)
}

// shortestWalk removes steps from a walk for as long as it still breaks a guarantee.
func shortestWalk(t *testing.T, walk walker, steps []walkStep, broken []string) ([]walkStep, []string) {
	for i := len(steps) - 1; i >= 0 && len(steps) > 1; i-- {
		shorter := slices.Delete(slices.Clone(steps), i, i+1)
		if i > 0 && !steps[i].withNext {
			shorter[i-1].withNext = false
		}
		if stillBroken, _ := walk(t, shorter); len(stillBroken) > 0 {
			steps = shorter
			broken = stillBroken
			i = len(steps)
		}
	}
	return steps, broken
}

// walkStep is one action of the user, and how the model and the server react to it.
type walkStep struct {
	action string
	// via is the protocol. An action that the protocol lacks uses the HTTP API.
	via string
	// shape is the row of walkShapes that says what the model does about the step's message.
	shape string
	// fates says what the server does with the next writes. It responds to any further ones.
	fates []string
	// back selects the action's Run, message or wait, counted from the newest.
	back int
	// withNext means that the next step is taken at the same moment.
	withNext bool
	// order applies to the whole walk, and only that of the first step counts.
	order walkOrder
}

var (
	walkProtocols = []string{"api", "ai-sdk", "ag-ui", "openai"}
	// After "hang" and "slow", the server responds at the next release. The user lets a write that hangs grow so old that Stop
	// cancels it immediately, but continues during a slow one.
	walkFates = []string{"respond", "drop", "hang", "slow"}
)

func randomWalk(random *rand.Rand) []walkStep {
	pick := func(options []string) string { return options[random.IntN(len(options))] }
	var actions, shapes []string
	for _, action := range walkActions {
		actions = append(actions, slices.Repeat([]string{action.name}, action.weight)...)
	}
	for _, shape := range walkShapes {
		shapes = append(shapes, shape.name)
	}
	order := walkOrders[random.IntN(len(walkOrders))]
	steps := make([]walkStep, walkLength)
	for i := range steps {
		steps[i] = walkStep{
			action:   pick(actions),
			order:    order,
			via:      pick(walkProtocols),
			shape:    pick(shapes),
			back:     max(0, random.IntN(6)-3),
			withNext: i > 0 && !steps[i-1].withNext && random.IntN(5) == 0,
		}
		for range random.IntN(4) {
			steps[i].fates = append(steps[i].fates, pick(walkFates))
		}
	}
	steps[0].action = "send"
	return steps
}

// formatWalk returns steps in the form that TestWalk_KnownFaults uses.
func formatWalk(steps []walkStep) string {
	var text strings.Builder
	for i, step := range steps {
		words := slices.Concat([]string{step.action, step.via, step.shape}, step.fates)
		if i == 0 {
			words = append(words, string(step.order))
		}
		separator := ";"
		if step.withNext {
			separator = " +"
		}
		fmt.Fprintf(&text, "%s %d%s ", strings.Join(words, " "), step.back, separator)
	}
	return strings.TrimRight(text.String(), " ;+")
}

func parseWalk(t testing.TB, text string) (steps []walkStep) {
	for moment := range strings.SplitSeq(text, ";") {
		for one := range strings.SplitSeq(moment, "+") {
			words := strings.Fields(one)
			step := walkStep{action: words[0], via: "api", shape: "chat", withNext: true, order: walkOverlapping}
			for _, word := range words[1:] {
				var err error
				switch {
				case slices.Contains(walkProtocols, word):
					step.via = word
				case slices.Contains(walkFates, word):
					step.fates = append(step.fates, word)
				case slices.Contains(walkOrders, walkOrder(word)):
					step.order = walkOrder(word)
				case shapeNamed(word) != nil:
					step.shape = word
				default:
					step.back, err = strconv.Atoi(word)
				}
				check(t, err)
			}
			steps = append(steps, step)
		}
		steps[len(steps)-1].withNext = false
	}
	return steps
}
