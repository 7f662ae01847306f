package compat_test

import (
	"fmt"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// The last release and this build must each read and decide the other's waits. Both keep running, because the last
// release does not poll for a Run that this build has executed.
func TestRollingUpgrade_ProcessesTakeTurnsDecidingWaits(t *testing.T) {
	t.Parallel()
	binaries := []string{testenv.RuntimeBinary(t), lastRelease.binary(t)}
	eachDatabase(t, func(t *testing.T, db *database) {
		const count = 4
		peers := startPeers(t, "127.0.0.1:0", "access-token")
		old := serve(t, binaries[1], db, peers)
		old.authorize()
		id := old.start("together refund, refund, refund, refund")
		old.await(id, "suspended")
		processes := []*process{serve(t, binaries[0], db, peers), old}
		current := old
		for decided := range count {
			harness.WaitUntil(t, fmt.Sprint(count-decided, " waits"), func() bool {
				run := current.get("runs/" + id)
				return run.Get("status").Str == "suspended" && int(run.Get("waits.#").Int()) == count-decided
			})
			current = processes[decided%2]

			run := current.get("runs/" + id)
			if waits, refunds := int(run.Get("waits.#").Int()), int(peers.refunds.Load()); waits != count-decided || refunds != decided {
				t.Fatalf("after %d approvals, there are %d waits and %d refunds", decided, waits, refunds)
			}
			current.post("runs/"+id+"/approve", fmt.Sprintf(`{"call_id": %q}`, run.Get("waits.0.call_id").Str))
		}
		current.await(id, "completed")
		if got := peers.refunds.Load(); got != count {
			t.Errorf("got %d refunds, want %d", got, count)
		}
	})
}
