package simulation

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/tokenstore"
)

// apiKey is a user's only secret. Depending on the server, it is an API key, a client's secret or a workload's assertion.
type apiKey struct {
	owner *user
	// name identifies the key in a tool list, where the runtime would redact its value.
	name, value string
	createdAt   time.Time
	// rotatedAt is when the key was replaced, or zero.
	rotatedAt time.Time
	// isDisabled means that the issuer rejects the key. A server still accepts it as an API key.
	isDisabled bool
}

// hasExpired allows for the overlap with which keys are normally rotated.
func (k *apiKey) hasExpired() bool {
	return !k.rotatedAt.IsZero() && time.Since(k.rotatedAt) > time.Minute
}

// rotateKey gives a user a new key. The caller holds the lock.
func (w *world) rotateKey(u *user) {
	if u.key != nil {
		u.key.rotatedAt = time.Now()
	}
	u.key = &apiKey{owner: u, name: w.unique("key"), value: w.unique("the-long-secret-key-"), createdAt: time.Now()}
	w.keys[u.key.value] = u.key
}

func (w *world) userOf(scope messages.Scope) *user {
	return w.users[slices.IndexFunc(w.users, func(u *user) bool { return u.Scope == scope })]
}

// secrets resolves every name to the user's key.
type secrets struct{ *world }

// Resolve implements [secret.Resolver].
func (s secrets) Resolve(_ context.Context, scope messages.Scope, _ string) (secret.Credential, error) {
	if s.isDown(secretsDown) {
		return secret.Credential{}, secret.ErrUnavailable
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return harness.Identities.Of(s.userOf(scope).key.value), nil
}

// flakyTokenStore adds the faults to the token store that all processes share.
type flakyTokenStore struct {
	tokenstore.Store
	w *world
}

var errStoreDown = fmt.Errorf("the simulated store is down: %w", tokenstore.ErrAway)

// pause delays an operation if the store is slow.
//
// A session holds a mutex while it saves or deletes its record, and virtual time stands still while any goroutine waits for
// a mutex. A delay would then never end, so the records of sessions get none.
func (s flakyTokenStore) pause(name string) {
	if !strings.Contains(name, " session/") {
		s.w.pause(slowStore)
	}
}

// read performs an operation, unless a fault prevents it.
func (s flakyTokenStore) read(ctx context.Context, name string, operation func() error) error {
	s.pause(name)
	if err := ctx.Err(); err != nil {
		return err
	}
	if s.w.isDown(storeDown) || s.w.sometimes(storeErrors, 25) {
		s.w.log("store: %.20s fails", name)
		return errStoreDown
	}
	err := operation()
	s.pause(name)
	return err
}

// write is like read, but may also lose the response to an operation that has taken effect.
func (s flakyTokenStore) write(ctx context.Context, name string, operation func() error) error {
	err := s.read(ctx, name, func() error {
		err := operation()
		s.w.log("store: %.20s returns %v", name, err)
		return err
	})
	if err == nil && s.w.sometimes(lostStoreResponse, 12) {
		s.w.log("store: the response to %.20s is lost", name)
		return errStoreDown
	}
	return err
}

// Load implements [tokenstore.Store].
func (s flakyTokenStore) Load(ctx context.Context, key tokenstore.Key) (found tokenstore.Record, err error) {
	err = s.read(ctx, "load "+key.Name, func() (err error) {
		found, err = s.Store.Load(ctx, key)
		return err
	})
	return found, err
}

// List implements [tokenstore.Store].
func (s flakyTokenStore) List(ctx context.Context, owner tokenstore.Owner) (keys []tokenstore.Key, err error) {
	err = s.read(ctx, "list", func() (err error) {
		keys, err = s.Store.List(ctx, owner)
		return err
	})
	return keys, err
}

// Swap implements [tokenstore.Store].
func (s flakyTokenStore) Swap(ctx context.Context, key tokenstore.Key, have uint64, value []byte, guards ...tokenstore.Guard) (uint64, error) {
	var version uint64
	err := s.write(ctx, "swap "+key.Name, func() (err error) {
		version, err = s.Store.Swap(ctx, key, have, value, guards...)
		return err
	})
	if err == errStoreDown {
		s.noteFailedSwap(key)
		return 0, err
	}
	return version, err
}

// Delete implements [tokenstore.Store].
func (s flakyTokenStore) Delete(ctx context.Context, key tokenstore.Key, have uint64, guards ...tokenstore.Guard) error {
	return s.write(ctx, "delete "+key.Name, func() error { return s.Store.Delete(ctx, key, have, guards...) })
}

// noteFailedSwap marks the grants that a failed write may cost their user.
func (s flakyTokenStore) noteFailedSwap(key tokenstore.Key) {
	isClaim := strings.HasPrefix(key.Name, "owner/")
	isOutage := s.w.isDown(storeDown)
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	for _, g := range s.w.issuer.grants {
		if g.owner.Tenant != key.Tenant || g.owner.Principal != key.Principal || g.server.url != key.URL {
			continue
		}
		if isClaim {
			g.claimWriteFailed = true
		} else if isOutage {
			g.tokenWriteFailed = true
		}
	}
}

// run is what the journal shows of a caller. A conversation appears as one Run, which each follow-up starts again.
type run struct {
	id        string
	isRunning bool
	changedAt time.Time
}

func (r *run) summary() journal.Summary {
	summary := journal.Summary{RunID: r.id, ChangedAt: r.changedAt}
	summary.Status = journal.Status(journal.StateCompleted)
	if r.isRunning {
		summary.Status = journal.StatusRunning
	}
	return summary
}

// runJournal shows the callers as Runs, because a connection closes a private session if the journal has no Run that needs it.
type runJournal struct {
	journal.Store
	journal.Searcher
	w *world
}

func newRunJournal(w *world) runJournal {
	return runJournal{Store: w.journal, Searcher: w.journal.(journal.Searcher), w: w}
}

// Unwrap gives the runtime access to the store's other features.
func (j runJournal) Unwrap() journal.Store { return j.Store }

func (j runJournal) find(id string) (summary journal.Summary, found bool) {
	j.w.mu.Lock()
	defer j.w.mu.Unlock()
	if r := j.w.runs[id]; r != nil {
		return r.summary(), true
	}
	return journal.Summary{}, false
}

// Runs implements [journal.Store].
func (j runJournal) Runs(ctx context.Context, query journal.Query) ([]journal.Summary, error) {
	if summary, found := j.find(query.RunID); found {
		return []journal.Summary{summary}, nil
	}
	return j.Store.Runs(ctx, query)
}

// Search implements [journal.Searcher].
func (j runJournal) Search(ctx context.Context, filter journal.Filter) ([]journal.RunInfo, error) {
	if summary, found := j.find(filter.Conversation); found {
		return []journal.RunInfo{{Summary: summary}}, nil
	}
	return j.Searcher.Search(ctx, filter)
}
