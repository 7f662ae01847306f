package engine

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/secret"
)

const (
	keyCheckInterval = time.Minute
	// keyRecheckInterval applies after a check has failed, so that a repair takes effect soon.
	keyRecheckInterval = 5 * time.Second
)

// keyMismatch is shown by /readyz, which needs no authentication, so it names no secret or file.
const keyMismatch = "the configured content key does not open the store, so the next start will fail; " +
	"restore the key's value, or configure the key to which the store was rotated"

// keyWatch checks that an encrypted store would open again. A process reads its content key only when it starts, so it keeps
// working after the secret is overwritten, or after the store is rotated elsewhere. The operator must learn of that while the
// right value still exists. The methods accept the nil keyWatch, which is that of a store without a key.
type keyWatch struct {
	store storeext.Encrypter
	// keys is [Config.ContentKeys].
	keys   func() ([]secret.Text, error)
	logger *zap.Logger
	wake   chan struct{}
	// mismatches and wasLost hold the result of the last check that could read the store. Only run uses wasLost.
	mismatches atomic.Bool
	wasLost    bool
}

func newKeyWatch(config Config) *keyWatch {
	store, ok := storeext.InternalOf(config.Store).(storeext.Encrypter)
	if !ok || !store.Encryption().On {
		return nil
	}
	return &keyWatch{store: store, keys: config.ContentKeys, logger: config.Logger, wake: make(chan struct{}, 1)}
}

// run checks the key until ctx is done.
func (w *keyWatch) run(ctx context.Context) {
	if w == nil {
		return
	}
	for interval := keyCheckInterval; ; {
		select {
		case <-ctx.Done():
			return
		case <-w.wake:
		case <-time.After(interval):
		}
		interval = keyRecheckInterval
		if w.check(ctx) {
			interval = keyCheckInterval
		}
	}
}

// request makes the next check start now. It does not block.
func (w *keyWatch) request() {
	if w == nil {
		return
	}
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// check reports whether the configured keys open the store, and logs each change of that.
func (w *keyWatch) check(ctx context.Context) bool {
	var keys []secret.Text
	var keysErr error
	if w.keys != nil {
		keys, keysErr = w.keys()
	}
	fits, err := w.store.OpensWith(ctx, keys)
	if errors.Is(err, storeext.ErrDataKeyLost) {
		if !w.wasLost {
			w.logger.Error(err.Error())
		}
		w.wasLost = true
		return false
	}
	if err != nil {
		return false // the lease's renewal logs an outage
	}
	fits = fits && keysErr == nil
	mismatched := w.mismatches.Swap(!fits)
	switch {
	case !fits && !mismatched:
		w.logger.Error(keyMismatch, zap.Error(keysErr))
	case fits && (mismatched || w.wasLost):
		w.logger.Info("the configured content key opens the store again")
	}
	w.wasLost = false
	return fits
}

// refusal returns an error while the store rejects writes because it has lost its data key.
func (w *keyWatch) refusal() error {
	if w == nil || !w.store.Encryption().DataKeyLost {
		return nil
	}
	return storeext.ErrDataKeyLost
}

// ContentKeyWarning returns a text for the operator if the configured content key no longer opens the store, and otherwise "".
func (e *Engine) ContentKeyWarning() string {
	if e.keyWatch == nil || !e.keyWatch.mismatches.Load() {
		return ""
	}
	return keyMismatch
}
