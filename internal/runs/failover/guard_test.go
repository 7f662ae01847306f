package failover

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/journal/storetest"
	"github.com/psych-systems/psych-go/messages"
)

type identified struct{ journal.Store }

func (identified) ServerID(context.Context) (int64, error) { return 1, nil }

func TestGuard_RemembersWriteWhoseAppendTimedOut(t *testing.T) {
	start := storetest.Numbered("run", 0, journal.RunStarted{Scope: messages.Scope{Tenant: "acme"}})
	call := storetest.Numbered("run", 1, journal.ToolCallStarted{CallID: "c", Name: "crm__send", Class: "write"})
	for name, test := range map[string]struct {
		stored []journal.Record
		want   []string
	}{
		"it committed":        {call, []string{"crm__send (call c)"}},
		"another owner wrote": {storetest.Numbered("run", 1, journal.RunContinued{Owner: "other"}), nil},
	} {
		ctx, primary, standby := t.Context(), memory.New(0), memory.New(0)
		g, err := New(identified{primary}, Options{})
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(g.Append(ctx, "run", 0, start), standby.Append(ctx, "run", 0, start), primary.Append(ctx, "run", 1, test.stored)); err != nil {
			t.Fatal(err)
		}
		if _, conflict := errors.AsType[*journal.Conflict](g.Append(ctx, "run", 1, call)); !conflict {
			t.Fatalf("%s: the retry got no conflict", name)
		}
		g.store = standby
		found, err := g.find(ctx)
		var got []string
		if lost := found.losses["run"]; lost != nil {
			got = lost.names()
		}
		if err != nil || !slices.Equal(got, test.want) {
			t.Errorf("%s: the lost writes are %q, want %q; %v", name, got, test.want, err)
		}
	}
}

// A check is repeated after any error, also if its append has committed.
func TestGuard_RepeatedCheckStillReportsTheRunAsFailed(t *testing.T) {
	call := journal.ToolCallStarted{CallID: "c", Name: "crm__send", Class: "write"}
	for name, lost := range map[string]loss{
		"its start was lost":   {writes: []journal.ToolCallStarted{call}},
		"its outcome was lost": {byOwner: true},
	} {
		store := memory.New(0)
		g, err := New(identified{store}, Options{Owner: "this"})
		if err := errors.Join(err, store.Append(t.Context(), "run", 0, storetest.Numbered("run", 0,
			journal.RunStarted{Scope: messages.Scope{Tenant: "acme"}, Owner: "this"}, journal.TurnStarted{Turn: 1},
			journal.ModelCallFinished{Turn: 1, ToolCalls: []journal.RequestedCall{{CallID: "c", Name: "crm__send", Arguments: "{}"}}}, call))); err != nil {
			t.Fatal(err)
		}
		for attempt := range 2 {
			one := lost
			one.runID = "run"
			if err := g.resolve(t.Context(), &one); err != nil || one.action != actionFailed || !one.hasWrites() || one.scope.Tenant != "acme" {
				t.Errorf("%s, attempt %d: the action is %q for %+v, and the writes are %q; %v", name, attempt, one.action, one.scope, one.names(), err)
			}
		}
	}
}
