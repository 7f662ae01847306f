package runstore_test

import (
	"errors"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/base/errcode"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/narrow"
)

// claimedCall returns a store in which run_1 waits for the call "c" of a client's tool. A process has claimed the call
// for a minute.
func claimedCall(t *testing.T, class narrow.Class) journal.Store {
	t.Helper()
	const name = journal.ClientToolPrefix + "pay"
	store := memory.New(0)
	records := runstore.Numbered("run_1", 0, time.Now(),
		journal.RunStarted{Input: "go", ClientTools: []journal.ClientTool{{Name: "pay", Claimable: true}}},
		journal.TurnStarted{Turn: 1},
		journal.ModelCallFinished{Turn: 1, ToolCalls: []journal.RequestedCall{{CallID: "c", Name: name}}},
		journal.ToolCallStarted{CallID: "c", Name: name},
		journal.Suspended{
			Reason:    journal.ReasonInput,
			CallID:    "c",
			Name:      name,
			Class:     string(class),
			Input:     &journal.Input{Requests: []byte(`{"result":{"method":"elicitation/create","params":{"message":"","requestedSchema":{"type":"object","properties":{"text":{"type":"string"}}}}}}`)},
			ExpiresAt: time.Now().Add(time.Hour),
		})
	if err := store.Append(t.Context(), "run_1", 0, records); err != nil {
		t.Fatal(err)
	}
	holdNothing, err := gate.Compile(approval.Rules{Selectors: []string{}})
	if err != nil {
		t.Fatal(err)
	}
	claimant := runstore.Claimant{CallID: "c", ID: "worker", By: "ann"}
	claimant.Checks.Gate = func(string) gate.Rules { return gate.Rules{Process: holdNothing} }
	if _, _, err := runstore.Claim(t.Context(), store, "run_1", claimant, time.Minute); err != nil {
		t.Fatal(err)
	}
	return store
}

// The claimant of a write may have executed it even if its claim has expired, so no other caller may supply the result.
func TestClaim_ExcludesOtherCallersAnswers(t *testing.T) {
	answers := map[string]func(*testing.T, journal.Store) error{
		"Decide": func(t *testing.T, store journal.Store) error {
			return runstore.Decide(t.Context(), store, "run_1", approval.Decision{
				Reason:   journal.ReasonInput,
				CallID:   "c",
				By:       "bob",
				Approved: true,
				Answer:   []byte(`{"result":{"action":"accept","content":{"text":"paid"}}}`),
			}, runstore.DecisionChecks{})
		},
		"ReturnUnknown": func(t *testing.T, store journal.Store) error {
			return runstore.ReturnUnknown(t.Context(), store, "run_1", "c", "bob", "timed out")
		},
	}
	for name, test := range map[string]struct {
		class narrow.Class
		after time.Duration
		want  error
	}{
		"claimed write": {narrow.Destructive, 0, errcode.NotClaimant},
		"expired write": {narrow.Destructive, 2 * time.Minute, errcode.NotClaimant},
		"claimed read":  {narrow.ReadOnly, 0, errcode.NotClaimant},
		"expired read":  {narrow.ReadOnly, 2 * time.Minute, nil},
	} {
		for how, answer := range answers {
			t.Run(name+"/"+how, func(t *testing.T) {
				testenv.Bubble(t, func(t *testing.T) {
					store := claimedCall(t, test.class)
					time.Sleep(test.after)
					if err := answer(t, store); !errors.Is(err, test.want) {
						t.Errorf("got %v, want %v", err, test.want)
					}
				})
			})
		}
	}
}
