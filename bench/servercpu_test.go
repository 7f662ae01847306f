package bench_test

import (
	"fmt"
	"math"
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
		compareCPU(t, all, fewJobTools, manyChats) // checks the responses
		return nil
	}
	all = all[:einoSide+1]
	many := compareCPU(t, all, jobTools, manyChats)
	few := compareCPU(t, all, fewJobTools, manyChats)
	cpu := func(measure string, limit float64, medians [][]float64) row {
		var details []string
		for side, m := range medians {
			details = append(details, fmt.Sprintf("%s: %.1f ms, of which the database %.1f; %.0f text events",
				all[side].name, m[chatCPU], m[chatDatabaseCPU], m[chatDeltas]))
		}
		ratio := medians[psychSide][chatCPU] / medians[einoSide][chatCPU]
		return atMost(measure, ratio, limit, times).aimingAt(0.5).with("%s", strings.Join(details, "<br>"))
	}
	delay := func(measure string, medians [][]float64) row {
		var details []string
		for side, m := range medians {
			details = append(details, fmt.Sprintf("%s: %.0f ms, and %.0f ms at the median", all[side].name, m[chatTailDelay], m[chatMedianDelay]))
		}
		ratio := medians[psychSide][chatTailDelay] / medians[einoSide][chatTailDelay]
		return atMost(measure, ratio, 1.3, times).aimingAt(1).with("%s", strings.Join(details, "<br>"))
	}
	return []row{
		cpu("CPU per chat at 400 concurrent chats, including the database's, against eino", 1, many),
		cpu("The same at 400 chats with 5 tools instead of 40", 1.2, few),
		delay("Delay of text at 400 chats, 99th percentile, against eino", many),
		delay("The same delay with 5 tools instead of 40", few),
	}
}

// measureJobCPU returns the rows about the CPU time and the statements of a chat.
func measureJobCPU(t *testing.T, all []contestant) []row {
	medians := compareCPU(t, all, jobTools, fewChats)
	ours := medians[psychSide]
	var statements []string
	for side, m := range medians {
		statements = append(statements, fmt.Sprintf("%s: %.0f", all[side].name, m[chatStatements]))
	}
	rows := againstFloor("CPU per chat, including the database's, against a minimal server", 2.8, all, func(side int) (float64, string) {
		m := medians[side]
		return m[chatCPU], fmt.Sprintf("%.1f ms, of which the database %.1f; %.0f KB of model requests, %.0f text events",
			m[chatCPU], m[chatDatabaseCPU], m[chatKilobytes], m[chatDeltas])
	})
	if len(all) > einoSide {
		few := compareCPU(t, []contestant{all[psychSide], all[einoSide]}, fewJobTools, fewChats)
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

// compareCPU returns the median figures of each contestant with the given numbers of tools and of concurrent chats. It stops
// their servers afterwards, so that they do not wake the machine during a later measurement.
func compareCPU(t *testing.T, all []contestant, tools, chats int) (medians [][]float64) {
	ok := t.Run(fmt.Sprint(tools, " tools"), func(t *testing.T) {
		var sides []func() []float64
		for _, c := range all {
			sides = append(sides, startCPUSide(t, c, tools, sized(2, chats)))
		}
		medians = effort{rounds: sized(1, 5)}.alternateAll(sides...)
	})
	if !ok || medians == nil {
		t.SkipNow()
	}
	ours := medians[psychSide]
	for side, m := range medians {
		if math.Abs(m[chatKilobytes]/ours[chatKilobytes]-1) > 0.05 {
			t.Errorf("model requests differ by more than 5%%: %.1f KB per chat on %s against %.1f KB", m[chatKilobytes], all[side].name, ours[chatKilobytes])
		}
	}
	return medians
}

// startCPUSide starts a contestant, and returns a function that measures one round. The contestant has its own PostgreSQL
// server, because an idle side's polls would otherwise count as another's.
func startCPUSide(t testing.TB, c contestant, tools, chats int) func() []float64 {
	interval := sized(0, deltaInterval)
	meter := pgcost.Start(t)
	database := &databaseServer{postmaster: meter.Number(selectPostmaster)}
	s := c.on(t, meter.URL, newJobPeersWith(t, tools))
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
