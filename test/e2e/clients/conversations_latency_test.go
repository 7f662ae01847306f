package clients_test

import (
	"context"
	"crypto/rand"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// maxSamples limits how often a count is repeated. A first use of a connection or an overloaded machine adds round trips
// to some samples.
const maxSamples = 20

// timedModel reports when it receives each request.
type timedModel chan time.Time

func (m timedModel) Generate(context.Context, model.Request, func(string)) (model.Response, error) {
	m <- time.Now()
	return harness.Say("ok"), nil
}

// relayedNode is a serving runtime that reaches PostgreSQL through a relay.
type relayedNode struct {
	*conversationFixture
	relay    *nettest.PostgresRelay
	requests timedModel
}

func newRelayedNode(t *testing.T, url string) relayedNode {
	n := relayedNode{relay: nettest.NewPostgresRelay(t, url), requests: make(timedModel, 1)}
	store, err := postgres.Open(t.Context(), n.relay.URL)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	n.conversationFixture = newConversationFixture(t, store, func(options *psych.Options, _ *spec.Spec) {
		options.Model = psych.UseModel(n.requests)
	})
	var serving sync.WaitGroup
	serving.Go(func() { _ = n.Serve(t.Context()) })
	t.Cleanup(serving.Wait)
	return n
}

// message sends a message with a new key and waits for its Run. It returns the Run's ID, and the longest chain of round
// trips before the model request in which each starts after the response to the previous one.
func (n relayedNode) message(conversation string) (id string, serial []string) {
	n.relay.SetRoundTrip(20 * time.Millisecond) // so that concurrent requests overlap
	from := time.Now()
	if conversation == "" {
		var err error
		id, err = n.Admit(n.t.Context(), harness.Acme, n.version, "a", psych.Key(rand.Text()))
		n.check(err)
	} else {
		id = n.admit(conversation, "b", psych.Key(rand.Text()))
	}
	before := <-n.requests
	n.relay.SetRoundTrip(0)
	for _, trip := range slices.Backward(n.relay.Trips(from, before)) {
		text := strings.Join(trip.Statements, "; ")
		isOwn := ofMessage.MatchString(text) || text == "-- ping"
		if isOwn && !trip.Received.IsZero() && trip.Received.Before(before) {
			serial = slices.Insert(serial, 0, text)
			before = trip.Sent
		}
	}
	n.expect(id, journal.StateCompleted, "ok")
	return id, serial
}

// expectSerialTrips counts the round trips of a message after a pause, in which the pooled connections become idle.
func (n relayedNode) expectSerialTrips(conversation string, want int) {
	var serial []string
	for range maxSamples {
		time.Sleep(1100 * time.Millisecond)
		_, serial = n.message(conversation)
		if len(serial) == want {
			return
		}
	}
	n.t.Errorf("a message waited for %d round trips, want %d:\n%s", len(serial), want, strings.Join(serial, "\n"))
}

// expectFewPolls counts the requests of an idle node, each of which is at most one transaction. In two seconds, it sends
// eight rounds of merged polls, up to four queries for unowned Runs, one for its own, and two renewals of its lease.
//
// On an overloaded machine, a poll can miss its round. So only one round must be complete, and the parts of a split
// round are not counted.
func (n relayedNode) expectFewPolls() {
	const maxRounds, maxOthers = 8, 7
	merged := []string{"admin_head", "webhook_outbox", "schedules", "pg_is_in_recovery"}
	var trips []nettest.Trip
	for range 3 * maxSamples {
		time.Sleep(time.Second)
		now := time.Now()
		trips = n.relay.Trips(now.Add(-2*time.Second), now)
		var rounds, complete, others int
		for _, trip := range trips {
			text := strings.Join(trip.Statements, "; ")
			polls := slices.DeleteFunc(slices.Clone(merged), func(name string) bool { return !strings.Contains(text, name) })
			if len(polls) == 0 {
				others++
			}
			if slices.Contains(polls, "admin_head") {
				rounds++
			}
			if len(polls) == len(merged) {
				complete++
			}
		}
		if complete > 0 && rounds <= maxRounds && others <= maxOthers {
			return
		}
	}
	n.t.Errorf("want at most %d rounds of merged polls and %d other requests in two seconds, got %v", maxRounds, maxOthers, trips)
}

func TestPostgres_NeedsFewRoundTripsAfterAPause(t *testing.T) {
	testenv.Heavy(t, "counts round trips on the real clock")
	t.Parallel()
	server := postgrestest.Start(t)
	for name, url := range map[string]string{"direct": server.Database(), "pooled": server.PgBouncer()(server.Database())} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newRelayedNode(t, url)
			conversation, _ := n.message("")
			for range 4 { // each connection prepares its statements
				n.message(conversation)
			}
			n.expectSerialTrips("", 2)
			n.expectSerialTrips(conversation, 4)
			n.expectFewPolls()
		})
	}
}
