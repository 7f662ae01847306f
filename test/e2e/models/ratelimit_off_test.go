package models_test

import (
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
)

// With the queue, most of this batch would be waiting there after two seconds.
func TestRateLimit_QueueCanBeTurnedOff(t *testing.T) {
	eachStore(t, func(t testing.TB, options psych.Options) {
		provider := perSecond(20)
		server := nettest.NewServer(t, provider)
		t.Cleanup(server.Close)
		options.Model = psych.Endpoint{BaseURL: server.URL, Queue: new(false)}.OpenAI()
		r := limitedRuntime{harness.Start(t, options), t}
		runs := r.batch(120, plain)
		for range 50 {
			if r.queued() > 0 {
				t.Fatalf("%d Runs are in a queue", r.queued())
			}
			time.Sleep(100 * time.Millisecond)
		}
		completeAll(t, runs)
		if _, rejected := provider.Counts(); rejected < 100 {
			t.Errorf("only %d requests were rejected", rejected)
		}
	})
}
