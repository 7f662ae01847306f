package tokenstore

import (
	"context"
	"errors"
	"fmt"

	"github.com/psych-systems/psych-go/internal/base/backoff"
)

// Owner identifies who a record belongs to. Different owners share no records.
type Owner struct {
	// Tenant is never empty.
	Tenant string
	// Principal is "" for tenant-wide records.
	Principal string
	// URL is the MCP server's canonical URL, or "" for records not tied to a server.
	URL string
}

// Key names one record of an owner.
type Key struct {
	Owner
	// Name is required and starts with the record's type, such as "grant/" or "client/". It is
	// not encrypted and must contain no secret.
	Name string
}

// Check returns [ErrKey] if the tenant or name is empty. Stores call it first.
func (k Key) Check() error {
	if k.Tenant == "" || k.Name == "" {
		return ErrKey
	}
	return nil
}

// Record is a value at a version. The zero value is no record.
type Record struct {
	Value []byte
	// Version exceeds the version of every earlier completed write, under any key. Versions
	// are never reused, even after deletion. 0 means that the record does not exist.
	Version uint64
}

// Guard makes a change conditional on another record's version. Version 0 requires that
// the record does not exist.
type Guard struct {
	Key     Key
	Version uint64
}

// Check returns [ErrKey] if the key or a guard's key is invalid. Stores call it first.
func Check(key Key, guards []Guard) error {
	for _, guard := range guards {
		if err := guard.Key.Check(); err != nil {
			return err
		}
	}
	return key.Check()
}

// Store stores records. Implementations are safe for concurrent use, and persistent ones
// for use by several processes. After an error other than [*Conflict], a change may or may
// not have been applied; load the record to find out.
type Store interface {
	// Load returns the record of a key, and the zero Record when there is none. The
	// caller owns the value.
	Load(ctx context.Context, key Key) (Record, error)
	// Swap atomically replaces a record with a copy of value, and returns the new version once it is durable.
	// The have argument is the version that the record must currently have; 0 means that it must not exist. If
	// that version does not match, Swap returns a [*Conflict] for the record. Otherwise it returns one for the
	// first guard that fails, if any.
	Swap(ctx context.Context, key Key, have uint64, value []byte, guards ...Guard) (version uint64, err error)
	// Delete removes a record. The have argument is the version that the record must currently have; 0 accepts
	// any version. Delete returns [*Conflict] if the version differs. A missing record is not an error. Guards
	// work as in Swap.
	Delete(ctx context.Context, key Key, have uint64, guards ...Guard) error
	// List returns the matching keys in any order. Tenant is required; an empty Principal or
	// URL matches all. The keys are valid for Load, Swap and Delete.
	List(ctx context.Context, of Owner) ([]Key, error)
	// Close closes the store. Later calls, except Close, return [ErrClosed].
	Close() error
}

// ErrKey reports an incomplete key or owner.
var ErrKey = errors.New("a stored record needs a tenant and a name")

// ErrAway reports that the store is temporarily unavailable.
var ErrAway = backoff.ErrTokenStore

// ErrClosed reports use of a closed store.
var ErrClosed = errors.New("the token store is closed")

// Conflict reports a concurrent modification. The caller must reload the record.
type Conflict struct {
	// Key identifies the record or guard whose version did not match.
	Key          Key
	Have, Actual uint64
}

func (c *Conflict) Error() string {
	return fmt.Sprintf("record %.80q of tenant %.80q was modified concurrently: its version is %d, expected %d", c.Key.Name, c.Key.Tenant, c.Actual, c.Have)
}
