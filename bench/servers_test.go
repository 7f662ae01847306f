package bench_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

var _ = registerGroup("servers", measureServers)

// deltaInterval is the time between two deltas of a model that streams at a realistic rate.
const deltaInterval = 25 * time.Millisecond

// measureServers compares runtime serve with a minimal Go server and with other frameworks on one job, a durable, streamed chat.
func measureServers(tb testing.TB, _ effort) []row {
	t := tb.(*testing.T)
	all, variants := contestants(t)
	database := startDatabase(t)
	var loaded, cpu, protocols, memory, traffic, stored, crashes []row
	t.Run("loaded", func(t *testing.T) { loaded = measureLoadedCPU(t, all) })
	t.Run("cpu", func(t *testing.T) { cpu = measureJobCPU(t, all) })
	t.Run("protocols", func(t *testing.T) { protocols = measureProtocolCPU(t, all[psychSide]) })
	t.Run("memory", func(t *testing.T) { memory = measureJobMemory(t, database, all) })
	t.Run("traffic", func(t *testing.T) { traffic = measureDatabaseTraffic(t, database, all) })
	var untimed sync.WaitGroup
	untimed.Go(func() {
		t.Run("stored", func(t *testing.T) { stored = measureJobStorage(t, database, slices.Concat(all, variants)) })
	})
	if *measuring || *withFrameworks { // CI does not wait for leases to expire
		resuming := slices.Delete(slices.Clone(all), einoSide, einoSide+1) // eino does not continue an interrupted chat
		untimed.Go(func() { t.Run("crashes", func(t *testing.T) { crashes = measureCrashes(t, database, resuming) }) })
	}
	untimed.Wait()
	return slices.Concat(loaded, cpu, protocols, memory, traffic, stored, crashes)
}

// againstFloor returns the row of the runtime's value against the floor's. The details have every contestant's.
func againstFloor(measure string, target float64, all []contestant, figures func(side int) (value float64, detail string)) []row {
	floor, _ := figures(floorSide)
	ratios := make([]float64, len(all))
	details := make([]string, len(all))
	for i, c := range all {
		value, detail := figures(i)
		ratios[i] = value / floor
		details[i] = fmt.Sprintf("%s: %s (%s)", c.name, number(ratios[i]), detail)
	}
	return []row{atMost(measure, ratios[psychSide], target, times).with("%s", strings.Join(details, "<br>"))}
}

// eachContestant measures all contestants concurrently.
func eachContestant(t *testing.T, all []contestant, measure func(t *testing.T, side int)) {
	var running sync.WaitGroup
	for i, c := range all {
		running.Go(func() { t.Run(c.name, func(t *testing.T) { measure(t, i) }) })
	}
	running.Wait()
}

func measureJobMemory(t *testing.T, database *databaseServer, all []contestant) []row {
	chats := sized(3, 200)
	idle := make([]resident, len(all))
	busy := make([]resident, len(all))
	for i, c := range all {
		t.Run(c.name, func(t *testing.T) { // one at a time, so that they share no pages
			s := c.on(t, database.Database(), newJobPeers(t))
			s.load(1, 2, 0)
			var err error
			idle[i], err = s.memory()
			must(t, err)
			busy[i] = memoryWhileWaiting(t, s, chats, 0)
		})
	}
	rows := againstFloor("Memory at 200 concurrent chats, against a minimal server", 2.9, all, func(side int) (float64, string) {
		return busy[side].total, fmt.Sprintf("%.0f MB, and %.0f MB after one chat", busy[side].total, idle[side].total)
	})
	if len(all) <= einoSide {
		return rows
	}
	var details []string
	for side, c := range all {
		details = append(details, fmt.Sprintf("%s: %.0f MB, and %.0f MB of clean pages", c.name, busy[side].anonymous, busy[side].files))
	}
	anonymous := atMost("Anonymous memory at 200 concurrent chats, against eino", busy[psychSide].anonymous/busy[einoSide].anonymous, 1.3, times)
	return append(rows, anonymous.aimingAt(1).with("%s", strings.Join(details, "<br>")))
}

// memoryWhileWaiting runs chats concurrently, and holds each in the middle of its first answer until all have reached that point.
// It returns the server's memory then. The chats start at random within the period, and continue at random within another.
func memoryWhileWaiting(t *testing.T, s *jobSide, chats int, period time.Duration) resident {
	var used resident
	var err error
	var waiting atomic.Int64
	measured := make(chan struct{})
	s.peers.pace(func(step jobStep, delta int) {
		if step.turn != jobTurns || delta != 50 {
			return
		}
		if waiting.Add(1) == int64(chats) {
			time.Sleep(sized(0, time.Second)) // the server reads the deltas that were sent
			used, err = s.memory()
			close(measured)
		}
		select {
		case <-measured:
			time.Sleep(rand.N(period + 1))
		case <-t.Context().Done():
		}
	})
	s.load(chats, 2, period)
	<-measured
	must(t, err)
	return used
}

