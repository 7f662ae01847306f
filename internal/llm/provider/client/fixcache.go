package client

import (
	"crypto/sha256"
	"strconv"
	"sync"
	"time"
)

const (
	// fixCacheSize is the maximum number of entries.
	fixCacheSize = 1 << 15
	// fixCacheTTL is how long an entry is kept. Entries expire because a provider can change the model behind an ID.
	fixCacheTTL = 24 * time.Hour
)

type key [sha256.Size]byte

// with returns the SHA-256 hash of k and fields, as a new key. The computation must never change, because such a hash
// is part of each stored model.Part.Origin.
func (k key) with(fields ...string) key {
	input := append(make([]byte, 0, 256), k[:]...) // most inputs fit on the stack
	for _, field := range fields {
		input = append(strconv.AppendInt(input, int64(len(field)), 10), ':')
		input = append(input, field...)
	}
	return sha256.Sum256(input)
}

// learnedFixes is one entry of a [fixCache]. An entry for a model holds the quirks and limits that its requests need.
// An entry for a tool, a piece of provider state or an image or file has only a reason, which says why requests must
// omit it.
type learnedFixes struct {
	quirks      Quirk
	outputLimit int
	// imageEdge limits the width and height of an image, in pixels, and maxMedia the number of images and files in a
	// request. 0 means no limit.
	imageEdge, maxMedia int
	reason              string
	// descriptions is set only under a [session.descriptionsKey].
	descriptions descriptionEvidence
}

type entry struct {
	learnedFixes
	expires time.Time
}

// fixCache holds what the client has learned from rejections. An entry that expires or is evicted is learned again at the
// cost of a rejected request. Erasing a tenant does not clear its entries, because their keys are digests and they expire
// within a day.
type fixCache struct {
	mu      sync.RWMutex
	entries map[key]entry
}

func (m *fixCache) get(k key) learnedFixes {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if found, ok := m.entries[k]; ok && time.Now().Before(found.expires) {
		return found.learnedFixes
	}
	return learnedFixes{}
}

func (m *fixCache) put(k key, learned learnedFixes) { m.putFor(k, learned, fixCacheTTL) }

func (m *fixCache) putFor(k key, learned learnedFixes, ttl time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.entries == nil {
		m.entries = map[key]entry{}
	}
	for victim := range m.entries {
		if len(m.entries) < fixCacheSize {
			break
		}
		delete(m.entries, victim)
	}
	m.entries[k] = entry{learned, time.Now().Add(ttl)}
}
