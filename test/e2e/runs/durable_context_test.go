package runs_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/spec"
)

// interruptedIn2000 returns the records and the last request of a steered Run whose process died during that request.
// The Run executes on the virtual clock, which starts on January 1, 2000.
func interruptedIn2000(t *testing.T, version spec.Version) (records []journal.Record, last []model.Message) {
	harness.Virtual(t, func(t testing.TB) {
		store, requests, proceed := harness.NewStore(t), make(chan model.Request, 2), make(chan struct{}, 2)
		defer close(proceed)
		runtime := harness.Start(t, psych.Options{Store: store, Model: psych.UseModel(scripted.Func(func(request model.Request, _ int) (scripted.Turn, error) {
			requests <- request
			<-proceed
			return scripted.Turn{Text: "Done."}, nil
		}))})
		run, err := runtime.Start(t.Context(), harness.Acme, version, "Hi", psych.TimeZone("Asia/Tokyo"), psych.Metadata(map[string]string{"plan": "pro"}))
		if err != nil {
			t.Fatal(err)
		}
		<-requests
		if _, err := runtime.Send(t.Context(), harness.Acme, run.ID(), version, "More", psych.Steer(), psych.TimeZone("America/Lima")); err != nil {
			t.Fatal(err)
		}
		proceed <- struct{}{}
		last = (<-requests).Messages
		records = recordsOf(t, store, run.ID())
	})
	return records, last
}

// The recovered Run repeats its request with the original times. Its follow-up gets the present time in the last zone.
func TestServe_RecoversRunWithItsContext(t *testing.T) {
	t.Parallel()
	version := harness.Agent(t, func(s *spec.Spec) { s.Context = []string{spec.ContextTime, spec.ContextUser, spec.ContextMetadata} })
	records, last := interruptedIn2000(t, version)
	want, _ := json.Marshal(last)
	for _, part := range []string{"2000-01-01", "Asia/Tokyo", "1999-12-31", "America/Lima", "plan"} {
		if !strings.Contains(string(want), part) {
			t.Fatalf("the request lacks %s: %s", part, want)
		}
	}
	id := records[0].RunID
	for i := range records {
		records[i].At = time.Now() // or the Run would exceed its time limit
	}
	durableOnEachStore(t, func(t *testing.T, open func() journal.Store) {
		if err := open().Append(t.Context(), id, 0, records); err != nil {
			t.Fatal(err)
		}
		player := harness.Play(harness.Say("Done."), harness.Say("Done."), harness.Say("Done."))
		runtime := newDurableRuntime(t, open(), psych.UseModel(player), func(o *psych.Options) { o.Lease = time.Minute })
		startServing(t, runtime)
		harness.Eventually(t, "the Run ends", func() bool { return statusOf(t, runtime, id).Ended() })
		if all := recordsOf(t, runtime.Runs().Store(), id); statusOf(t, runtime, id) != "completed" {
			t.Fatalf("the Run ended with %+v", all[len(all)-1].Entry)
		}
		next, err := runtime.Start(t.Context(), harness.Acme, version, "Again", psych.Following(id))
		if err != nil {
			t.Fatal(err)
		}
		if harness.Follow(t, next); len(player.Requests) != 2 {
			t.Fatalf("the model got %d requests", len(player.Requests))
		}
		if got, _ := json.Marshal((<-player.Requests).Messages); string(got) != string(want) {
			t.Errorf("the request was\n%s\nand is now\n%s", want, got)
		}
		messages := (<-player.Requests).Messages
		if text := messages[len(messages)-1].Text; !strings.Contains(text, "America/Lima") || strings.Contains(text, "1999") {
			t.Errorf("the follow-up is %s", text)
		}
	})
}
