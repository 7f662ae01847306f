// Package storedspec decodes the Specs that the runtime has stored. All code that reads one comes here, because
// [spec.Parse] repeats the work of publication, which can allocate a thousand times a Spec's size.
//
// Callers that need the same text for the same owner share one result, which is immutable. It stays in the cache of the
// memory budget, within that cache's limits. Tenants share no results, so one cannot tell from the speed of a read what
// another has stored.
package storedspec

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"sync"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/specbridge"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// OfRun returns the Version with which a Run started. It fails with a [failure.SpecInvalid] if the Spec is corrupt, and
// with the context's error if that ends during a wait for memory. subject starts the error message, as in "the Spec of
// run 7".
func OfRun(ctx context.Context, subject string, started *journal.RunStarted) (spec.Version, error) {
	owner := membudget.Scope{Tenant: started.Scope.Tenant}
	if started.Draft { // it is the user's own text, so their erasure must drop it
		owner.Principal = started.Scope.Principal
	}
	digest := sha256.Sum256(started.Definition)
	origin := specbridge.Altered
	if hex.EncodeToString(digest[:]) == started.Version {
		origin = specbridge.Intact
	}
	return decode(ctx, subject, key{owner, digest, started.OutputOrder, origin}, started.Definition)
}

// Published returns the Version of a Spec that was published for a tenant, and fails like [OfRun]. outputOrder is "" if
// definition already has that order.
func Published(ctx context.Context, tenant, name string, definition []byte, outputOrder string) (spec.Version, error) {
	k := key{membudget.Scope{Tenant: tenant}, sha256.Sum256(definition), outputOrder, specbridge.Published}
	return decode(ctx, "the stored Spec "+name, k, definition)
}

func decode(ctx context.Context, subject string, k key, definition []byte) (spec.Version, error) {
	shared := resultFor(k)
	account := membudget.From(ctx)
	if !shared.isDone.Load() {
		// Each caller takes its memory before it joins the work. If only the first did, the others would hold the memory
		// of their records while the first waited for it, which could deadlock.
		//
		// Cancelling or deciding a Run needs its Spec, and must not wait for the memory that Runs use.
		defer account.ForOutline()()
		defer membudget.Mark(ctx)()
		need := workingBytes(definition, k.outputOrder)
		if err := account.Charge(ctx, need); err != nil {
			return spec.Version{}, err
		}
		shared.once.Do(func() {
			if account == nil && need > maxConcurrentUncharged {
				uncharged.Lock()
				defer uncharged.Unlock()
			}
			shared.fill(k, definition)
		})
	}
	if shared.err != nil {
		message := fmt.Sprintf("%s is corrupt, or needs a newer release: %v", subject, shared.err)
		return spec.Version{}, failure.New(failure.KindSpecInvalid, message, shared.err)
	}
	cache := membudget.Cache[key, *result]{Budget: account.Budget()}
	if _, found := cache.Get(k.owner, k); !found {
		cache.Put(k.owner, k, shared, shared.bytes+int64(len(k.outputOrder)))
	}
	return shared.version, nil
}

// Some callers, such as the registry, have no memory account. Those that need more than maxConcurrentUncharged bytes hold
// uncharged while they decode, so that only one of them at a time is outside the budget.
var uncharged sync.Mutex

const maxConcurrentUncharged = 1 << 20

// workingBytes estimates the most memory that decoding holds at one time.
func workingBytes(definition []byte, outputOrder string) int64 {
	const perByte, perValue = 16, 256
	values := bytes.Count(definition, []byte{','})
	return perByte*int64(len(definition)+len(outputOrder)) + perValue*int64(values)
}
