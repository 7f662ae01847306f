package wakeup

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
)

// recorder is a store whose channel keeps its payloads.
type recorder struct {
	journal.Store
	payloads []string
}

func (r *recorder) Notify(_ context.Context, payload string) error {
	r.payloads = append(r.payloads, payload)
	return nil
}

func (*recorder) Listen(context.Context, func(string)) error { return journal.ErrClosed }

func TestPeers_LimitAFloodAndServeTenantsInTurn(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		store := &recorder{}
		peers := NewPeers(store, "owner_"+strings.Repeat("x", 28), zap.NewNop())
		noisy := strings.Repeat("n", 500)
		for i := range 10_000 {
			peers.Announce(Hint{RunID: fmt.Sprint("run", i), Tenant: noisy, Kind: Claimable})
		}
		peers.Announce(Hint{RunID: "huge", Tenant: strings.Repeat("h", 9000), Kind: Claimable})
		peers.Announce(Hint{RunID: "quiet", Tenant: "q", Kind: Owned})
		peers.Start(Receiver{})
		time.Sleep(time.Second)
		peers.Close()

		var sent []Hint
		for _, payload := range store.payloads {
			var one notification[Hint]
			if err := json.Unmarshal([]byte(payload), &one); err != nil || len(payload) >= 8000 {
				t.Fatalf("a payload has %d bytes: %v", len(payload), err)
			}
			sent = append(sent, one.Hints...)
		}
		if len(sent) != maxPerTenant+1 || sent[1].RunID != "quiet" {
			t.Errorf("sent %d hints, and the second is for %s", len(sent), sent[1].RunID)
		}
	})
}

type waker struct {
	journal.Store
	wake func(Hint)
}

func (w waker) Wake(hint Hint) { w.wake(hint) }

func TestHold_SendsTheLastHintOfEachRun(t *testing.T) {
	var got []Hint
	store := waker{wake: func(hint Hint) { got = append(got, hint) }}
	ctx := t.Context()
	outer, release := Hold(ctx, ExpectResume(ctx, store))
	inner, releaseInner := Hold(ctx, outer)
	Send(ctx, inner, Hint{RunID: "a", Tenant: "t", Kind: Claimable})
	Send(ctx, inner, Hint{RunID: "b", Tenant: "t", Kind: Owned})
	releaseInner()
	Send(ctx, outer, Hint{RunID: "a", Tenant: "t", Kind: Idle})
	if len(got) > 0 {
		t.Errorf("sent %v before the release", got)
	}
	release()
	if want := []Hint{{RunID: "b", Tenant: "t", Kind: Owned, MayResume: true}, {RunID: "a", Tenant: "t", Kind: Idle, MayResume: true}}; !slices.Equal(got, want) {
		t.Errorf("sent %v, want %v", got, want)
	}
}
