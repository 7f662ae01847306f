package tokenstore

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	"github.com/psych-systems/psych-go/internal/core/plaintokens"
	"github.com/psych-systems/psych-go/internal/core/seal"
	"github.com/psych-systems/psych-go/secret"
)

// sealed is a store whose values are encrypted and bound to their keys.
type sealed struct {
	store Store
	// keys holds the decryption keys, the first of which also encrypts. It is never empty.
	keys []sealKey
}

// Seal wraps a store with encryption and takes ownership of it. Values are encrypted with
// XChaCha20-Poly1305 under a key derived from the secret, and bound to their record key so
// that they cannot be moved. URLs may be confidential, so keys contain only their SHA-256
// digest. Tenants, principals, names, versions and value lengths remain visible. Rollback
// of a whole record is not detected.
//
// New values are encrypted with the key argument. The former secrets only decrypt, and are needed until all of
// their records have been rewritten or deleted.
//
// Loading a value that cannot be decrypted returns [*Unreadable] and leaves it unchanged.
// It can still be listed and deleted. Its listed key may have the digest in place of the
// URL, which every method accepts.
//
// If store is from package sqlite or postgres and has been used without Seal, Seal first encrypts its records, so
// that users stay logged in. It therefore reads the database, and returns the store's error if that fails.
//
// Seal returns failure.SpecInvalid if a secret is shorter than 16 bytes.
func Seal(store Store, key secret.Text, former ...secret.Text) (Store, error) {
	keys := make([]sealKey, 0, 1+len(former))
	for i, secretKey := range append([]secret.Text{key}, former...) {
		derived, err := deriveSealKey(secretKey)
		if err != nil {
			if i > 0 {
				return nil, fmt.Errorf("former token key %d: %w", i, err)
			}
			return nil, err
		}
		keys = append(keys, derived)
	}
	if err := keys[0].sealPlainRows(store); err != nil {
		return nil, fmt.Errorf("cannot encrypt the plain records of the token store: %w", err)
	}
	return &sealed{store: store, keys: keys}, nil
}

// sealPlainRows encrypts the records that a SQL store has written without [Seal].
func (k sealKey) sealPlainRows(store Store) error {
	if wrapper, ok := store.(interface{ Unwrap() Store }); ok {
		return k.sealPlainRows(wrapper.Unwrap())
	}
	return plaintokens.SealRows(context.Background(), store, plaintokens.Sealing{
		URLPrefix:   digestPrefix,
		ValuePrefix: seal.Format,
		Seal: func(row plaintokens.Row) (string, []byte) {
			at := storedKey(Key{Owner: Owner{Tenant: row.Tenant, Principal: row.Principal, URL: row.URL}, Name: row.Name})
			return at.URL, k.seal(at, row.URL, row.Value)
		},
	})
}

func (s *sealed) Load(ctx context.Context, key Key) (Record, error) {
	record, err := s.store.Load(ctx, storedKey(key))
	if err != nil {
		return Record{}, callerError(err, key, nil)
	}
	if record.Version == 0 {
		return Record{}, nil
	}
	_, value, err := s.open(key, record.Value)
	if err != nil {
		return Record{}, err
	}
	return Record{Value: value, Version: record.Version}, nil
}

func (s *sealed) Swap(ctx context.Context, key Key, have uint64, value []byte, guards ...Guard) (uint64, error) {
	at := storedKey(key)
	version, err := s.store.Swap(ctx, at, have, s.keys[0].seal(at, key.URL, value), storedGuards(guards)...)
	return version, callerError(err, key, guards)
}

func (s *sealed) Delete(ctx context.Context, key Key, have uint64, guards ...Guard) error {
	return callerError(s.store.Delete(ctx, storedKey(key), have, storedGuards(guards)...), key, guards)
}

// List implements [Store]. It decrypts one value per URL to recover it, unless the caller specified the URL.
func (s *sealed) List(ctx context.Context, of Owner) ([]Key, error) {
	keys, err := s.store.List(ctx, Owner{Tenant: of.Tenant, Principal: of.Principal, URL: digest(of.URL)})
	if err != nil {
		return nil, err
	}
	urls := map[string]string{"": "", digest(of.URL): of.URL}
	for _, key := range keys {
		if url, known := urls[key.URL]; !known || (url != "" && url == key.URL) {
			if urls[key.URL], err = s.url(ctx, key); err != nil {
				return nil, err
			}
		}
	}
	for i, key := range keys {
		keys[i].URL = urls[key.URL]
	}
	return keys, nil
}

