package compat_test

import (
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// Release 0.4.0 is the last one that cannot read compressed records.
func TestRollingUpgrade_CompressesOnlyAfterItIsFinished(t *testing.T) {
	t.Parallel()
	released, binary := fourthRelease.binary(t), testenv.RuntimeBinary(t)
	eachDatabase(t, func(t *testing.T, db *database) {
		peers := startPeers(t, "127.0.0.1:0", "access-token")
		old := serve(t, released, db, peers)
		old.authorize()
		note := strings.Repeat("a long argument ", 100)
		// complete executes a Run on a new process, and returns how the release reads its long call.
		complete := func() (string, error) {
			current := serve(t, binary, db, peers)
			defer current.kill()
			id := current.start(`shop__lookup {"note": "` + note + `"}`)
			current.await(id, "completed")
			const argument = `records.#(type=="tool_call_started").arguments.note`
			if got := current.get("runs/" + id + "/records").Get(argument).Str; got != note {
				t.Errorf("this build read the argument %q", got)
			}
			records, err := old.request("GET", "runs/"+id+"/records", "")
			return records.Get(argument).Str, err
		}
		execute(t, old.directory, binary, "migrate")
		if got, err := complete(); got != note || err != nil {
			t.Errorf("during the upgrade, the release read %q: %v", got, err)
		}
		execute(t, old.directory, binary, "migrate", "--finish", "--force")
		switch got, err := complete(); {
		case db.server != nil && !fourthRelease.rejected(err):
			t.Errorf("the release did not reject a compressed Run: %v", err)
		case db.server == nil && got != note:
			t.Errorf("SQLite does not compress, but the release read %q: %v", got, err)
		}
	})
}

// Release 0.5.0 compresses records, but cannot read compressed histories.
func TestRollingUpgrade_CompressesHistoriesOnlyAfterItIsFinished(t *testing.T) {
	t.Parallel()
	released, binary := fifthRelease.binary(t), testenv.RuntimeBinary(t)
	eachDatabase(t, func(t *testing.T, db *database) {
		if db.server == nil {
			t.Skip("SQLite does not compress")
		}
		peers := startPeers(t, "127.0.0.1:0", "access-token")
		old := serve(t, released, db, peers)
		old.authorize()
		// converse sends a long message and a follow-up to a new process, and returns the release's error for the follow-up.
		converse := func(word string) error {
			current := serve(t, binary, db, peers)
			defer current.kill()
			note := strings.Repeat(word, 200)
			first := current.start(`shop__lookup {"note": "` + note + `"}`)
			current.await(first, "completed")
			id := current.post("conversations/"+first+"/messages", `{"input": "shop__lookup"}`).Get("run_id").Str
			current.await(id, "completed")
			if got := execute(t, current.directory, binary, "runs", "request", id); !strings.Contains(got, note) {
				t.Errorf("this build read the history as %s", got)
			}
			_, err := old.request("GET", "runs/"+id+"/records", "")
			return err
		}
		if err := converse("before "); err != nil {
			t.Errorf("during the upgrade, the release failed: %v", err)
		}
		execute(t, old.directory, binary, "migrate", "--finish", "--force")
		if err := converse("after "); !fifthRelease.rejected(err) {
			t.Errorf("the release did not reject a compressed history: %v", err)
		}
	})
}
