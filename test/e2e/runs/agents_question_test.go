package runs_test

import (
	"errors"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

func askingFixture(t testing.TB, store journal.Store) (treeFixture, *harness.Model) {
	model := harness.Play(harness.Ask(
		harness.Call("a", "ask_user", `{"question":"Which colour?","options":["red","blue"]}`), harness.Call("b", "ask_user", `{"question":"Why?"}`),
	), harness.Say("done"))
	runtime := harness.Start(t, psych.Options{Store: store, Model: psych.UseModel(model)})
	return treeFixture{Runtime: runtime, t: t, version: harness.Agent(t, func(s *spec.Spec) { s.AskUser = true })}, model
}

func TestAskUser_SuspendsUntilEachQuestionIsAnswered(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		f, model := askingFixture(t, harness.NewStore(t))
		run := f.start("go")
		if waits := f.wait(run, psych.StateSuspended).Waits; len(waits) != 2 || !strings.Contains(string(waits[0].Input.Requests), "Which colour?") {
			t.Fatalf("the run waits for %+v", waits)
		}
		answer := func(text string) error {
			return f.Runs().Answer(t.Context(), run.ID(), "a", "ann", []byte(`{"question":{"action":"accept","content":{"answer":"`+text+`"}}}`))
		}
		err := answer("green") // not an option
		f.resume(run.ID(), psych.StateSuspended)
		if err := errors.Join(err, f.Runs().Decline(t.Context(), run.ID(), "b", "ann")); err != nil {
			t.Fatal(err)
		}
		f.resume(run.ID(), journal.StateCompleted)
		<-model.Requests
		if got := (<-model.Requests).Messages; got[2].Text != "green" || !strings.Contains(got[3].Text, "declined") {
			t.Errorf("the model read %+v", got[2:])
		}
	})
}

func TestAskUser_IsRefusedWithoutDurableStore(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		f, _ := askingFixture(t, nil)
		if got := harness.Follow(t, f.start("go")).Finished["a"]; got.Outcome != journal.OutcomeRefused || !strings.Contains(got.Result, "in-memory") {
			t.Errorf("the call ended with %+v", got)
		}
	})
}
