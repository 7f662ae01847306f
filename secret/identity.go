package secret

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"hash"
	"sync"
)

// Identities derives credential identities, which are keyed digests of the values. Under one
// key, equal values have equal identities. Without the key, an identity reveals nothing about
// its value.
type Identities struct {
	key []byte
	// macs holds idle HMAC states for key; nil in the zero value.
	macs *sync.Pool
}

// NewIdentities uses a key that all nodes share, so that they derive the same identities. If
// the key is zero, a random one is used.
func NewIdentities(key Text) Identities {
	if key.IsZero() {
		random := make([]byte, sha256.Size)
		_, _ = rand.Read(random)
		return Identities{key: random, macs: &sync.Pool{}}
	}
	return Identities{key: []byte(key.Reveal()), macs: &sync.Pool{}}
}

// Of returns a Credential that holds value and its identity.
func (i Identities) Of(value string) Credential {
	return Credential{Value: NewText(value), Identity: i.identity(value)}
}

func (i Identities) identity(value string) string {
	if i.macs == nil {
		i.macs = &sync.Pool{}
	}
	mac, reused := i.macs.Get().(hash.Hash)
	if !reused {
		mac = hmac.New(sha256.New, i.key)
	}
	defer i.macs.Put(mac)
	defer mac.Reset()
	mac.Write([]byte(value))
	return hex.EncodeToString(mac.Sum(nil)[:16])
}

// ofLine is like Of, but removes the line break after a one-line value. The identity is computed from the
// untrimmed value, because stored OAuth grants depend on that identity.
func (i Identities) ofLine(value string) Credential {
	return Credential{Value: NewText(trimLine(value)), Identity: i.identity(value)}
}
