package storedspec

import (
	"crypto/sha256"
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"weak"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/specbridge"
	"github.com/psych-systems/psych-go/spec"
)

// key holds a result's owner, and everything on which the result depends.
type key struct {
	owner membudget.Scope
	// digest is computed from the text, so a record cannot select another text by the hash that it claims.
	digest      [sha256.Size]byte
	outputOrder string
	origin      specbridge.Origin
}

// result is the outcome of decoding one Spec. The fields after isDone are set once.
type result struct {
	once   sync.Once
	isDone atomic.Bool

	version spec.Version
	bytes   int64
	err     error
}

func (r *result) fill(k key, definition []byte) {
	r.err = errors.New("decoding it has panicked") // the other callers must not get a zero Version without an error
	decoded, bytes, err := specbridge.Decode(definition, k.outputOrder, k.origin)
	r.version, _ = decoded.(spec.Version)
	r.bytes = bytes
	r.err = err
	r.isDone.Store(true)
}

// index finds the results that a caller or a budget's cache holds, also for a caller that has no budget. It keeps none
// of them in memory, so it needs no limit of its own.
var index = struct {
	sync.Mutex
	results map[key]weak.Pointer[result]
}{results: map[key]weak.Pointer[result]{}}

// resultFor returns the result for a key, which may not be filled yet.
func resultFor(k key) *result {
	index.Lock()
	defer index.Unlock()
	if found := index.results[k].Value(); found != nil {
		return found
	}
	added := &result{}
	index.results[k] = weak.Make(added)
	runtime.AddCleanup(added, forget, k)
	return added
}

// forget removes the key of a result that the garbage collector has freed, unless a new result has taken its place.
func forget(k key) {
	index.Lock()
	defer index.Unlock()
	if index.results[k].Value() == nil {
		delete(index.results, k)
	}
}
