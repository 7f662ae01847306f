package bench_test

import (
	"runtime"
	"runtime/debug"
	"slices"
	"time"
)

// effort sets the size of the measurements.
type effort struct {
	// rounds is how often each side is measured.
	rounds int
}

var (
	full  = effort{rounds: 9}
	short = effort{rounds: 1}
)

func median[T time.Duration | float64 | int64](values []T) T {
	sorted := slices.Sorted(slices.Values(values))
	return sorted[len(sorted)/2]
}

// alternate measures two sides alternately, each after a garbage collection, and returns the medians. The side
// that goes first changes each round.
func (e effort) alternate(ours, theirs func() float64) (us, them float64) {
	medians := e.alternateAll(func() []float64 { return []float64{ours()} }, func() []float64 { return []float64{theirs()} })
	return medians[0][0], medians[1][0]
}

// alternateAll is [effort.alternate] for any number of sides, each with several figures.
func (e effort) alternateAll(sides ...func() []float64) (medians [][]float64) {
	return e.measureRounds(sides...).medians()
}

// measurements holds figures by side, figure and round.
type measurements [][][]float64

// measureRounds is like [effort.alternateAll], but returns the figures of every round.
func (e effort) measureRounds(sides ...func() []float64) measurements {
	measured := make(measurements, len(sides))
	for round := range e.rounds {
		for i := range sides {
			side := (i + round) % len(sides)
			runtime.GC()
			for figure, value := range sides[side]() {
				if figure == len(measured[side]) {
					measured[side] = append(measured[side], nil)
				}
				measured[side][figure] = append(measured[side][figure], value)
			}
		}
	}
	return measured
}

// medians returns the median of each figure, by side.
func (m measurements) medians() [][]float64 {
	medians := make([][]float64, len(m))
	for side, figures := range m {
		for _, rounds := range figures {
			medians[side] = append(medians[side], median(rounds))
		}
	}
	return medians
}

// ratios returns a figure of one side divided by that of another, for each round. A shared machine's speed changes within
// a minute, so the two sides' medians may come from different speeds, whereas one round's figures mostly do not.
func (m measurements) ratios(figure, ours, theirs int) (ratios []float64) {
	for round, value := range m[ours][figure] {
		ratios = append(ratios, value/m[theirs][figure][round])
	}
	return ratios
}

// liveBytes returns the size of the heap and stacks in use after garbage collection.
func liveBytes() float64 {
	for range 5 { // each cycle frees what the previous one finalized, and halves oversized stacks
		runtime.GC()
	}
	debug.FreeOSMemory()
	var now runtime.MemStats
	runtime.ReadMemStats(&now)
	return float64(now.HeapAlloc + now.StackInuse)
}
