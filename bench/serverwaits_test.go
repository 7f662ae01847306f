package bench_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/nettest"
)

// The round trip times to the database. The difference between a server's latencies at both gives its serial round trips.
const (
	nearDatabase = 5 * time.Millisecond
	farDatabase  = 45 * time.Millisecond
)

// chatPause precedes each message. It exceeds the second after which pgx pings an idle connection by default.
const chatPause = 1500 * time.Millisecond

// distantSide is a contestant whose database is behind a relay.
type distantSide struct {
	*jobSide
	relay *nettest.PostgresRelay
	// previous is the ID that the latest response returned.
	previous string
	// firstText holds the milliseconds until the first text, for first messages and for follow-ups.
	firstText [2][]float64
	// latest holds the latest of those intervals.
	latest [2]interval
}

func startDistantSide(t testing.TB, database *databaseServer, c contestant, roundTrip time.Duration) *distantSide {
	relay := nettest.NewPostgresRelay(t, database.Database())
	s := &distantSide{jobSide: c.on(t, relay.URL, newJobPeers(t)), relay: relay}
	s.load(sized(1, 10), 2, 0) // opens connections and prepares statements
	relay.SetRoundTrip(roundTrip)
	s.peers.pace(func(step jobStep, delta int) {
		if step.turn == 0 && delta == 1 { // later deltas do not compete with the first
			time.Sleep(sized(0, deltaInterval))
		}
	})
	return s
}

// send sends message 0, which starts a chat, or message 1, which finishes it.
func (s *distantSide) send(message int) {
	if message == 0 {
		s.chats.Add(1)
		s.previous = ""
	}
	from := time.Now()
	reply, err := sendJobMessage(s.t.Context(), s.server.Load(), jobStep{chat: int(s.chats.Load()), message: message}, s.previous, false)
	must(s.t, err)
	s.previous = reply.run
	s.latest[message] = interval{from, from.Add(reply.firstText)}
	s.firstText[message] = append(s.firstText[message], s.latest[message].ms())
	if message == 1 {
		s.peers.expectWork(1)
	}
}

// measureDatabaseTraffic counts the round trips before a message's first text, and those of an idle server.
func measureDatabaseTraffic(t testing.TB, database *databaseServer, all []contestant) []row {
	var near, far []*distantSide
	for i, c := range all {
		near = append(near, startDistantSide(t, database, c, nearDatabase))
		if i <= floorSide { // the other servers' polls and CPU time would hide their round trips
			far = append(far, startDistantSide(t, database, c, sized(nearDatabase, farDatabase)))
		}
	}
	for range sized(1, 7) {
		for message := range 2 {
			time.Sleep(sized(0, chatPause))
			for _, s := range slices.Concat(near, far) {
				s.send(message)
			}
		}
	}
	for message, during := range far[psychSide].latest {
		t.Logf("the statements before the text of message %d:\n%s", message, describeTrips(far[psychSide].relay.Trips(during.from, during.to), during))
	}
	return []row{
		tripsBeforeText("Round trips before the first text of a first message, after a pause", 2, 0, near, far),
		tripsBeforeText("The same for a follow-up", 4, 1, near, far),
		measureIdleTransactions(near),
	}
}

func tripsBeforeText(measure string, target float64, message int, near, far []*distantSide) row {
	trips := func(side int) float64 {
		added := median(far[side].firstText[message]) - median(near[side].firstText[message])
		return added / float64((farDatabase - nearDatabase).Milliseconds())
	}
	var details []string
	for i, s := range near {
		detail := fmt.Sprintf("%s: %.1f ms with the database 5 ms away", s.name, median(s.firstText[message]))
		if i < len(far) {
			detail += fmt.Sprintf("; %.1f round trips", trips(i))
		}
		details = append(details, detail)
	}
	return atMost(measure, math.Round(trips(psychSide)), target, "round trips").with("%s", strings.Join(details, "<br>"))
}

// measureIdleTransactions counts each request to the database as a transaction. PostgreSQL's own statistics are published
// with a delay of up to ten seconds.
func measureIdleTransactions(sides []*distantSide) row {
	window := sized(10*time.Millisecond, 10*time.Second)
	from := time.Now().Add(sized(0, 2*time.Second)) // the work that follows the last chat has finished
	to := from.Add(window)
	time.Sleep(time.Until(to))
	var rates []float64
	var details []string
	for _, s := range sides {
		rate := float64(len(s.relay.Trips(from, to))) / window.Seconds()
		rates = append(rates, rate)
		details = append(details, fmt.Sprintf("%s: %.1f", s.name, rate))
	}
	return atMost("Database transactions of an idle node", rates[psychSide], 8, "per second").with("%s", strings.Join(details, "<br>"))
}
