package policy_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

func TestApprove_ShowsTheModelALateEditOfLongArguments(t *testing.T) {
	s := newShop(t)
	letter := strings.Repeat("Some words. ", 1000)
	for _, entry := range s.entries {
		if entry == "host" || entry == "gateway" { // the one takes only numbers, and the other has no model
			continue
		}
		id := s.pay(entry, fmt.Sprintf(`{"note":"%sDue on Monday.","amount":40}`, letter), false)
		edit := fmt.Sprintf(`{"arguments": {"note":"%sDue on Friday.","amount":7}}`, letter)
		if got := s.post("approver", "/v1/runs/"+id+"/approve", edit); got.status != http.StatusOK {
			t.Fatalf("%s: got %d %s", entry, got.status, got.body)
		}
		s.wait(s.runtime.Resume(t.Context(), id))
		text := only[journal.RunFinished](s.node, id).Text
		if !strings.Contains(text, "amount: 40 became 7") || !strings.Contains(text, "Due on Friday.") || len(text) > 1000 {
			t.Errorf("%s: the model read %s", entry, text)
		}
	}
}

// The virtual clock starts at midnight UTC on January 1, 2000, which is 19:00 on the day before in Lima.
func TestContext_GivesTheNewTimeAfterALongWait(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		context string
		waits   [2]time.Duration
		// want holds the time that follows each result, if any.
		want [2]string
	}{
		"overnight":          {spec.ContextTime, [2]time.Duration{14 * time.Hour, time.Minute}, [2]string{`"date":"2000-01-01","weekday":"Saturday","time":"09:00"`, ""}},
		"short waits add up": {spec.ContextTime, [2]time.Duration{59 * time.Minute, 2 * time.Minute}, [2]string{"", `"time":"20:01"`}},
		"without the time":   {spec.ContextUser, [2]time.Duration{14 * time.Hour, time.Minute}, [2]string{}},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				for i, got := range resultsAfterWaits(t, test.context, test.waits) {
					if strings.Contains(got, "<context") != (test.want[i] != "") || !strings.Contains(got, test.want[i]) {
						t.Errorf("result %d is %s, want the time %q", i, got, test.want[i])
					}
				}
			})
		})
	}
}

// resultsAfterWaits denies two successive calls, each after a wait and a restart, and returns what the model reads of them.
func resultsAfterWaits(t testing.TB, context string, waits [2]time.Duration) [2]string {
	version := harness.Agent(t, func(s *spec.Spec) { s.Context = []string{context} }, harness.ServerSpec(harness.NewLedger(t).Server))
	player := harness.Play(harness.Ask(harness.Call("c0", "crm__drop", `{}`)), harness.Ask(harness.Call("c1", "crm__write", `{}`)), harness.Say("Done."))
	options := psych.Options{Store: harness.NewStore(t), Model: psych.UseModel(player), MCP: &psych.MCP{}}
	runtime := harness.Start(t, options)
	run, err := runtime.Start(t.Context(), harness.Acme, version, "Book it.", psych.TimeZone("America/Lima"))
	testfail.On(t, err)
	for i, wait := range waits {
		_, _ = run.Wait(t.Context()) // Deny fails unless the Run is suspended
		testfail.On(t, runtime.Close(t.Context()))
		time.Sleep(wait)
		runtime = harness.Start(t, options)
		testfail.On(t, runtime.Runs().Deny(t.Context(), run.ID(), fmt.Sprint("c", i), "ann", "Make it tomorrow."))
		run, err = runtime.Resume(t.Context(), run.ID())
		testfail.On(t, err)
	}
	_, err = run.Wait(t.Context())
	testfail.On(t, err)
	var messages []model.Message
	for range 3 {
		messages = (<-player.Requests).Messages
	}
	return [2]string{messages[len(messages)-3].Text, messages[len(messages)-1].Text}
}
