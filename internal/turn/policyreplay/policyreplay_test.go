package policyreplay

import (
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/approval"
	_ "github.com/psych-systems/psych-go/approval/cel"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/messages"
)

// The records have no verdicts, classes or labels, like those of an older release.
func TestRun_RecomputesLabelsFromBeforeThePeriod(t *testing.T) {
	store, err := sqlite.Open(t.Context(), filepath.Join(t.TempDir(), "runs.db"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = store.Close() }()
	now := time.Now().UTC()
	record := func(id string, age time.Duration, started journal.RunStarted, server string) {
		name := server + "__use"
		started.Spec, started.Scope, started.Input = "support", messages.Scope{Tenant: "acme"}, name
		started.Definition = []byte(`{"name":"support"}`)
		started.Version = fmt.Sprintf("%x", sha256.Sum256(started.Definition))
		var records []journal.Record
		for i, entry := range []journal.Entry{
			started, journal.TurnStarted{Turn: 1},
			journal.ModelCallFinished{Turn: 1, ToolCalls: []journal.RequestedCall{{CallID: "c", Name: name, Arguments: "{}"}}},
			journal.ToolCallStarted{CallID: "c", Name: name, Server: server, Tool: "use", Arguments: []byte("{}")},
			journal.ToolCallFinished{CallID: "c", Name: name, Outcome: journal.OutcomeOK},
			journal.RunFinished{State: journal.StateCompleted},
		} {
			records = append(records, journal.Record{RunID: id, Seq: int64(i + 1), At: now.Add(-age), Entry: entry})
		}
		if err := store.Append(t.Context(), id, 0, records); err != nil {
			t.Fatal(err)
		}
		if _, err := store.Read(t.Context(), id, 0); err != nil {
			t.Fatal(err)
		}
	}
	const day = 24 * time.Hour
	record("first", 20*day, journal.RunStarted{}, "web")
	record("retry", 15*day, journal.RunStarted{Retries: "first"}, "crm")
	record("follow-up", 3*day, journal.RunStarted{Follows: "retry"}, "mail")
	record("fetch", 10*day, journal.RunStarted{Client: "ide", ClientSession: "a"}, "web")
	record("same-session", 2*day, journal.RunStarted{Client: "ide", ClientSession: "a"}, "mail")
	const others = pageSize + 5 // they start at the same time, and fill more than a page
	for i := range others {
		record(fmt.Sprint("other-", i), day, journal.RunStarted{Client: "ide", ClientSession: "b"}, "mail")
	}
	settings, err := gate.Compile(approval.Rules{
		Selectors: []string{}, Labels: map[string][]string{"untrusted": {"web__*"}},
		Custom: []approval.Rule{{Name: "no-leaks", Tools: []string{"mail__*"}, When: "'untrusted' in labels", Then: journal.VerdictAsk}},
	})
	if err != nil {
		t.Fatal(err)
	}
	report, err := Run(t.Context(), Options{
		Store: store, Since: now.Add(-7 * day), Examples: 5, Gate: func(string) gate.Rules { return gate.Rules{Process: settings} },
	})
	if err != nil || report.Checked != others+2 || len(report.Groups) != 1 {
		t.Fatalf("got %+v, %v", report, err)
	}
	var ids []string
	for _, example := range report.Groups[0].Examples {
		ids = append(ids, example.RunID)
	}
	if !slices.Equal(ids, []string{"same-session", "follow-up"}) {
		t.Errorf("changed calls: %q", ids)
	}
}
