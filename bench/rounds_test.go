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
	measured := make([][][]float64, len(sides)) // by side, figure and round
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
	medians = make([][]float64, len(sides))
	for side, figures := range measured {
		for _, rounds := range figures {
			medians[side] = append(medians[side], median(rounds))
		}
	}
	return medians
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
