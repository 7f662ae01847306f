package clients_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// A quiet walk has no fault. Its user stops, interrupts, edits and steers while the agent makes writes that need no approval,
// and none of that may hinder them. It uses only HTTP, so it can run any release's binary. These files hold its other parts:
//
//   - quietuser: the user's actions in each protocol.
//   - quietworld: the runtime, the model and the servers.
//   - quietchecks: the invariants.

const (
	// quietRequests is how often the user of a random walk starts something new.
	quietRequests = 4
	// quietUsers is the number of concurrent walks.
	quietUsers = 8
)

// quietProtocols has the OpenAI protocol twice: with the header Psych-Thread, and without.
var quietProtocols = []string{"api", "ai-sdk", "ag-ui", "openai", "threadless", "a2a"}

// quietWalk is what one user does. The seed names the user, and determines how long each of their writes takes.
type quietWalk struct {
	seed  uint64
	via   string
	steps []quietStep
}

// quietStep is one action. The action "send" first waits until all Runs have finished. Any other waits until the shop has
// received the given number of writes since the latest message, and then for the delay.
type quietStep struct {
	action string
	// shape is the key of quietShapes for the step's message, or quietSame.
	shape  string
	writes int
	delay  time.Duration
}

func TestWalk_RandomQuiet(t *testing.T) {
	testenv.Heavy(t, "generates cases that a seed cannot repeat")
	t.Parallel()
	walks := randomQuietWalks(harness.Seed(t), countOfWalks(t, 36))
	var total quietResult
	for share := range slices.Chunk(walks, 3*quietUsers) { // a world gets slower with each Run that it stores
		total.merge(walkQuietlyInVirtualTime(t, share))
	}
	t.Logf("quiet walks: %v", &total.hindrances)
	total.requireUnbroken(t)
}

func walkQuietlyInVirtualTime(t *testing.T, walks []quietWalk) (result quietResult) {
	harness.Virtual(t, func(t testing.TB) {
		w := newQuietWorld(t, walks)
		w.serveInProcess()
		result = w.walkAll()
	})
	return result
}

// TestWalk_QuietAgainstTheLastRelease takes the same walks with this tree's binary and with the last release's, in real time.
// The release is only counted, because it need not keep this tree's invariants. Whether a message arrives before a write
// depends on the machine's load, so both binaries are built first, and then walk at the same time.
func TestWalk_QuietAgainstTheLastRelease(t *testing.T) {
	testenv.LargePeer(t, "walks in real time")
	walks := randomQuietWalks(harness.Seed(t), countOfWalks(t, 36))
	released := testenv.ReleasedBinary(t, testenv.LastRelease)
	current := testenv.RuntimeBinary(t)
	walkWith := func(t *testing.T, binary string) *quietResult {
		t.Parallel()
		w := newQuietWorld(t, walks)
		w.serveBinary(binary)
		result := w.walkAll()
		t.Log(&result.hindrances)
		return &result
	}
	t.Run("last release", func(t *testing.T) { walkWith(t, released) })
	t.Run("this tree", func(t *testing.T) { walkWith(t, current).requireUnbroken(t) })
}

// The invariants prove nothing unless the steps really meet a write in flight or a wait, in every protocol.
func TestWalk_QuietSituations(t *testing.T) {
	testenv.Gate(t, "takes seconds")
	t.Parallel()
	for name, situation := range map[string]struct {
		steps                  string
		stopped, holds, logins int
	}{
		"another request after Stop":  {steps: "send single; stop 1; send single", stopped: 1},
		"the same request after Stop": {steps: "send single; stop 1; send same; send same", stopped: 1, holds: 1},
		"a stopped write that fails":  {steps: "send failing; stop 1; send same", stopped: 1},
		"a stopped sub-agent":         {steps: "send delegate; stop 1; send single", stopped: 1},
		"an interrupt":                {steps: "send sequence; interrupt single 2", stopped: 1},
		"an edit":                     {steps: "send chat; send single; edit single 1", stopped: 1},
		"an edit of an interrupt":     {steps: "send single; interrupt chat 1; edit single", stopped: 1},
		"an edit of a second one":     {steps: "send single; interrupt chat 1; interrupt chat; edit single", stopped: 1},
		"a Regenerate":                {steps: "send chat; send single; edit same 1", stopped: 1, holds: 1},
		"a message before Stop":       {steps: "send single; steer chat 1; stop", stopped: 1},
		"a message during a question": {steps: "send ask; steer chat 1s"},
		"a message during a login":    {steps: "send wiki; steer chat 1s; send wiki; send wiki", logins: 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var walks []quietWalk
			for i, via := range quietProtocols {
				walks = append(walks, quietWalk{seed: uint64(i), via: via, steps: parseQuietSteps(t, situation.steps)})
			}
			result := walkQuietlyInVirtualTime(t, walks)
			result.requireUnbroken(t)
			equal(t, "the writes that Stop has met", result.stoppedWrites, situation.stopped*len(walks))
			equal(t, "the holds", result.holds, situation.holds*len(walks))
			equal(t, "the logins", result.logins, situation.logins*len(walks))
		})
	}
}

