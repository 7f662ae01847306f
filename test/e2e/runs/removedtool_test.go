package runs_test

import (
	"fmt"
	"math"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
)

// startOnDesk starts a process, and lets it execute a script for two seconds.
func startOnDesk(t testing.TB, options psych.Options, script string) *psych.Runtime {
	d := newHandleDesk(t, options)
	_, err := d.runtime.As(harness.Acme).Admit(t.Context(), d.version, script)
	check(t, err)
	time.Sleep(2 * time.Second)
	return d.runtime
}

// crashDuring starts a script in a process that dies two seconds later.
func crashDuring(t testing.TB, options psych.Options, script string) {
	store := &crashing{Store: options.Store, left: math.MaxInt}
	options.Store = store
	runtime := startOnDesk(t, options, script)
	store.mu.Lock()
	store.left = 0
	store.mu.Unlock()
	_ = runtime.Close(harness.Timeout(t, time.Second)) // it cannot release its Run
}

func TestRemovedHostTool_RunWaitsUntilItIsCancelledAndRetried(t *testing.T) {
	t.Parallel()
	for name, stop := range map[string]func(testing.TB, psych.Options, string){
		"crash": crashDuring,
		"crash of a sub-agent": func(t testing.TB, options psych.Options, script string) {
			crashDuring(t, options, harness.Steps(fmt.Sprintf(`clerk {"task":%q}`, script)))
		},
		"shutdown": func(t testing.TB, options psych.Options, script string) {
			check(t, startOnDesk(t, options, script).Close(t.Context()))
		},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				options := psych.Options{Store: harness.NewStore(t), Approvals: harness.NoApprovals}
				stop(t, options, harness.Steps(`refund {"amount":50}`))
				options.Model = psych.UseModel(harness.ScriptFollower{})
				d := &handleDesk{t: t, runtime: harness.Start(t, options)}
				go d.runtime.Serve(t.Context())
				time.Sleep(30 * time.Second)
				runs := d.settledRuns()
				waiting := runs[len(runs)-1]

				ann := d.runtime.As(harness.Acme)
				check(t, ann.Cancel(t.Context(), waiting.RunID))
				cancelled, _ := ann.Wait(harness.Timeout(t, 10*time.Minute), waiting.RunID)
				retry, err := ann.Retry(t.Context(), waiting.RunID, harness.Agent(t, nil))
				check(t, err)
				wantSteps(t, []string{string(waiting.Status), string(cancelled.State), string(d.finish(ann, retry).State)}, "running", "aborted", "completed")
			})
		})
	}
}
