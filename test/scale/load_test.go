package scale

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// kind is a type of request to a server.
type kind int

const (
	connects kind = iota
	// firstTokens is a request for a grant's first token, and refreshes is a request for a later token.
	firstTokens
	refreshes
	listings
	kinds
)

// series counts events per second.
type series []int64

func (s series) add(other series) {
	for i, n := range other {
		s[i] += n
	}
}

func (s series) between(from, until time.Duration) series {
	return s[from/time.Second : until/time.Second]
}

func (s series) sum() (sum int64) {
	for _, n := range s {
		sum += n
	}
	return sum
}

func (s series) mean() float64 { return float64(s.sum()) / float64(len(s)) }

func (s series) peak() (peak int64) {
	for _, n := range s {
		peak = max(peak, n)
	}
	return peak
}

// until returns the second by which the given share of all events has happened.
func (s series) until(share float64) int {
	var sum int64
	all := float64(s.sum())
	for second, n := range s {
		if sum += n; float64(sum) >= share*all {
			return second
		}
	}
	return len(s)
}

// counts is a histogram.
type counts map[int]int64

func (c counts) add(number int) { c[number]++ }

// load counts requests to servers. The loads of several nodes can be added.
type load struct {
	cluster, moved [kinds]series
	// largest counts refreshes at the largest authorization server, and shared counts listings at the shared
	// server.
	largest, shared series
	// seconds is the histogram of one node's refreshes per second, before any loss.
	seconds counts
	// burst is the peak of connections that one node opened in a second, after each loss.
	burst [2]int64
	// outage is the histogram of milliseconds that Runs waited for keys of lost nodes.
	outage counts
	// unchanged counts listings that returned the same list.
	unchanged  int64
	violations []string
}

func newLoad(p plan) *load {
	seconds := int(p.length/time.Second) + 1
	made := &load{largest: make(series, seconds), shared: make(series, seconds), seconds: counts{}, outage: counts{}}
	for i := range kinds {
		made.cluster[i], made.moved[i] = make(series, seconds), make(series, seconds)
	}
	return made
}

func (l *load) add(other *load) {
	for i := range kinds {
		l.cluster[i].add(other.cluster[i])
		l.moved[i].add(other.moved[i])
	}
	l.largest.add(other.largest)
	l.shared.add(other.shared)
	for number, n := range other.seconds {
		l.seconds[number] += n
	}
	for number, n := range other.outage {
		l.outage[number] += n
	}
	for i := range l.burst {
		l.burst[i] = max(l.burst[i], other.burst[i])
	}
	l.unchanged += other.unchanged
	l.violations = append(l.violations, other.violations...)
}

// violation records a broken invariant. Only the first ten are kept.
func (n *node) violation(format string, arguments ...any) {
	if len(n.load.violations) < 10 {
		n.load.violations = append(n.load.violations, fmt.Sprintf("node %d at %s: ", n.number, n.now)+fmt.Sprintf(format, arguments...))
	}
}

// by sums the series into buckets of the given number of seconds.
func (s series) by(seconds int) series {
	coarse := make(series, len(s)/seconds)
	for i := range coarse {
		coarse[i] = s[i*seconds : (i+1)*seconds].sum()
	}
	return coarse
}

// quantile returns the smallest value that at least the given share of samples do not exceed.
func (c counts) quantile(share float64) int {
	var all, sum int64
	for _, n := range c {
		all += n
	}
	for _, number := range slices.Sorted(maps.Keys(c)) {
		if sum += c[number]; float64(sum) >= share*float64(all) {
			return number
		}
	}
	return 0
}
