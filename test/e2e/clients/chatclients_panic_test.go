package clients_test

import (
	"bufio"
	"context"
	"fmt"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
)

// pollPanicStore panics on the first poll of a sub-agent's progress.
type pollPanicStore struct {
	*sqlite.Store
	hasPanicked atomic.Bool
}

func (s *pollPanicStore) Read(ctx context.Context, id string, after int64) ([]journal.Record, error) {
	if strings.Contains(string(debug.Stack()), "startPolling") && !s.hasPanicked.Swap(true) {
		panic("planted")
	}
	return s.Store.Read(ctx, id, after)
}

func TestSubAgentProgress_ContinuesAfterAPanicOfTheStore(t *testing.T) {
	store := &pollPanicStore{Store: harness.NewStore(t).(*sqlite.Store)}
	newStore = func(testing.TB) journal.Store { return store }
	defer func() { newStore = harness.NewStore }()
	f := newChatFixture(t)
	const route = "POST /v1/specs/support/ai-sdk"
	response := f.open("ann", route, fmt.Sprintf(chatProtocols[route], "delegate steps shop__slow", "", ""))
	defer response.Body.Close()
	var states []string
	for lines := bufio.NewScanner(response.Body); lines.Scan(); {
		found := progressIn(lines.Text())
		if len(found) > 0 && len(states) == 0 {
			f.release <- struct{}{}
		}
		states = append(states, found...)
	}
	equal(t, "progress", strings.Join(states, ", "), "shop__slow:, shop__slow:ok")
	if !store.hasPanicked.Load() {
		t.Error("the store did not panic")
	}
}
