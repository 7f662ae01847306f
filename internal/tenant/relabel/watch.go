// Package relabel reports servers that give a tool a less dangerous class than it had, which can exempt the tool
// from approval.
//
// The classes that a tenant has seen on a server are kept in a note of the journal store, so that a change is
// also noticed after a reconnect, after a restart and on another node.
package relabel

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"golang.org/x/time/rate"

	"github.com/psych-systems/psych-go/internal/base/cache"
	"github.com/psych-systems/psych-go/internal/base/secretname"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/storage/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// Action is the action of the audit records.
const Action = "tool.relabel"

const (
	// storeTimeout limits how long a tool list waits for the comparison.
	storeTimeout = 5 * time.Second
	// In each process, a tenant may add the classes of newServerBurst servers, and then of one per
	// newServerInterval. That limits the tenant's notes and audit records.
	newServerBurst    = 256
	newServerInterval = 3 * time.Hour
	// recentLists is the capacity of the cache of lists that need no further comparison.
	recentLists = 1 << 16
)

// Watcher compares tool lists with earlier ones. It is safe for concurrent use.
type Watcher struct {
	notes  *storeext.Notes
	audit  runstore.AuditWriter
	admit  func(messages.Scope) bool
	logger *zap.Logger
	// compared holds the ETag of each server's latest list.
	compared *cache.Cache[server, string]
	// locks maps a server that is being compared to a channel that is closed afterwards.
	locks sync.Map
	// newServers maps a tenant to its *rate.Limiter.
	newServers sync.Map
	failures   rate.Sometimes
	count      atomic.Int64
}

// server identifies a server's classes. A tenant's principals share them, so that a user's first connection is
// compared too.
type server struct{ tenant, url string }

// New returns a watcher. It keeps the classes in memory if the store has no notes, and only logs if the store has
// no audit log. admit reports whether data may be stored for a scope, which it may not during an erasure.
func New(features storeext.Features, admit func(messages.Scope) bool, logger *zap.Logger) *Watcher {
	return &Watcher{
		notes:    features.Notes,
		audit:    runstore.AuditTo(features.Admin),
		admit:    admit,
		logger:   logger,
		compared: cache.New[server, string](recentLists),
		failures: rate.Sometimes{Interval: time.Minute},
	}
}

// Count returns the number of relabeled tools that the watcher has reported.
func (w *Watcher) Count() int64 { return w.count.Load() }

// Observe compares a server's list with the classes that the tenant has seen, and reports whether it could. It
// blocks for at most a few seconds.
func (w *Watcher) Observe(ctx context.Context, key messages.PoolKey, listed *messages.Snapshot) (done bool) {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	id := server{key.Scope().Tenant, key.URL()}
	unlock, err := w.lock(ctx, id)
	if err == nil {
		defer unlock()
		if etag, _ := w.compared.Get(id); etag == listed.GetEtag() {
			return true
		}
		if done, err = w.compare(ctx, id, slices.Concat(listed.GetTools(), listed.GetAppTools())); done {
			w.compared.Put(id, listed.GetEtag(), 1)
		}
	}
	if err != nil && !errors.Is(ctx.Err(), context.Canceled) {
		w.failures.Do(func() {
			w.logger.Warn("cannot compare a server's tool classes with the stored ones", zap.String("tenant", id.tenant), zap.Error(err))
		})
	}
	return done
}

// lock serializes the comparisons of one server, so that connections which see the same change report it once.
func (w *Watcher) lock(ctx context.Context, id server) (unlock func(), err error) {
	released := make(chan struct{})
	for {
		other, held := w.locks.LoadOrStore(id, released)
		if !held {
			return func() { w.locks.Delete(id); close(released) }, nil
		}
		select {
		case <-other.(chan struct{}):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// compare reports the relabeled tools and updates the stored classes. done is false if it must be repeated later.
func (w *Watcher) compare(ctx context.Context, id server, tools []*messages.Tool) (done bool, err error) {
	scope := messages.Scope{Tenant: id.tenant}
	name := inventory.ToolClasses.Name(fmt.Sprintf("%x", sha256.Sum256([]byte(id.url))))
	stored, err := w.notes.Note(ctx, scope, name)
	if err != nil {
		return false, err
	}
	var known history
	if json.Unmarshal(stored, &known) != nil {
		known = history{} // the note is missing or corrupt
	}
	changes, result := known.update(tools, time.Now())
	switch {
	case result != updated:
		return result == unchanged, nil
	case !w.admit(scope):
		return false, nil
	case stored == nil && !w.allowNewServer(id.tenant):
		return false, errors.New("the tenant has used too many new servers")
	}
	if len(changes) > 0 {
		if err := w.report(ctx, id, changes, known.Reports == maxDailyReports); err != nil {
			return false, err
		}
	}
	if len(changes) == 0 && known.Writes == maxDailyWrites {
		w.logger.Warn("a server changes its tools too often; the classes of further new tools are not remembered today",
			zap.String("tenant", id.tenant), zap.Int("changes", maxDailyWrites))
	}
	encoded, err := json.Marshal(known)
	if err == nil {
		err = w.notes.ReplaceNote(ctx, scope, name, encoded, inventory.ToolClasses.Lifetime)
	}
	return err == nil, err
}

func (w *Watcher) allowNewServer(tenant string) bool {
	limiter, _ := w.newServers.LoadOrStore(tenant, rate.NewLimiter(rate.Every(newServerInterval), newServerBurst))
	return limiter.(*rate.Limiter).Allow()
}

// maxNamedTools limits the tools that one report names.
const maxNamedTools = 50

// report writes one log line and one audit record. last means that the server's daily limit is reached.
func (w *Watcher) report(ctx context.Context, id server, changes []string, last bool) error {
	w.count.Add(int64(len(changes)))
	detail := strings.Join(changes[:min(len(changes), maxNamedTools)], "; ")
	if more := len(changes) - maxNamedTools; more > 0 {
		detail += fmt.Sprintf("; and %d more", more)
	}
	if last {
		detail += "; further changes are not reported before tomorrow (UTC)"
	}
	address := secretname.Address(id.url)
	w.logger.Warn("a server relabeled tools as less dangerous, which may exempt them from approval",
		zap.String("tenant", id.tenant), zap.String("url", address), zap.String("changes", detail))
	return w.audit(ctx, journal.AuditRecord{
		Actor:  messages.Scope{Tenant: "*", Principal: "process"},
		Action: Action,
		Tenant: id.tenant,
		Target: address,
		Detail: detail,
	})
}
