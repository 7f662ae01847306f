package fair

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"
	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestEnter_ReturnsImmediatelyWithFreeSlot(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		l, began := NewLimiter(2, 1), time.Now()
		for _, server := range []string{"a", "b", "a"} {
			leave, err := l.Enter(t.Context(), "acme", server)
			if err != nil {
				t.Fatal(err)
			}
			if server == "b" {
				continue // keep the slot
			}
			leave()
			leave()
		}
		if waited := time.Since(began); waited != 0 {
			t.Errorf("waited %s", waited)
		}
		time.Sleep(LimiterPatience) // until it expires
	})
}

// One tenant queues 100 requests before two others queue one each, at the same server and at another.
func TestEnter_ServesTenantsRoundRobin(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		l, done := NewLimiter(2, 1), make(chan string, 102)
		want := func(tenant, server string) {
			go func() {
				leave, err := l.Enter(t.Context(), tenant, server)
				if err != nil {
					t.Error(err)
					return
				}
				time.Sleep(time.Second)
				done <- tenant + " " + server
				leave()
			}()
			synctest.Wait()
		}
		for range 100 {
			want("many", "a")
		}
		want("one", "a")
		want("other", "b")
		first := []string{<-done, <-done, <-done, <-done}
		if slices.Sort(first); !slices.Equal(first, []string{"many a", "many a", "one a", "other b"}) {
			t.Errorf("first were %q", first)
		}
		for range 98 {
			<-done
		}
		synctest.Wait()
		if len(l.servers) != 0 {
			t.Errorf("%d servers are remembered", len(l.servers))
		}
	})
}

func TestEnter_ReclaimsSlotHeldTooLong(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		l := NewLimiter(1, 1)
		late, err := l.Enter(t.Context(), "acme", "silent")
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		leave, err := l.Enter(t.Context(), "other", "silent")
		if err != nil || time.Since(began) != LimiterPatience {
			t.Fatalf("admitted after %s: %v", time.Since(began), err)
		}
		late() // its slot has already expired
		brief, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := l.Enter(brief, "third", "other"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("while the only slot is held: %v", err)
		}
		leave()
	})
}

// In any order of arrivals and releases, the limits hold and no work waits while a slot is free.
func TestLimiter_InvariantsInRandomOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		atOnce, perServer := rapid.IntRange(1, 5).Draw(t, "at once"), rapid.IntRange(1, 3).Draw(t, "per server")
		l := NewLimiter(atOnce, perServer)
		var there []*ticket
		for range rapid.IntRange(1, 80).Draw(t, "steps") {
			if len(there) == 0 || rapid.IntRange(0, 2).Draw(t, "step") > 0 {
				v := &ticket{
					tenant: fmt.Sprint(rapid.IntRange(1, 3).Draw(t, "tenant")), server: fmt.Sprint(rapid.IntRange(1, 3).Draw(t, "server")),
					admitted: make(chan struct{}),
				}
				there = append(there, v)
				l.enqueue(v)
			} else {
				at := rapid.IntRange(0, len(there)-1).Draw(t, "who")
				l.release(there[at])
				l.release(there[at])
				there = slices.Delete(there, at, at+1)
			}
			inside, at := 0, map[string]int{}
			for _, v := range there {
				if v.stage == admitted {
					inside++
				}
				if v.stage != waitingForServer {
					at[v.server]++
				}
			}
			for _, v := range there {
				if at[v.server] > perServer || v.stage == waitingForServer && at[v.server] < perServer {
					t.Fatalf("%d are at the server %s, and one is %d", at[v.server], v.server, v.stage)
				}
				if inside > atOnce || v.stage == waitingForProcess && inside < atOnce {
					t.Fatalf("%d are admitted, and one is %d", inside, v.stage)
				}
			}
		}
		for _, v := range there {
			l.release(v)
		}
		if l.process.free != atOnce || l.process.waiting.NumKeys()+len(l.servers) != 0 {
			t.Fatalf("state after releasing everything: %+v", l)
		}
	})
}
