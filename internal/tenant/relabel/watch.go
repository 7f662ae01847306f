// Package relabel notices when a server gives a tool a less dangerous class than it had, which could exempt the tool
// from approval. It reports every such change. If the server had declared the earlier class, the tool keeps it for 30 days;
// see [Kept].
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

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/cache"
	"github.com/psych-systems/psych-go/internal/base/secretname"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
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
	// recentLists is the capacity of the cache of lists that need no further comparison. Each kept class counts as a list.
	recentLists = 1 << 16
)

// Watcher compares tool lists with earlier ones. It is safe for concurrent use.
type Watcher struct {
	notes  *storeext.Notes
	audit  runstore.AuditWriter
	admit  func(messages.Scope) bool
	logger *zap.Logger
	// compared holds the result for each server's latest list.
	compared *cache.Cache[server, Comparison]
	// locks maps a server that is being compared to a channel that is closed afterwards.
	locks sync.Map
	// newServers maps a tenant to its *rate.Limiter.
	newServers sync.Map
	failures   rate.Sometimes
	reminders  rate.Sometimes
	count      atomic.Int64
}

// server identifies a server's classes. A tenant's principals share them, so that a user's first connection is
// compared too.
type server struct{ tenant, url string }

func (s server) scope() messages.Scope { return messages.Scope{Tenant: s.tenant} }

func (s server) note() string {
	return inventory.ToolClasses.Name(fmt.Sprintf("%x", sha256.Sum256([]byte(s.url))))
}

// New returns a watcher. It keeps the classes in memory if the store has no notes, and only logs if the store has
// no audit log. admit reports whether data may be stored for a scope, which it may not during an erasure.
func New(features storeext.Features, admit func(messages.Scope) bool, logger *zap.Logger) *Watcher {
	return &Watcher{
		notes:     features.Notes,
		audit:     runstore.AuditTo(features.Admin),
		admit:     admit,
		logger:    logger,
		compared:  cache.New[server, Comparison](recentLists),
		failures:  rate.Sometimes{Interval: time.Minute},
		reminders: rate.Sometimes{Interval: time.Minute},
	}
}

// Count returns the number of relabeled tools that the watcher has reported.
func (w *Watcher) Count() int64 { return w.count.Load() }

// Comparison is the result of [Watcher.Observe].
type Comparison struct {
	// Kept is nil if each tool has the class that the list gives it.
	Kept *Kept
	// Recorded is false if the list's changes could not be stored or reported, so that it should be observed again later.
	Recorded bool
	etag     string
	// day is the day of the comparison. A kept class may have expired on the next.
	day int64
}

// Observe compares a server's list with the classes that the tenant has seen. It blocks for at most a few seconds. If it
// cannot read those classes, the list must not be used, and Observe fails with [messages.ErrOwnFault].
func (w *Watcher) Observe(ctx context.Context, key messages.PoolKey, listed *messages.Snapshot) (Comparison, error) {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	id := server{key.Scope().Tenant, key.URL()}
	found, err := w.compare(ctx, id, listed)
	if err != nil {
		w.logFailure(ctx, id, err)
		return Comparison{}, failure.New(failure.KindMcpServerUnreachable,
			"cannot check the server's tools, because the store is unavailable", messages.OwnFault(err))
	}
	return found, nil
}

func (w *Watcher) logFailure(ctx context.Context, id server, err error) {
	if errors.Is(ctx.Err(), context.Canceled) {
		return
	}
	w.failures.Do(func() {
		w.logger.Warn("cannot compare a server's tool classes with the stored ones", zap.String("tenant", id.tenant), zap.Error(err))
	})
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

// compare fails only if it cannot read the stored classes.
func (w *Watcher) compare(ctx context.Context, id server, listed *messages.Snapshot) (Comparison, error) {
	unlock, err := w.lock(ctx, id)
	if err != nil {
		return Comparison{}, err
	}
	defer unlock()
	today := dayOf(time.Now())
	if found, cached := w.compared.Get(id); cached && found.etag == listed.GetEtag() && found.day == today {
		return found, nil
	}
	stored, err := w.notes.Note(ctx, id.scope(), id.note())
	if err != nil {
		return Comparison{}, err
	}
	var known history
	if json.Unmarshal(stored, &known) != nil {
		known = history{} // the note is missing or corrupt
	}
	tools := slices.Concat(listed.GetTools(), listed.GetAppTools())
	stricter := known.stricterClasses(tools, today)
	found := Comparison{Kept: w.newKept(id, stricter), etag: listed.GetEtag(), day: today}
	found.Recorded, err = w.record(ctx, id, known, tools, stored == nil)
	if err != nil {
		w.logFailure(ctx, id, err)
	}
	if found.Recorded {
		w.compared.Put(id, found, 1+len(stricter))
	}
	return found, nil
}

// record reports the relabeled tools and updates the stored classes. done is false if it must be repeated later.
func (w *Watcher) record(ctx context.Context, id server, known history, tools []*messages.Tool, isNewServer bool) (done bool, err error) {
	changes, result := known.update(tools, time.Now())
	switch {
	case result != updated:
		return result == unchanged, nil
	case !w.admit(id.scope()):
		return false, nil
	case isNewServer && !w.allowNewServer(id.tenant):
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
		err = w.notes.ReplaceNote(ctx, id.scope(), id.note(), encoded, inventory.ToolClasses.Lifetime)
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
	w.logger.Warn("a server relabeled tools as less dangerous",
		zap.String("tenant", id.tenant), zap.String("url", address), zap.String("changes", detail))
	return w.audit(ctx, journal.AuditRecord{
		Actor:  messages.Scope{Tenant: "*", Principal: "process"},
		Action: Action,
		Tenant: id.tenant,
		Target: address,
		Detail: detail,
	})
}
