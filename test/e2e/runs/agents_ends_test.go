package runs_test

import (
	"strings"
	"sync"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
)

// claimRuns makes the runtime serve until the test ends.
func (f treeFixture) claimRuns() {
	var serving sync.WaitGroup
	serving.Go(func() { f.Serve(f.t.Context()) })
	f.t.Cleanup(serving.Wait)
}

func TestCancel_OfAChildIsAnErrorResultOfItsParent(t *testing.T) {
	treeOnEachStore(t, func(t testing.TB, options psych.Options) {
		f := newTreeFixture(t, options, nil)
		run := f.start("child:crm__write/leaf:hang")
		time.Sleep(time.Second)
		if err := f.Runs().Cancel(t.Context(), run.ID()+"-1", "ann"); err != nil {
			t.Fatal(err)
		}
		if text := f.wait(run, journal.StateCompleted).Text; !strings.Contains(text, "aborted") || !strings.Contains(text, "- crm__write") {
			t.Errorf("the parent read %s", text)
		}
	})
}

func TestCancel_StopsBlockedModelRequests(t *testing.T) {
	for _, input := range []string{"hang", "child:hang,child:leaf:hang"} {
		treeOnEachStore(t, func(t testing.TB, options psych.Options) {
			f := newTreeFixture(t, options, nil)
			run := f.start(input)
			time.Sleep(time.Second)
			if err := f.Runs().Cancel(t.Context(), run.ID(), "ann"); err != nil {
				t.Fatal(err)
			}
			time.Sleep(5 * time.Second)
			if got := f.statuses(); strings.Count(strings.Join(got, " "), "aborted") != len(got) {
				t.Errorf("%s: the Runs are %v", input, got)
			}
		})
	}
}

func TestChildren_AreLimitedPerRun(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		f := newTreeFixture(t, psych.Options{}, nil)
		run := f.start(strings.Repeat("child:stop,", 100) + "child:stop")
		if text := f.wait(run, journal.StateCompleted).Text; strings.Count(text, "limit of 100") != 1 || len(f.statuses()) != 101 {
			t.Errorf("there are %d Runs, and the root read %s", len(f.statuses()), text)
		}
	})
}

func TestErasure_CancelsAndDeletesATree(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		f := newTreeFixture(t, psych.Options{Store: harness.NewStore(t)}, nil)
		f.start("child:stop,child:leaf:hang,child:crm__write")
		time.Sleep(time.Second)
		client := f.Admin().As(access.Caller{Scope: harness.Acme, Roles: []access.Role{access.Admin}})
		var export strings.Builder
		if err := client.Export(t.Context(), harness.Acme, &export); err != nil || strings.Count(export.String(), `"kind":"child"`) != 4 {
			t.Errorf("the export is %s (%v)", &export, err)
		}
		if err := client.Erase(harness.Timeout(t, time.Minute), harness.Acme); err != nil || len(f.statuses()) > 0 {
			t.Errorf("after the erasure (%v), the Runs are %v", err, f.statuses())
		}
	})
}
