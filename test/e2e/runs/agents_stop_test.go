package runs_test

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// monitored is the model [commands] with one more word. At "halt", the provider stops the conversation after a second.
type monitored struct {
	stopped atomic.Bool
	// later counts the requests after that.
	later atomic.Int32
}

func (m *monitored) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	if m.stopped.Load() {
		m.later.Add(1)
	}
	response, err := commands{}.Generate(ctx, request, onText)
	if len(response.ToolCalls) == 0 || response.ToolCalls[0].Name != "halt" {
		return response, err
	}
	time.Sleep(time.Second)
	m.stopped.Store(true)
	rejection := provider.ParseRejection(http.StatusForbidden, []byte(`{"code":"misalignment_policy_violation"}`))
	return model.Response{}, failure.New(failure.KindModelError, "review its actions", rejection)
}

// checkStopped waits for a root whose descendant is stopped, and checks that the whole tree ends promptly.
func (f treeFixture) checkStopped(root *psych.Run, port *monitored) {
	f.t.Helper()
	time.Sleep(4 * time.Second) // less than the delay of a parent's first poll
	got := f.statuses()
	if got[0] != "failed" || slices.ContainsFunc(got, func(status string) bool { return !journal.Status(status).Ended() }) {
		f.t.Fatalf("the Runs are %v", got)
	}
	var err error
	for event, failed := range f.Events(f.t.Context(), root.ID(), 0) {
		if failed != nil {
			f.t.Fatal(failed)
		}
		if end, ok := event.Record.Entry.(journal.RunFinished); ok {
			err = end.Error.Err()
		}
	}
	if !errors.Is(err, failure.ErrProviderStop) {
		f.t.Errorf("the root's error is not marked as a stop: %v", err)
	}
	if failure.KindOf(err) != failure.KindModelError || !strings.Contains(err.Error(), "was stopped: review its actions") || port.later.Load() > 0 {
		f.t.Errorf("the root ended with %v, and %d requests followed the stop", err, port.later.Load())
	}
}

func TestStop_OfASubAgentEndsTheTree(t *testing.T) {
	for _, input := range []string{"child:halt", "child:leaf:crm__write/halt", "child:leaf:halt,child:leaf:hang"} {
		treeOnEachStore(t, func(t testing.TB, options psych.Options) {
			if options.MaxRunsPerTenant == 1 && strings.Contains(input, "hang") {
				return // the sibling could take the only slot
			}
			port := &monitored{}
			f := newFixtureWithModel(t, port, options, func(s *spec.Spec) {
				s.Limits.MaxTurns = 1
				s.Limits.WrapUp = true
			})
			root := f.start(input)
			f.checkStopped(root, port)
			f.wait(root, journal.StateFailed)
		})
	}
}

func TestStop_OfASubAgentEndsASuspendedRoot(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		port := &monitored{}
		f := newFixtureWithModel(t, port, psych.Options{Store: harness.NewStore(t)}, nil)
		root := f.start("crm__write,child:halt")
		f.wait(root, psych.StateSuspended)
		f.checkStopped(root, port)
		if err := f.Runs().Approve(t.Context(), root.ID(), "", "ann"); err == nil || f.server.Ran() != [3]int32{} {
			t.Errorf("the approval returned %v, and the tools ran %v times", err, f.server.Ran())
		}
	})
}

func TestStop_OfASubAgentRecordsWriteInFlightAndStartsQueuedMessage(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		pay := psych.NewTool("pay", "Pays.", func(context.Context, messages.Scope, struct{}) (string, error) {
			time.Sleep(3 * time.Second)
			return "paid", nil
		}).Uninterruptible()
		options := psych.Options{Store: harness.NewStore(t), Approvals: harness.NoApprovals, Tools: []psych.HostTool{pay}}
		f := newFixtureWithModel(t, &monitored{}, options, func(s *spec.Spec) { s.Tools = []string{"pay"} })
		root := f.start("pay,child:halt")
		queued, err := f.Send(t.Context(), harness.Acme, root.ID(), f.version, "What happened?")
		if err != nil {
			t.Fatal(err)
		}
		f.wait(root, journal.StateFailed)
		result, err := f.Wait(harness.Timeout(t, time.Minute), queued)
		if err != nil || !strings.Contains(result.Text, "paid") || !strings.Contains(result.Text, "review its actions") {
			t.Errorf("the next message read %s (%v)", result.Text, err)
		}
	})
}

// slowToCancel is a store that takes a second to store the cancellation of a root.
type slowToCancel struct{ journal.Store }

func (s slowToCancel) Unwrap() journal.Store { return s.Store }

func (s slowToCancel) Append(ctx context.Context, id string, expected int64, records []journal.Record) error {
	if runstore.ParentID(id) == "" && records[0].Entry.Type() == journal.TypeCancelRequested {
		time.Sleep(time.Second)
	}
	return s.Store.Append(ctx, id, expected, records)
}

// If the sub-agent ended first, its parent would read an ordinary failure and continue.
func TestStop_OfASubAgentIsRecordedAfterTheCancellationOfItsRoot(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		port := &monitored{}
		f := newFixtureWithModel(t, port, psych.Options{Store: slowToCancel{harness.NewStore(t)}}, nil)
		f.checkStopped(f.start("child:halt"), port)
	})
}

func TestStop_OfASubAgentEndsItIfItsRootHasFinished(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		store := harness.NewStore(t)
		f := newFixtureWithModel(t, &monitored{}, psych.Options{Store: store}, nil)
		root := f.start("crm__write,child:halt")
		f.wait(root, psych.StateSuspended)

		// Finish only the root, and leave its child running.
		records, err := store.Read(t.Context(), root.ID(), 0)
		if err != nil {
			t.Fatal(err)
		}
		state, err := journal.Fold(slices.Values(records))
		if err != nil {
			t.Fatal(err)
		}
		end := runstore.Numbered(root.ID(), state.Seq, time.Now(), journal.Settle(state, runstore.Cancelled)...)
		if err := store.Append(t.Context(), root.ID(), state.Seq, end); err != nil {
			t.Fatal(err)
		}

		time.Sleep(4 * time.Second)
		if got := f.statuses(); !slices.Equal(got, []string{"aborted", "failed"}) {
			t.Errorf("the Runs are %v", got)
		}
	})
}

func TestStop_OfASubAgentEndsARootInAnotherProcess(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		work := psych.NewTool("work", "Works.", func(ctx context.Context, _ messages.Scope, _ struct{}) (string, error) {
			<-ctx.Done()
			return "", ctx.Err()
		})
		withTool := func(s *spec.Spec) { s.Tools = []string{"work"} }
		// The root keeps the only slot of its process while the tool runs, so the other process executes the child.
		options := psych.Options{Store: harness.NewStore(t), Approvals: harness.NoApprovals, Tools: []psych.HostTool{work}, MaxRunsPerTenant: 1}
		rootPort := &monitored{}
		childPort := &monitored{}
		f := newFixtureWithModel(t, rootPort, options, withTool)
		newFixtureWithModel(t, childPort, options, withTool).claimRuns()

		f.checkStopped(f.start("work,child:halt"), childPort)
		if rootPort.stopped.Load() || !childPort.stopped.Load() {
			t.Error("the child did not execute in the other process")
		}
	})
}
