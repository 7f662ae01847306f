package catalog

import (
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/messages"
)

func TestMachine_BacksOffWhileNotificationsChangeNothing(t *testing.T) {
	m, now := newMachine(time.Hour, &versionCounter{}), time.Now()
	m.onSessionOpened(1, now)
	listAndNotify := func(etag string) time.Duration {
		m.onFetched(m.fetches, &messages.Snapshot{Etag: etag}, nil, nil, now)
		return m.onChanged(now)[0].(fetchAfter).wait
	}
	for i := range 12 {
		wait := listAndNotify("same")
		if want := min(time.Second<<i, maxFetchInterval); wait != want {
			t.Fatalf("delay %d = %v, want %v", i, wait, want)
		}
		now = now.Add(wait)
		m.onDue(now)
	}
	listAndNotify("same")
	if m.onRequest(supervise.Asked{}, false, now); m.state != stateFetching {
		t.Fatal("a caller had to wait for the backoff")
	}
	if wait := listAndNotify("changed"); wait != minFetchInterval {
		t.Errorf("delay after a real change = %v", wait)
	}
}
