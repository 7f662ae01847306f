// Package membudget limits the bytes that tenants' work holds in one process.
//
// Half of a [Budget] is for data in flight: responses, requests, uploads and records that are being read. A
// task charges such data to an [Account] before it allocates, and waits if the budget is used up. The other
// half is for the histories of executing Runs. A history cannot wait for memory, because it shrinks only when
// its Run stops. A tenant whose share is full therefore starts no further Run, and its Runs are unloaded from
// memory between steps. The [Cache] uses what histories leave free. One tenant may use at most half of either part.
package membudget

import (
	"math"

	"github.com/psych-systems/psych-go/internal/base/fair"
)

const (
	// Copies is how many copies of a response or record exist at once while it is decoded and stored.
	Copies = 4
	// maxInFlightPerRun keeps a Run's parallel calls from using its tenant's whole share.
	maxInFlightPerRun = 32 << 20
	// minHistoryLimit leaves every Run room for a model response of the largest permitted size.
	minHistoryLimit = 40 << 20
)

// Budget is the memory budget of one process. A nil Budget has no limits.
type Budget struct {
	total int64
	// inFlight and outlines are shared by tenants. perRun uses a Run's ID as the tenant.
	inFlight, outlines, perRun *fair.Semaphore
	// sentFiles and forwardedFiles are described at [FileCharge].
	sentFiles, forwardedFiles *fair.Semaphore
	histories                 histories
	handoffs                  handoffs
	reads                     fair.Pacer
}

// New returns a budget of the given number of bytes. To avoid deadlock, up to two accounts at a time may
// exceed it.
func New(total int64) *Budget {
	files := fair.Limits{Total: total / 8, PerTenant: total / 16, Overdraft: true}
	return &Budget{
		total:    total,
		inFlight: fair.New(fair.Limits{Total: total / 2, PerTenant: total / 4, Overdraft: true}),
		outlines: fair.New(fair.Limits{Total: total / 16, PerTenant: total / 32, Overdraft: true}),
		perRun:   fair.New(fair.Limits{Total: math.MaxInt64, PerTenant: maxInFlightPerRun, Overdraft: true}),

		sentFiles:      fair.New(files),
		forwardedFiles: fair.New(files),
	}
}

// Usage is documented as psych.MemoryUsage, which has the same fields.
type Usage struct {
	Limit, InFlight, Histories int64
	Waiting                    int
	Cached                     int64
}

// Usage returns the current state.
func (b *Budget) Usage() Usage {
	inFlight, waiting := b.inFlight.Usage()
	outlines, waitingOutlines := b.outlines.Usage()
	_, waitingInRuns := b.perRun.Usage()
	sent, waitingToSend := b.sentFiles.Usage()
	forwarded, _ := b.forwardedFiles.Usage()
	b.histories.mu.Lock()
	defer b.histories.mu.Unlock()
	return Usage{
		Limit:     b.total,
		InFlight:  inFlight + outlines + sent + forwarded,
		Histories: b.histories.total,
		Cached:    b.histories.cache.all.bytes,
		Waiting:   waiting + waitingOutlines + waitingInRuns + waitingToSend,
	}
}
