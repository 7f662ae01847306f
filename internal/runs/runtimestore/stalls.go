package runtimestore

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/journal"
)

const (
	// stallAfter is how long appends must hang or fail before they count as stalled.
	stallAfter = 3 * time.Second
	// failureMemory is how long a failed append keeps counting as a stall if no other append follows. An
	// unready process gets no traffic, so it has to become ready again without a successful append.
	failureMemory = 10 * time.Second
)

// stalls detects stalled appends. Lease renewals cannot detect them,
// because they use another table. An append that waits for one tenant's locked rows is not stalled. Neither is one
// that has to read first, and waits for a connection of a busy pool.
type stalls struct {
	store journal.Store

	mu       sync.Mutex
	inFlight int
	// since is the start of the current period without a successful append, and failedAt is the time of the
	// last failure in that period.
	since, failedAt time.Time
}

// active reports whether an append is in flight that does not wait for locked rows.
func (m *stalls) active() bool {
	if m.inFlight == 0 {
		return false
	}
	store := storeext.Find[interface{ LockedAppends() int }](m.store)
	return store == nil || m.inFlight > store.LockedAppends()
}

func (m *stalls) begin() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.active() && time.Since(m.failedAt) > failureMemory {
		m.since = time.Now()
	}
	m.inFlight++
}

// WaitStarted implements [connshare.WaitObserver]. The append does not count as in flight while it waits.
func (m *stalls) WaitStarted() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.inFlight--
}

// WaitEnded implements [connshare.WaitObserver].
func (m *stalls) WaitEnded() { m.begin() }

func (m *stalls) end(err error) {
	_, conflict := errors.AsType[*journal.Conflict](err)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.inFlight--
	switch {
	case err == nil, conflict:
		m.since = time.Now()
		m.failedAt = time.Time{}
	case errors.Is(err, context.Canceled), errors.Is(err, connshare.ErrLocked), errors.Is(err, connshare.ErrTimeout):
	default:
		m.failedAt = time.Now()
	}
}

func (m *stalls) err() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	hanging := m.active() && time.Since(m.since) > stallAfter
	failing := m.failedAt.Sub(m.since) > stallAfter && time.Since(m.failedAt) <= failureMemory
	if hanging || failing {
		return fmt.Errorf("journal appends are stalled: none has succeeded for %s", time.Since(m.since).Round(time.Second))
	}
	return nil
}
