package runs_test

import (
	"context"
	"sync/atomic"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
)

// overtakenStore calls a function once, between reading a Run and returning its records.
type overtakenStore struct {
	journal.Store
	meanwhile atomic.Pointer[func()]
}

func (s *overtakenStore) Read(ctx context.Context, id string, after int64) ([]journal.Record, error) {
	records, err := s.Store.Read(ctx, id, after)
	if meanwhile := s.meanwhile.Swap(nil); meanwhile != nil {
		(*meanwhile)()
	}
	return records, err
}

// The same process executes the Run while Resume reads it, as happens when a child wakes its parent.
func TestResume_RereadsRunThatChangedMeanwhile(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		approvals int
		want      journal.RunState
	}{"suspended again": {1, psych.StateSuspended}, "decided again": {2, journal.StateCompleted}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, server, store := t.Context(), harness.NewLedger(t), &overtakenStore{Store: harness.NewStore(t)}
			script := harness.Play(harness.Ask(harness.Call("1", "crm__drop", `{}`)), harness.Ask(harness.Call("2", "crm__drop", `{}`)), harness.Say("done"))
			runtime := harness.Start(t, psych.Options{Model: psych.UseModel(script), Store: store, MCP: &psych.MCP{}, Egress: harness.Loopback})
			first, err := runtime.Start(ctx, acme, agent(t, harness.ServerSpec(server.Server)), "go")
			check(t, err)
			approve := func(run *psych.Run) {
				check(t, runtime.Runs().Approve(ctx, run.ID(), wantState(t, run, psych.StateSuspended).Waits[0].CallID, "ann"))
			}
			approve(first)
			store.meanwhile.Store(new(func() {
				other, err := runtime.Resume(ctx, first.ID())
				check(t, err)
				if test.approvals == 2 {
					approve(other)
				} else {
					wantState(t, other, psych.StateSuspended)
				}
			}))
			late, err := runtime.Resume(ctx, first.ID())
			check(t, err)
			wantState(t, late, test.want)
			if drops := server.Ran()[2]; int(drops) != test.approvals {
				t.Errorf("the tool ran %d times, want %d", drops, test.approvals)
			}
		})
	}
}
