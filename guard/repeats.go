package guard

import "slices"

const (
	// repeatThreshold is the number of identical calls at which the model starts to receive a note.
	repeatThreshold = 3
	// maxRecentCalls limits the distinct calls that are tracked, and thus the longest detectable cycle.
	maxRecentCalls = 32
)

// repeats holds the most recent distinct calls, oldest first.
type repeats []repeat

// repeat is a call and its latest result. count is how often this call has returned this result since the Run
// last made a new call or got a new result.
type repeat struct {
	call, result digest
	count        int
}

// add records a finished call and returns its count.
func (r *repeats) add(call Call) int {
	now := repeat{call: callDigest(call.Name, call.Arguments), result: call.resultDigest(), count: 1}
	known := r.index(now.call)
	switch {
	case known >= 0 && (*r)[known].result == now.result:
		now.count = (*r)[known].count + 1
	case call.Outcome != Refused:
		for i := range *r {
			(*r)[i].count = 0
		}
	}
	if known < 0 && len(*r) == maxRecentCalls {
		known = 0
	}
	if known >= 0 {
		*r = slices.Delete(*r, known, known+1)
	}
	*r = append(*r, now)
	return now.count
}

func (r repeats) index(call digest) int {
	return slices.IndexFunc(r, func(known repeat) bool { return known.call == call })
}
