package tenants_test

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/storetest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// Release 0.4.0 recorded that a Run tries a draft, but not for which tenant.
func TestErasure_FindsTheDraftsOfRelease4(t *testing.T) {
	t.Parallel()
	n := newDraftPlatform(t, "sqlite:psych.db").start()
	definition := func(name, instructions string) string {
		return fmt.Sprintf(`{"name": %q, "model": "m", "ask_user": true, "instructions": %q}`, name, instructions)
	}
	n.want(201, "outsider", "PUT /v1/specs/orders", definition("orders", "Sell anvils."))
	n.want(201, "outsider", "PUT /v1/specs/retired", definition("retired", "Sell rockets."))
	n.want(200, "outsider", "DELETE /v1/specs/retired", "", anyETag...)
	n.want(201, "outsider", "PUT /v1/specs/desk", definition("desk", "Be brief.\nWork for Globex."))
	n.want(201, "admin", "PUT /v1/specs/desk", definition("desk", "Be brief.\nWork for Acme."))

	root := messages.Scope{Tenant: "ops", Principal: "root"}
	finished := []journal.Entry{journal.RunFinished{State: journal.StateAborted}}
	waiting := []journal.Entry{
		journal.TurnStarted{Turn: 1},
		journal.ModelCallFinished{Turn: 1, ToolCalls: []journal.RequestedCall{{CallID: "a", Name: "ask_user", Arguments: `{"question": "Which?"}`}}},
		journal.Suspended{Reason: journal.ReasonApproval, CallID: "a", ExpiresAt: time.Now().Add(time.Hour)},
	}
	runs := []struct {
		id         string
		author     messages.Scope
		definition string
		draft      bool
		guard      int
		entries    []journal.Entry
		erased     bool
	}{
		{"run_edited", root, definition("orders", "Sell anvils cheaply."), true, 1, finished, true},
		{"run_waiting", root, definition("orders", "Sell anvils."), true, 1, waiting, true},
		{"run_of_deleted_spec", root, definition("retired", "Sell rockets."), true, 1, finished, true},
		{"run_shared_name", root, definition("desk", "Be polite.\nWork for Globex."), true, 1, finished, true},
		{"run_for_other_tenant", root, definition("desk", "Be brief.\nWork for Acme, politely."), true, 1, finished, false},
		{"run_other_name", root, definition("notes", "Take notes."), true, 1, finished, false},
		{"run_no_draft", root, definition("orders", "From a file."), false, 1, finished, false},
		{"run_later_release", root, definition("orders", "Before I was an operator."), true, 2, finished, false},
		{"run_no_operator", messages.Scope{Tenant: "acme", Principal: "admin"}, definition("orders", "Sell anvils."), true, 1, finished, false},
	}
	for _, run := range runs {
		version, err := spec.Parse("draft", []byte(run.definition))
		check(t, err)
		started := journal.RunStarted{
			Spec:       version.Name(),
			Version:    version.Hash(),
			Definition: version.Canonical(),
			Scope:      run.author,
			Input:      "Hello",
			Draft:      run.draft,
			Guard:      run.guard,
		}
		records := storetest.Numbered(run.id, 0, append([]journal.Entry{started}, run.entries...)...)
		for i := range records {
			records[i].At = time.Now().UTC()
		}
		check(t, n.runtime.Runs().Store().Append(t.Context(), run.id, 0, records))
	}

	n.send("backend", "POST /v1/tenants/globex/erase", "{}")
	harness.Eventually(t, "the erasure finishes", func() bool { return n.want(200, "backend", "GET /v1/erasures", "").Get("erasures.#").Int() == 0 })
	for _, run := range runs {
		if erased := n.send("root", "GET /v1/runs/"+run.id, "").status == 404; erased != run.erased {
			t.Errorf("%s is erased: %t, want %t", run.id, erased, run.erased)
		}
	}
}

func TestErasure_RemovesTheSandboxCopiesOfACrashedProcess(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the sandbox requires Linux")
	}
	t.Parallel()
	s := newSite(t)
	temporary := t.TempDir()
	s.env = append(s.env, "TMPDIR="+temporary)
	s.configure("sqlite:psych.db", "sqlite:tokens.db", "")
	s.shell("runtime migrate --config runtime.yaml")
	abandoned := filepath.Join(temporary, "psych-copy-1")
	unrelated := filepath.Join(temporary, "other", "skills", "a")
	writeFile(t, filepath.Join(abandoned, "skills", "refunds", "SKILL.md"), "Steps")
	writeFile(t, unrelated, "Steps")

	s.shell("runtime admin erase acme --yes --config runtime.yaml")
	if _, err := os.Stat(abandoned); !os.IsNotExist(err) {
		t.Errorf("the copy remains: %v", err)
	}
	_, err := os.Stat(unrelated)
	check(t, err)
}
