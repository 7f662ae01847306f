// Package lifecycle deletes expired data, and counts, exports and erases the data of a tenant or principal.
// Every step is idempotent and keeps its progress in the store, so any number of processes may work
// concurrently and any of them may crash.
package lifecycle

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/base/panics"
	"github.com/psych-systems/psych-go/internal/core/quota"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/mcp/sessionkey"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/launcher"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/tokenstore"
)

// pollInterval is how often the background loops check the in-memory policy for work.
const pollInterval = time.Second

// Manager manages the data of one runtime. It is safe for concurrent use.
type Manager struct {
	Store    journal.Store
	Features storeext.Features
	Tokens   tokenstore.Store
	Registry *registry.Registry
	Authors  registry.Authors
	Planes   *policy.Planes
	Quotas   *quota.Meter
	// SessionKey, if not nil, is the gateway's session key. [Manager.Run] encrypts its stored copy in the
	// background.
	SessionKey *sessionkey.Key
	// Launchers holds the normalized configuration of each stdio launcher, by name.
	Launchers map[string]launcher.Config
	// Disconnect closes a Scope's connections, and deletes and revokes its grants.
	Disconnect func(context.Context, messages.Scope) error
	Logger     *zap.Logger

	defaults     atomic.Pointer[journal.Retention]
	tokenMark    atomic.Pointer[versionMark]
	failedSweeps atomic.Int64
	// erasing holds the Scopes for which this process is running an erasure pass.
	erasing sync.Map
	// rebuilding is held during a rebuild of the store and the pause after it, so that concurrent erasures
	// cannot block the store's writers continuously.
	rebuilding sync.Mutex
}

// Run applies retention, finishes erasures and seals the session key until ctx ends.
func (m *Manager) Run(ctx context.Context) {
	var loops sync.WaitGroup
	loops.Go(func() { m.sweepLoop(ctx) })
	loops.Go(func() { m.erasureLoop(ctx) })
	loops.Go(func() { m.remainsLoop(ctx) })
	loops.Go(func() {
		for wait := pollInterval; sleep(ctx, wait); wait = time.Hour {
			m.reportSweep(ctx, "cannot delete leftover data; retrying in an hour", m.deleteLeftovers(ctx))
		}
	})
	if m.SessionKey != nil {
		loops.Go(func() { m.sealSessionKey(ctx) })
	}
	loops.Wait()
}

// sealSessionKey encrypts the stored session key. It retries until that succeeds or ctx ends.
func (m *Manager) sealSessionKey(ctx context.Context) {
	for {
		err := panics.Do(m.Logger, func() error { return m.SessionKey.Seal(ctx, m.scrub) })
		m.warn(ctx, "cannot seal the gateway's session key; retrying in a minute", err)
		if err == nil || !sleep(ctx, time.Minute) {
			return
		}
	}
}

func (m *Manager) warn(ctx context.Context, message string, err error, fields ...zap.Field) {
	if err != nil && ctx.Err() == nil {
		m.Logger.Warn(message, append(fields, zap.Error(err))...)
	}
}

// sleep waits for the duration. It returns false if ctx is done first.
func sleep(ctx context.Context, duration time.Duration) bool {
	return backoff.Sleep(ctx, duration) == nil
}

// pace is a speed level that limits how much of the store's time is spent on deletion. At level 0 that is a
// tenth. Each higher level doubles the batch size and halves the pauses.
type pace int

const (
	erasurePace pace = 2
	maxPace     pace = 4
	// maxPause limits the pause after a batch. Otherwise a batch that was delayed by an outage would be
	// followed by a much longer pause.
	maxPause = 5 * time.Second
)

func (p pace) batch() int { return 8 << p }

// pause waits in proportion to the work done since start.
func (p pace) pause(ctx context.Context, start time.Time) {
	sleep(ctx, min(9*time.Since(start)>>p, maxPause))
}