func measureJobStorage(t *testing.T, database *databaseServer, all []contestant) []row {
	chats := sized(1, 2)
	kilobytes := make([]float64, len(all))
	eachContestant(t, all, func(t *testing.T, side int) {
		s := all[side].on(t, database.Database(), newJobPeers(t))
		db, err := sql.Open("pgx", s.database)
		must(t, err)
		defer db.Close()
		size := func() (bytes float64) {
			var tables string
			must(t, db.QueryRowContext(t.Context(), `SELECT string_agg(relid::regclass::text, ',') FROM pg_stat_user_tables`).Scan(&tables))
			_, err := db.ExecContext(t.Context(), `VACUUM FULL `+tables)
			must(t, err)
			must(t, db.QueryRowContext(t.Context(), `SELECT sum(pg_total_relation_size(relid))::float8 FROM pg_stat_user_tables`).Scan(&bytes))
			return bytes
		}
		s.load(1, 2, 0) // stores what all chats share, such as tool definitions
		before := size()
		s.load(chats, sized(4, 50), 0)
		kilobytes[side] = (size() - before) / 1000 / float64(chats)
	})
	return againstFloor("Bytes stored by a chat of 50 messages, against a minimal server", 3.1, all, func(side int) (float64, string) {
		return kilobytes[side], fmt.Sprintf("%.0f KB", kilobytes[side])
	})
}

const chatsPerCrash = 8

func measureCrashes(t *testing.T, database *databaseServer, all []contestant) []row {
	kills := sized(1, 10)
	faults, details := make([]int, len(all)), make([]string, len(all))
	eachContestant(t, all, func(t *testing.T, side int) {
		// The peers count model responses and calls, and the server is killed during a seeded one of them.
		var countdown atomic.Int64
		due := make(chan struct{}, 1)
		count := func() {
			if countdown.Add(-1) == 0 {
				due <- struct{}{}
			}
			time.Sleep(100 * time.Millisecond)
		}
		peers := newJobPeers(t)
		peers.crashes, peers.duringCall = true, count
		peers.mayLoseHistory = side != psychSide && side != floorSide
		peers.pace(func(_ jobStep, delta int) {
			if delta == 10 {
				count()
			}
		})
		s, random, lost := all[side].on(t, database.Database(), peers), rand.New(rand.NewPCG(1, 2)), 0
		for range kills {
			countdown.Store(1 + random.Int64N(chatsPerCrash*(2*jobTurns+2)))
			lost += s.crashOnce(due, time.Duration(random.Int64N(int64(100*time.Millisecond))))
		}
		peers.mu.Lock()
		defer peers.mu.Unlock()
		chats, repeated := kills*chatsPerCrash, peers.repeatedCalls()
		faults[side] = repeated + lost
		details[side] = fmt.Sprintf("%s: %d of %d writes repeated, %d of %d chats lost; %d outcomes unknown, %d writes never sent",
			s.name, repeated, chats*jobTurns, lost, chats, len(peers.unknown), chats*jobTurns-len(peers.calls))
		if side == psychSide {
			details[side] += fmt.Sprintf(", %d calls held and approved", len(peers.held))
		}
	})
	if faults[floorSide] > 0 {
		t.Errorf("the floor is less durable than its targets assume: %s", details[floorSide])
	}
	return []row{{
		measure: "Writes repeated and chats lost over ten `kill -9`", value: float64(faults[psychSide]), unit: "in all", target: "0",
		load: float64(1 + faults[psychSide]), detail: strings.Join(details, "<br>"),
	}}
}

// crashOnce starts chats, kills the server a delay after it is due, and starts it again. It returns how many chats did not finish.
func (s *jobSide) crashOnce(due <-chan struct{}, delay time.Duration) int {
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	var clients sync.WaitGroup
	defer clients.Wait()
	defer cancel()
	var lost atomic.Int64
	for i := range chatsPerCrash {
		clients.Go(func() {
			time.Sleep(time.Duration(i) * 25 * time.Millisecond)
			if err := s.chatWithRetries(ctx); err != nil {
				s.t.Logf("%s lost a chat: %v", s.name, err)
				lost.Add(1)
			}
		})
	}
	select {
	case <-due:
	case <-ctx.Done():
		s.t.Fatalf("%s stalled before it was killed", s.name)
	}
	time.Sleep(delay)
	s.kill()
	s.launch()
	clients.Wait()
	return int(lost.Load())
}

// chatWithRetries is a client that sends a message again, with the same idempotency key, if its response is interrupted.
func (s *jobSide) chatWithRetries(ctx context.Context) error {
	number, previous := int(s.chats.Add(1)), ""
	for message, retry := 0, false; message < 2; {
		reply, err := jobReply{}, errInterrupted
		if server := s.server.Load(); server != nil {
			reply, err = sendJobMessage(ctx, server, jobStep{chat: number, message: message}, previous, retry)
		}
		s.peers.mu.Lock()
		for _, callID := range reply.held {
			s.peers.held[callID] = true
		}
		s.peers.mu.Unlock()
		switch {
		case err == nil:
			message, previous, retry = message+1, reply.run, false
		case errors.Is(err, errInterrupted) && ctx.Err() == nil:
			retry = true
			time.Sleep(100 * time.Millisecond)
		default:
			return err
		}
	}
	return nil
}
