package targets

import (
	"sync"

	"github.com/psych-systems/psych-go/messages"
)

// maxRevisions limits the cache. A full cache is cleared, which costs each key one more request when it next
// connects.
const maxRevisions = 10_000

// revisions caches the protocol revision that each key's server last negotiated. If the server has changed
// since, connecting negotiates again.
type revisions struct {
	mu    sync.Mutex
	known map[messages.PoolKey]string
}

func (r *revisions) get(key messages.PoolKey) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.known[key]
}

func (r *revisions) set(key messages.PoolKey, revision string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.known == nil || len(r.known) >= maxRevisions {
		r.known = map[messages.PoolKey]string{}
	}
	r.known[key] = revision
}
