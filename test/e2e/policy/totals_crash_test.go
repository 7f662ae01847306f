package policy_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
)

// interceptedStore passes the records of each append to intercept, whose error fails the append.
type interceptedStore struct {
	journal.Store
	intercept func(records []journal.Record) error
}

func (s interceptedStore) Unwrap() journal.Store { return s.Store }

func (s interceptedStore) Append(ctx context.Context, runID string, expected int64, records []journal.Record) error {
	if err := s.intercept(records); err != nil {
		return err
	}
	return s.Store.Append(ctx, runID, expected, records)
}

func hasRecord(records []journal.Record, kind journal.Type) bool {
	return slices.ContainsFunc(records, func(record journal.Record) bool { return record.Entry.Type() == kind })
}

// The first node stores nothing from the start of the call on, as if it had crashed after the count. The second node's model
// gives its calls other IDs.
func TestTotal_CountsACallOnceDespiteACrash(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		store := harness.NewStore(t)
		rule := dailyRefunds(250, "user", journal.VerdictDeny)
		crashed := make(chan struct{})
		crash := sync.OnceFunc(func() { close(crashed) })
		first := s.start(psych.Options{Store: interceptedStore{store, func(records []journal.Record) error {
			if hasRecord(records, journal.TypeToolCallStarted) {
				crash()
			}
			select {
			case <-crashed:
				return errors.New("the process has crashed")
			default:
				return nil
			}
		}}}, rule)
		must(first.runtime.Start(t.Context(), harness.Acme, s.version, inTurns(refundOf(200))))(t)
		<-crashed
		_ = first.runtime.Close(harness.Timeout(t, time.Second)) // it cannot hand its Run over

		second := s.startExact(psych.Options{Store: store}, rule)
		go second.runtime.Serve(t.Context())
		time.Sleep(time.Minute)
		s.wantRefunds(200)
		wantContains(t, s.runAs(second, harness.Acme.Principal, inTurns(refundOf(51))), "of which 200 is used")
	})
}

func TestTotal_AddsACommitOnlyToTheTurnsThatItCounts(t *testing.T) {
	refunds := dailyRefunds(250, "user", journal.VerdictDeny)
	everything := approval.Rule{Name: "calls", Total: &approval.Total{Max: new(9.0), Per: "user", Period: "day"}, Then: journal.VerdictDeny}
	for name, test := range map[string]struct {
		rules       []approval.Rule
		call        string
		isOneCommit bool
	}{
		"no total":              {nil, refundOf(1), true},
		"another tool's total":  {[]approval.Rule{refunds}, "shop__note {}", true},
		"the tool's total":      {[]approval.Rule{refunds}, refundOf(1), false},
		"a total of every tool": {[]approval.Rule{everything}, "shop__note {}", false},
	} {
		harness.Virtual(t, func(t testing.TB) {
			s := newTill(t, false)
			starts := make(chan bool, 1)
			n := s.start(psych.Options{Store: interceptedStore{harness.NewStore(t), func(records []journal.Record) error {
				if hasRecord(records, journal.TypeToolCallStarted) {
					starts <- hasRecord(records, journal.TypeModelCallFinished)
				}
				return nil
			}}}, test.rules...)
			n.run(s.version, inTurns(test.call))
			if isOneCommit := <-starts; isOneCommit != test.isOneCommit {
				t.Errorf("%s: the response and the start of its call share a commit: %t", name, isOneCommit)
			}
		})
	}
}
