package run

import (
	"testing"

	"github.com/psych-systems/psych-go/journal"
)

func TestLatestWait_HasTheProvidersReasonOnce(t *testing.T) {
	for name, test := range map[string]struct {
		recorded     journal.RetryScheduled
		reason, want string
	}{
		"no reason":            {journal.RetryScheduled{Attempt: 1, Because: "queued"}, "", "queued"},
		"no record":            {journal.RetryScheduled{}, "daily limit", "daily limit"},
		"a record with it":     {journal.RetryScheduled{Attempt: 1, Because: "queued; earlier, daily limit"}, "daily limit", "queued; earlier, daily limit"},
		"a record from before": {journal.RetryScheduled{Attempt: 1, Because: "queued"}, "daily limit", "queued; later, daily limit"},
	} {
		w := &waiter{lastRetry: test.recorded, queueReason: func() string { return test.reason }}
		if got := w.latestWait(); got.Because != test.want || got.Attempt != 1 {
			t.Errorf("%s: got %+v, want %q", name, got, test.want)
		}
	}
}
