package scale

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/internal/cluster/placement"
)

// outcome is the result of simulating a plan.
type outcome struct {
	plan plan
	load *load
	// held counts each node's keys at the start of the simulation. The after field counts them at the end.
	held, after []int
	// moved counts the keys moved by the loss of one node and by the loss of a zone. strays counts the sampled
	// keys that moved although their node survived, and sampled is the size of that sample.
	moved           [2]int
	strays, sampled int
}

// runPlan simulates a plan. Nodes interact only when one is lost and its keys move, so each is simulated
// separately, in the order in which they are lost.
func runPlan(p plan, workers int) outcome {
	result := outcome{plan: p, load: newLoad(p), held: make([]int, p.nodes), after: make([]int, p.nodes)}
	all, own := among(p, func(int) bool { return true }), make([][]int32, p.nodes)
	owners := make([]uint16, p.keys)
	parallel(workers, workers, func(worker int) {
		for id := worker; id < p.keys; id += workers {
			owners[id] = all.of(p.identity(id))
		}
	})
	for id, owner := range owners {
		own[owner] = append(own[owner], int32(id))
	}
	for i := range own {
		result.held[i] = len(own[i])
	}
	arrivals := make([][]arrival, p.nodes)
	for wave, lost := range []time.Duration{p.lostNode, p.lostZone, p.length} {
		var now []int
		for i := range p.nodes {
			if p.lostAt(i) == lost {
				now = append(now, i)
			}
		}
		left := make([][]arrival, len(now))
		var adding sync.Mutex
		parallel(workers, len(now), func(i int) {
			into := newLoad(p)
			left[i] = simulate(p, now[i], own[now[i]], arrivals[now[i]], into)
			adding.Lock()
			defer adding.Unlock()
			result.load.add(into)
		})
		if wave == 2 {
			break
		}
		rest := among(p, func(node int) bool { return p.lostAt(node) > lost })
		for _, one := range slices.Concat(left...) {
			next := rest.of(p.identity(int(one.id)))
			arrivals[next] = append(arrivals[next], one)
			result.moved[wave]++
		}
		result.countStrays(rest, owners, lost)
	}
	for i := range p.nodes {
		if p.lostAt(i) == p.length {
			result.after[i] = len(own[i]) + len(arrivals[i])
		}
	}
	slices.Sort(result.load.violations)
	return result
}

// countStrays counts keys that moved although their node survived. It samples about 100,000 keys.
func (o *outcome) countStrays(rest places, owners []uint16, lost time.Duration) {
	for id := 0; id < len(owners); id += max(1, len(owners)/100_000) {
		if owner := owners[id]; o.plan.lostAt(int(owner)) > lost {
			o.sampled++
			if rest.of(o.plan.identity(id)) != owner {
				o.strays++
			}
		}
	}
}

// places maps keys to node numbers.
type places struct {
	*placement.Places
	numbers map[string]uint16
}

func among(p plan, there func(node int) bool) places {
	made := places{numbers: map[string]uint16{}}
	var nodes []placement.Node
	for i := range p.nodes {
		if there(i) {
			address := fmt.Sprintf("n%d:7701", i)
			made.numbers[address] = uint16(i)
			nodes = append(nodes, placement.Node{ID: address, Address: address})
		}
	}
	made.Places = placement.Among(nodes)
	return made
}

func (p places) of(identity string) uint16 { return p.numbers[p.Of(identity)] }

// identity returns a digest that substitutes for the digest of a real pool key.
func (p plan) identity(id int) string {
	text := binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(nil, p.seed), uint64(id))
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:16])
}

// parallel calls work for each of 0 to n-1, on a fixed number of goroutines.
func parallel(workers, n int, work func(i int)) {
	var working sync.WaitGroup
	numbers := make(chan int)
	for range workers {
		working.Go(func() {
			for i := range numbers {
				work(i)
			}
		})
	}
	for i := range n {
		numbers <- i
	}
	close(numbers)
	working.Wait()
}
