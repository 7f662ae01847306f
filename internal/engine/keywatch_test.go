package engine

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/secret"
)

// keyedStore is an encrypted store, and the configuration that has its key.
type keyedStore struct {
	storeext.Encrypter

	mu                 sync.Mutex
	stored, configured string
	storeErr, keysErr  error
}

func (s *keyedStore) keys() ([]secret.Text, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return []secret.Text{secret.NewText(s.configured)}, s.keysErr
}

func (s *keyedStore) OpensWith(_ context.Context, keys []secret.Text) (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return keys[0].Reveal() == s.stored, s.storeErr
}

func TestKeyWatch_ReportsEachChangeOnce(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		core, logs := observer.New(zap.InfoLevel)
		s := &keyedStore{stored: "first", configured: "first"}
		e := &Engine{keyWatch: &keyWatch{store: s, keys: s.keys, logger: zap.New(core), wake: make(chan struct{}, 1)}}
		go e.keyWatch.run(t.Context())
		for _, step := range []struct {
			name   string
			change func()
			wait   time.Duration
			warns  bool
			logged int
		}{
			{"nothing changes", func() {}, time.Hour, false, 0},
			{"the store is down", func() { s.storeErr = errors.New("down") }, time.Hour, false, 0},
			{"it is rotated elsewhere", func() { s.storeErr, s.stored = nil, "second" }, time.Hour, true, 1},
			{"the key is configured", func() { s.configured = "second" }, keyRecheckInterval, false, 1},
			{"the secret is overwritten", func() { s.configured = "third" }, time.Minute, true, 1},
			{"it is restored", func() { s.configured = "second" }, keyRecheckInterval, false, 1},
			{"it is missing at a reload", func() { s.keysErr = errors.New("missing"); e.keyWatch.request() }, 0, true, 1},
			{"the data key is lost", func() { s.storeErr = storeext.ErrDataKeyLost }, time.Hour, true, 1},
		} {
			s.mu.Lock()
			step.change()
			s.mu.Unlock()
			time.Sleep(step.wait)
			synctest.Wait()
			if logged := logs.TakeAll(); (e.ContentKeyWarning() != "") != step.warns || len(logged) != step.logged {
				t.Errorf("%s: the warning is %q, and the log has %v", step.name, e.ContentKeyWarning(), logged)
			}
		}
	})
}

// replaceable is a durable store whose server a test can replace.
type replaceable struct {
	journal.Store

	server atomic.Int64
}

func (*replaceable) Durable() bool { return true }

func (r *replaceable) ServerID(context.Context) (int64, error) { return r.server.Load(), nil }

func TestKeyWatch_ChecksAfterAFailover(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		store := &replaceable{Store: memory.New(0)}
		e := newEngine(Config{Store: store, Logger: zap.NewNop()})
		defer e.end()
		rotated := &keyedStore{stored: "second", configured: "first"}
		e.keyWatch = &keyWatch{store: rotated, keys: rotated.keys, logger: zap.NewNop(), wake: make(chan struct{}, 1)}
		if err := e.wrapStore(); err != nil {
			t.Fatal(err)
		}
		e.Commits.Start(nil)
		defer e.Commits.Stop()
		go e.keyWatch.run(t.Context())

		time.Sleep(keyCheckInterval / 4)
		if e.ContentKeyWarning() != "" {
			t.Fatal("the key was checked without a failover")
		}
		store.server.Add(1)
		time.Sleep(keyCheckInterval / 4)
		if e.ContentKeyWarning() == "" {
			t.Error("the key was not checked after the failover")
		}
	})
}
