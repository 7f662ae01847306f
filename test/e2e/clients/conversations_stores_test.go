package clients_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
)

// withoutNotes is a custom store whose only optional interface is search.
type withoutNotes struct {
	journal.Store
	journal.Searcher
}

func TestSend_RecognizesKeysWithoutNoteStore(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		store := harness.NewStore(t)
		f := newConversationFixture(t, withoutNotes{store, store.(journal.Searcher)}, nil)
		first := f.send("", "slow")
		f.send(first, "also", psych.Steer(), psych.Key("steered"))
		second := f.send(first, "b", psych.Key("queued"))
		close(f.model.release)
		f.expect(f.send(first, "c"), journal.StateCompleted, "slow,also,b,c")
		branch, err := f.Start(t.Context(), harness.Acme, f.version, "B", psych.Following(first))
		f.check(err)
		steered := f.send(first, "also", psych.Steer(), psych.Key("steered"))
		queued := f.send(first, "b", psych.Key("queued"))
		if steered != first || queued != second {
			t.Errorf("the repeated messages went to %s and %s", steered, queued)
		}
		if _, err := f.Send(t.Context(), harness.Acme, first, f.version, "also", psych.Key("steered")); failure.KindOf(err) != failure.KindInvalidArguments {
			t.Errorf("another mode: %v", err)
		}
		if _, err := f.Send(t.Context(), harness.Acme, first, f.version, "other", psych.Key("queued")); failure.KindOf(err) != failure.KindInvalidArguments {
			t.Errorf("reused key: %v", err)
		}
		f.expect(branch.ID(), journal.StateCompleted, "slow,also,B")
		f.expectDeliveredOnce(harness.Start(t, f.options))
	})
}

func TestPostgres_DeliversMessagesAcrossNodes(t *testing.T) {
	address := postgrestest.Start(t).Database()
	node := func() *conversationFixture {
		store, err := postgres.Open(t.Context(), address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = store.Close() })
		return newConversationFixture(t, store, nil)
	}
	a, b := node(), node()
	node().expectFewRoundTrips(address)
	newWriteFixture(t, a.options.Store).expectBranchesListWrites()
	first := a.admit("", "slow")
	harness.WaitFor(t, func() bool { return len(a.model.request().Messages) > 0 })
	for range 2 {
		if id := b.admit(first, "also", psych.Steer(), psych.Key("k")); id != first {
			t.Fatalf("the steering message went to %s", id)
		}
	}
	withdrawn, queued := b.admit(first, "b"), a.admit(first, "call pay")
	a.cancel(withdrawn)
	close(a.model.release)
	a.expect(first, journal.StateCompleted, "slow,also")
	b.expect(queued, psych.StateSuspended, "")
	overtaken := a.admit(first, "d")
	last := b.admit(first, "stop", psych.Interrupt())
	a.expect(last, journal.StateCompleted, "slow,also,call pay,The call was not made.,d,stop")
	b.expectNoTurn(overtaken)
	b.expectLine(first, first, queued, overtaken, last)
	a.check(a.Runs().Delete(t.Context(), last, "ann"))
	if again := b.admit(first, "stop"); again == last {
		t.Errorf("the ID %s was used again", last)
	}

	for _, f := range []*conversationFixture{a, b} { // a serving process executes a Run as it admits it
		go func() { _ = f.Serve(t.Context()) }()
		harness.WaitFor(t, bridge.Engine(f.Runtime).Serving)
	}
	a.expectDeliveredOnce(b.Runtime)

	first = a.admit("", "call pay")
	b.expect(first, psych.StateSuspended, "")
	queued = b.admit(first, "b")
	a.finishSilently(first)
	a.expect(queued, journal.StateCompleted, "call pay,The call was not made.,b")
}

// expectDeliveredOnce sends each of several keyed messages through f and another node concurrently, and checks that the
// model sees each once.
func (f *conversationFixture) expectDeliveredOnce(other *psych.Runtime) {
	first := f.admit("", "start")
	var want []string
	var senders sync.WaitGroup
	for i := range 12 {
		text := fmt.Sprintf("m%02d", i)
		want = append(want, text)
		for _, node := range []*psych.Runtime{f.Runtime, other} {
			senders.Go(func() {
				options := []psych.StartOption{psych.Key(text)}
				if i%2 == 0 {
					options = append(options, psych.Steer())
				}
				if _, err := node.Send(f.t.Context(), harness.Acme, first, f.version, text, options...); err != nil {
					f.t.Error(err)
				}
			})
		}
	}
	senders.Wait()
	result, err := f.Wait(f.t.Context(), f.admit(first, "z"))
	orderNote := regexp.MustCompile(`(?s)\n\n<order.*?</order>`) // it quotes the messages that overtook a queued one
	seen := strings.Split(orderNote.ReplaceAllString(result.Text, ""), ",")
	if slices.Sort(seen); !slices.Equal(seen, append(want, "start", "z")) {
		f.t.Errorf("the model saw %q, %v", result.Text, err)
	}
}