// quietResult describes one or more walks that have ended.
type quietResult struct {
	hindrances

	// stoppedWrites counts the writes that were in flight when their Run was cancelled.
	stoppedWrites int
	// broken describes each walk that has broken an invariant.
	broken []string
}

func (r *quietResult) merge(other quietResult) {
	r.add(other.hindrances)
	r.stoppedWrites += other.stoppedWrites
	r.broken = append(r.broken, other.broken...)
}

func (r *quietResult) requireUnbroken(t testing.TB) {
	t.Helper()
	const maxShown = 5
	if len(r.broken) > 0 {
		t.Errorf("%d walks broke an invariant:\n%s", len(r.broken), strings.Join(r.broken[:min(len(r.broken), maxShown)], "\n"))
	}
}

func (w *quietWorld) walkAll() (total quietResult) {
	results := make([]quietResult, len(w.walks))
	slots := make(chan struct{}, quietUsers)
	var users sync.WaitGroup
	for i, walk := range w.walks {
		slots <- struct{}{}
		users.Go(func() {
			results[i] = newQuietUser(w, walk).walk()
			<-slots
		})
	}
	users.Wait()
	for _, result := range results {
		total.merge(result)
	}
	return total
}

func randomQuietWalks(firstSeed uint64, count int) []quietWalk {
	walks := make([]quietWalk, count)
	for i := range walks {
		walks[i] = randomQuietWalk(firstSeed + uint64(i))
	}
	return walks
}

func randomQuietWalk(seed uint64) quietWalk {
	random := rand.New(rand.NewPCG(seed, 0))
	pick := func(options ...string) string { return options[random.IntN(len(options))] }
	pickShape := func() string {
		return pick("single", "single", "sequence", "sequence", "notes", "delegate", "failing", "ask", "wiki", "chat", quietSame, quietSame)
	}
	walk := quietWalk{seed: seed, via: quietProtocols[seed%uint64(len(quietProtocols))]}
	for range quietRequests {
		walk.steps = append(walk.steps, quietStep{action: "send", shape: pickShape()})
		for range random.IntN(3) {
			walk.steps = append(walk.steps, quietStep{
				action: pick("stop", "stop", "interrupt", "interrupt", "edit", "edit", "steer", "steer", "queue"),
				shape:  pickShape(),
				writes: []int{0, 1, 1, 2}[random.IntN(4)],
				delay:  time.Duration(random.IntN(300)) * time.Millisecond,
			})
		}
	}
	return walk
}

// String returns the steps in the form that TestWalk_QuietSituations uses.
func (walk quietWalk) String() string {
	var steps []string
	for _, step := range walk.steps {
		steps = append(steps, fmt.Sprintf("%s %s %d %s", step.action, step.shape, step.writes, step.delay))
	}
	return fmt.Sprintf("with %s=%d, via %s: %s", harness.ChaosSeed, walk.seed, walk.via, strings.Join(steps, "; "))
}

func parseQuietSteps(t testing.TB, text string) (steps []quietStep) {
	for words := range strings.SplitSeq(text, ";") {
		fields := strings.Fields(words)
		step := quietStep{action: fields[0]}
		for _, word := range slices.Delete(fields, 0, 1) {
			var err error
			switch {
			case word == quietSame || quietShapes[word] != nil:
				step.shape = word
			case strings.HasSuffix(word, "s"):
				step.delay, err = time.ParseDuration(word)
			default:
				step.writes, err = strconv.Atoi(word)
			}
			check(t, err)
		}
		steps = append(steps, step)
	}
	return steps
}
