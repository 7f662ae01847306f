package bench_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/pgcost"
)

const (
	// fewChats leaves a server nearly idle, and manyChats saturates two cores.
	fewChats  = 20
	manyChats = 400
)

// The figures of one chat in a round of [measureJobCPU].
const (
	chatCPU = iota
	chatDatabaseCPU
	chatStatements
	chatKilobytes
	chatDeltas
	chatMedianDelay
	chatTailDelay
)

// measureLoadedCPU returns the rows about the CPU time of a chat, and the delay of its text, in a saturated process.
func measureLoadedCPU(t *testing.T, all []contestant) []row {
	if len(all) <= einoSide {
		compareCPU(t, all, fewJobTools, manyChats, short) // checks the responses
		return nil
	}
	all = all[:einoSide+1]
	e := sized(short, full)
	many := compareCPU(t, all, jobTools, manyChats, e)
	few := compareCPU(t, all, fewJobTools, manyChats, e)
	againstEino := func(measure string, limit float64, measured measurements, figure int, describe func(medians []float64) string) row {
		var details []string
		for side, medians := range measured.medians() {
			details = append(details, all[side].name+": "+describe(medians))
		}
		ratios := measured.ratios(figure, psychSide, einoSide)
		return atMost(measure, median(ratios), limit, times).with("%s<br>The rounds' ratios: %.2f to %.2f",
			strings.Join(details, "<br>"), slices.Min(ratios), slices.Max(ratios))
	}
	cpu := func(m []float64) string {
		return fmt.Sprintf("%.1f ms, of which the database %.1f; %.0f text events", m[chatCPU], m[chatDatabaseCPU], m[chatDeltas])
	}
	delay := func(m []float64) string {
		return fmt.Sprintf("%.0f ms, and %.0f ms at the median", m[chatTailDelay], m[chatMedianDelay])
	}
	return []row{
		againstEino("CPU per chat at 400 concurrent chats, including the database's, against eino", 1, many, chatCPU, cpu).aimingAt(0.5),
		againstEino("The same at 400 chats with 5 tools instead of 40", 1.3, few, chatCPU, cpu).aimingAt(0.5),
		againstEino("Delay of text at 400 chats, 99th percentile, against eino", 1.3, many, chatTailDelay, delay).aimingAt(1),
		againstEino("The same delay with 5 tools instead of 40", 1.3, few, chatTailDelay, delay).aimingAt(1),
	}
}

// measureJobCPU returns the rows about the CPU time and the statements of a chat.
func measureJobCPU(t *testing.T, all []contestant) []row {
	e := effort{rounds: sized(1, 5)}
	medians := compareCPU(t, all, jobTools, fewChats, e).medians()
	ours := medians[psychSide]
	var statements []string
	for side, m := range medians {
		statements = append(statements, fmt.Sprintf("%s: %.0f", all[side].name, m[chatStatements]))
	}
	rows := againstFloor("CPU per chat at 20 concurrent chats, including the database's, against a minimal server", 2.8, all, func(side int) (float64, string) {
		m := medians[side]
		return m[chatCPU], fmt.Sprintf("%.1f ms, of which the database %.1f; %.0f KB of model requests, %.0f text events",
			m[chatCPU], m[chatDatabaseCPU], m[chatKilobytes], m[chatDeltas])
	})
	if len(all) > einoSide {
		few := compareCPU(t, []contestant{all[psychSide], all[einoSide]}, fewJobTools, fewChats, e).medians()
		rows = append(rows,
			cpuAgainstEino("The same against eino", 1.25, ours, medians[einoSide]).aimingAt(1),
			cpuAgainstEino("The same with 5 tools instead of 40", 1.55, few[0], few[1]).aimingAt(1.15))
	}
	return append(rows, atMost("Statements per chat", math.Round(ours[chatStatements]), 30, "statements").with("%s", strings.Join(statements, "<br>")))
}

func cpuAgainstEino(measure string, limit float64, ours, eino []float64) row {
	withoutDatabase := (ours[chatCPU] - ours[chatDatabaseCPU]) / (eino[chatCPU] - eino[chatDatabaseCPU])
	return atMost(measure, ours[chatCPU]/eino[chatCPU], limit, times).with("%.1f ms against %.1f ms; %.2f times without the database",
		ours[chatCPU], eino[chatCPU], withoutDatabase)
}

// compareCPU returns the figures of each contestant with the given numbers of tools and of concurrent chats. It stops
// their servers afterwards, so that they do not wake the machine during a later measurement.
func compareCPU(t *testing.T, all []contestant, tools, chats int, e effort) (measured measurements) {
	ok := t.Run(fmt.Sprint(tools, " tools"), func(t *testing.T) {
		var sides []func() []float64
		for _, c := range all {
			sides = append(sides, startCPUSide(t, c, tools, sized(2, chats)))
		}
		measured = e.measureRounds(sides...)
	})
	if !ok || measured == nil {
		t.SkipNow()
	}
	medians := measured.medians()
	ours := medians[psychSide]
	for side, m := range medians {
		if math.Abs(m[chatKilobytes]/ours[chatKilobytes]-1) > 0.05 {
			t.Errorf("model requests differ by more than 5%%: %.1f KB per chat on %s against %.1f KB", m[chatKilobytes], all[side].name, ours[chatKilobytes])
		}
	}
	return measured
}

// startCPUSide starts a contestant, and returns a function that measures one round. The contestant has its own PostgreSQL
// server, because an idle side's polls would otherwise count as another's.
func startCPUSide(t testing.TB, c contestant, tools, chats int) func() []float64 {
	interval := sized(0, deltaInterval)
	meter := pgcost.Start(t)
	database := &databaseServer{postmaster: meter.Number(selectPostmaster)}
	peers := newJobPeersWith(t, tools)
	peers.delays.isOn = true
	s := c.on(t, meter.URL, peers)
	s.load(chats, 2, 0) // warm-up
	s.peers.delays.take()
	s.peers.pace(func(jobStep, int) { time.Sleep(interval) })
	return func() []float64 {
		var own, postgres time.Duration
		var kilobytes, deltas float64
		cost := meter.Measure(func() {
			ownBefore := s.cpu()
			postgresBefore := database.cpu(t)
			kilobytes, deltas = s.load(chats, 2, 20*interval)
			own = s.cpu() - ownBefore
			postgres = database.cpu(t) - postgresBefore
		})
		medianDelay, tailDelay := s.peers.delays.take()
		return []float64{
			chatCPU:         (own + postgres).Seconds() * 1000 / float64(chats),
			chatDatabaseCPU: postgres.Seconds() * 1000 / float64(chats),
			chatStatements:  float64(cost.Statements) / float64(chats),
			chatKilobytes:   kilobytes,
			chatDeltas:      deltas,
			chatMedianDelay: medianDelay.Seconds() * 1000,
			chatTailDelay:   tailDelay.Seconds() * 1000,
		}
	}
}
