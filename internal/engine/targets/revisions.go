package targets

import (
	"sync"
	"time"

	"github.com/psych-systems/psych-go/messages"
)

const (
	// maxRevisions limits the number of keys in the revisions cache. When the cache is full, it is simply cleared. That
	// costs little: the next connection to an older server just sends one unnecessary probe.
	maxRevisions = 10_000
	// revisionTTL is how long an HTTP server's revision is cached. A server that was silent during an outage looks like
	// an older one that ignores the probe, and would otherwise never be probed again.
	revisionTTL = 24 * time.Hour
)

// revisions maps each pool key to the MCP protocol revision that its server last negotiated. It is only a hint: if the
// server has changed since, the next connection negotiates another revision.
type revisions struct {
	mu    sync.Mutex
	known map[messages.PoolKey]knownRevision
}

type knownRevision struct {
	revision string
	learned  time.Time
}

// get returns the key's revision, or "". That of a stdio server does not expire, because a probe may crash its process.
func (r *revisions) get(key messages.PoolKey) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	known := r.known[key]
	if key.Transport() != messages.TransportStdio && time.Since(known.learned) > revisionTTL {
		delete(r.known, key)
		return ""
	}
	return known.revision
}

// set stores the key's revision. A session that starts from a cached revision sends no probe, so storing the same
// revision again does not extend its lifetime.
func (r *revisions) set(key messages.PoolKey, revision string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.known[key].revision == revision {
		return
	}
	if r.known == nil || len(r.known) >= maxRevisions {
		r.known = map[messages.PoolKey]knownRevision{}
	}
	r.known[key] = knownRevision{revision: revision, learned: time.Now()}
}