// Tenants implements [TenantLister].
func (s *sealed) Tenants(ctx context.Context) ([]string, error) { return Tenants(ctx, s.store) }

// url recovers a stored key's URL from its value. It returns the digest if the value is missing or unreadable.
func (s *sealed) url(ctx context.Context, key Key) (string, error) {
	record, err := s.store.Load(ctx, key)
	if err != nil {
		return "", err
	}
	if record.Version == 0 {
		return key.URL, nil // it was deleted since it was listed
	}
	url, _, err := s.open(key, record.Value)
	if _, unreadable := errors.AsType[*Unreadable](err); unreadable {
		return key.URL, nil
	}
	return url, err
}

func (s *sealed) Close() error { return s.store.Close() }

// open decrypts a stored value, trying each key.
func (s *sealed) open(key Key, stored []byte) (url string, value []byte, err error) {
	at := storedKey(key)
	for _, key := range s.keys {
		if url, value, ok := key.open(at, stored); ok {
			return url, value, nil
		}
	}
	return "", nil, &Unreadable{Key: key}
}

// storedKey returns the key that the wrapped store sees.
func storedKey(key Key) Key {
	key.URL = digest(key.URL)
	return key
}

func storedGuards(guards []Guard) []Guard {
	stored := make([]Guard, len(guards))
	for i, guard := range guards {
		stored[i] = Guard{storedKey(guard.Key), guard.Version}
	}
	return stored
}

// callerError replaces the stored key in a [*Conflict] with the caller's key or guard key.
func callerError(err error, key Key, guards []Guard) error {
	var conflict *Conflict
	if !errors.As(err, &conflict) {
		return err
	}
	for _, guard := range guards {
		if conflict.Key == storedKey(guard.Key) && conflict.Key != storedKey(key) {
			key = guard.Key
		}
	}
	return &Conflict{Key: key, Have: conflict.Have, Actual: conflict.Actual}
}

// Unreadable reports a value that is corrupt, was moved, or was encrypted with another
// key. The record still exists. Add the right key as a former key, or replace the record.
type Unreadable struct{ Key Key }

func (u *Unreadable) Error() string {
	return fmt.Sprintf("cannot decrypt record %.80q of tenant %.80q: it is corrupt or was encrypted with another token key; the record was not modified", u.Key.Name, u.Key.Tenant)
}

// digestPrefix marks a digest. No MCP server URL starts with it.
const digestPrefix = "sha256:"

// sealKey seals and opens values. The plaintext is the URL's length as a uvarint, the URL and the
// value.
type sealKey struct{ key seal.Key }

func deriveSealKey(from secret.Text) (sealKey, error) {
	key, err := seal.Derive(from, seal.TokenRecords)
	return sealKey{key}, err
}

// seal encrypts a value and binds it to the record key under which it is stored.
func (k sealKey) seal(at Key, url string, value []byte) []byte {
	plain := binary.AppendUvarint(make([]byte, 0, binary.MaxVarintLen64+len(url)+len(value)), uint64(len(url)))
	plain = append(append(plain, url...), value...)
	return k.key.Seal(plain, at.Tenant, at.Principal, at.URL, at.Name)
}

// open decrypts a stored value. It fails unless k encrypted the value for the same record key.
func (k sealKey) open(at Key, stored []byte) (url string, value []byte, ok bool) {
	plain, ok := k.key.Open(stored, at.Tenant, at.Principal, at.URL, at.Name)
	if !ok {
		return "", nil, false
	}
	length, read := binary.Uvarint(plain)
	if read <= 0 || length > uint64(len(plain)-read) { //nolint:gosec // G115: read is at most the length of plain
		return "", nil, false
	}
	rest := plain[read:]
	return string(rest[:length]), rest[length:], true
}

// digest returns the stored form of a URL, its SHA-256 digest. If url is empty or already a digest, it is
// returned unchanged.
func digest(url string) string {
	if url == "" || isDigest(url) {
		return url
	}
	sum := sha256.Sum256([]byte(url))
	return digestPrefix + hex.EncodeToString(sum[:])
}

func isDigest(url string) bool {
	text, marked := strings.CutPrefix(url, digestPrefix)
	return marked && len(text) == hex.EncodedLen(sha256.Size) && strings.Trim(text, "0123456789abcdef") == ""
}
