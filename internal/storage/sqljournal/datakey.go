package sqljournal

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/seal"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/storage/processes"
	"github.com/psych-systems/psych-go/internal/storage/schemaversion"
	"github.com/psych-systems/psych-go/secret"
)

// An encrypted store has one random data key, which seals its values and keys its digests. The operator's content key
// only encrypts that key. So a rotation rewrites one row, and no process can write with a key that is about to be retired.
// The row is a note, which backups and copies include.

// storedKey is the value of the note [inventory.DataKey].
type storedKey struct {
	// Key is the data key, sealed with a content key.
	Key []byte `json:"key"`
	// Converted is set once no plain row remains. It is an empty value, sealed with the data key.
	Converted []byte `json:"converted,omitempty"`
}

// keyring holds what a store needs to rewrite its storedKey.
type keyring struct {
	dataKey secret.Text
	// contentKeys starts with the current key.
	contentKeys []seal.Key
	// unfit is the result of [CheckNewKey] for the current key.
	unfit error
	// verified is the last stored row that was found to hold dataKey. It is nil until an encrypted store has been unlocked.
	verified atomic.Pointer[[]byte]
	// isLost means that the stored row did not hold dataKey when it was last read.
	isLost atomic.Bool
}

const (
	minKeyBytes = 16
	// conversionPoll is how often a process checks whether another has finished the conversion.
	conversionPoll = 5 * time.Second
)

// Opening describes how a store is being opened.
type Opening struct {
	// Keys starts with the current content key. It is empty if there is none.
	Keys []secret.Text
	// IsMarked means that the stored schema version has the mark [schemaversion.Encrypted].
	IsMarked bool
	// Migrates means that a store which is not encrypted yet becomes so. Otherwise such a store ignores Keys.
	Migrates bool
}

// CheckKeys fails if one of the content keys is too short.
func CheckKeys(keys []secret.Text) error {
	for _, key := range keys {
		if len(key.Reveal()) < minKeyBytes {
			return unusable(fmt.Sprintf("a content key must have at least %d bytes; generate one with openssl rand -base64 32", minKeyBytes))
		}
	}
	return nil
}

// CheckNewKey fails for a content key that may open a store, but must not become a store's key. A YAML block keeps the line break
// after a key, and a reference to a file drops it. So a key with white space would stop fitting when an operator moves it.
func CheckNewKey(key secret.Text) error {
	if strings.TrimSpace(key.Reveal()) != key.Reveal() {
		return unusable("the content key starts or ends with white space, such as the line break of a YAML block or a file; remove that")
	}
	return CheckKeys([]secret.Text{key})
}

func deriveContentKeys(keys []secret.Text) ([]seal.Key, error) {
	return seal.DeriveAll(keys, "psych-go data key 1")
}

// Unlock makes s encrypt its content, if it has a content key. It fails if s is encrypted and none of the keys fits.
// Call it before s is used.
func Unlock(ctx context.Context, s *Store, opening Opening) error {
	if err := s.unlock(ctx, opening); err != nil || s.sealing == nil {
		return err
	}
	_, err := internal{s}.OpensWith(ctx, nil) // from now on, each write verifies the data key
	return err
}

func (s *Store) unlock(ctx context.Context, opening Opening) (err error) {
	if len(opening.Keys) == 0 {
		if opening.IsMarked {
			return errNoKey
		}
		return nil
	}
	s.keys.unfit = CheckNewKey(opening.Keys[0])
	s.keys.contentKeys, err = deriveContentKeys(opening.Keys)
	if err != nil {
		return err
	}
	if !opening.IsMarked && opening.Migrates {
		return s.encrypt(ctx)
	}
	stored, err := s.readKey(ctx)
	switch {
	case err != nil:
		return err
	case stored != nil:
		return s.useKey(stored)
	case opening.IsMarked:
		return errNoKeyRow
	default:
		return nil
	}
}

// ErrUnusableKey is the cause of the error for a store that does not open because of its content key.
var ErrUnusableKey = errors.New("the content key cannot be used")

var (
	errNoKey    = unusable("the store is encrypted, and this process has no content key; set secrets.content_key, or call OpenEncrypted in Go")
	errNoKeyRow = unusable("the store is encrypted, but its table notes has lost the row " + inventory.DataKey.Name() + "; restore that row from a backup")
)

func unusable(message string) error {
	return failure.New(failure.KindSpecInvalid, message, ErrUnusableKey)
}

// queryKeyRow returns the value of the note [inventory.DataKey], or nil.
func queryKeyRow(ctx context.Context, q Querier) (row []byte, err error) {
	err = q.Query(ctx, Into(&row), selectNotePortably, "", "", inventory.DataKey.Name(), int64(0))
	return row, err
}

// queryKey returns the stored key, or nil.
func queryKey(ctx context.Context, q Querier) (*storedKey, error) {
	row, err := queryKeyRow(ctx, q)
	if err != nil {
		return nil, err
	}
	return decodeKey(row)
}

// decodeKey returns nil for nil.
func decodeKey(row []byte) (*storedKey, error) {
	if row == nil {
		return nil, nil
	}
	var stored storedKey
	if json.Unmarshal(row, &stored) != nil {
		return nil, unusable("the row " + inventory.DataKey.Name() + " of the store's table notes is damaged; restore it from a backup")
	}
	return &stored, nil
}

func (s *Store) readKey(ctx context.Context) (stored *storedKey, err error) {
	err = s.db.Read(ctx, func(ctx context.Context, q Querier) (err error) {
		stored, err = queryKey(ctx, q)
		return err
	})
	return stored, err
}

// open returns the data key and the index of the content key that decrypts it, which is -1 if none does.
func (k *storedKey) open(contentKeys []seal.Key) (dataKey secret.Text, index int) {
	for i, contentKey := range contentKeys {
		if plain, fits := contentKey.Open(k.Key); fits {
			return secret.NewText(string(plain)), i
		}
	}
	return secret.Text{}, -1
}

// useKey decrypts the data key, and sets s.sealing.
func (s *Store) useKey(stored *storedKey) (err error) {
	dataKey, index := stored.open(s.keys.contentKeys)
	if index < 0 {
		return unusable("the store is encrypted with another content key; use that key, and during a rotation list it in secrets.former_content_keys")
	}
	s.keys.dataKey = dataKey
	s.needsFormerKey.Store(index > 0)
	if s.sealing, err = newSealing(dataKey); err != nil {
		return err
	}
	s.sealing.converting.Store(!s.sealing.isConverted(stored))
	return nil
}

// useNewKey is [Store.useKey] for a new data key, which it does not store.
func (s *Store) useNewKey() error {
	if s.keys.unfit != nil {
		return s.keys.unfit
	}
	return s.useKey(&storedKey{Key: s.keys.contentKeys[0].Seal([]byte(rand.Text() + rand.Text()))})
}

func (k *Sealing) isConverted(stored *storedKey) bool {
	_, ok := k.values.Open(stored.Converted, "converted")
	return ok
}

// keyStatement returns the statement that stores the data key, encrypted with the current content key.
func (s *Store) keyStatement(isConverted bool) Statement {
	stored := storedKey{Key: s.keys.contentKeys[0].Seal([]byte(s.keys.dataKey.Reveal()))}
	if isConverted {
		stored.Converted = s.sealing.values.Seal(nil, "converted")
	}
	value, _ := json.Marshal(stored) // bytes always encode
	return Statement{replaceNote, []any{"", "", inventory.DataKey.Name(), value, int64(math.MaxInt64)}}
}

func (s *Store) writeKey(ctx context.Context, tx Tx, isConverted bool) error {
	return ExecAll(ctx, tx, []Statement{s.keyStatement(isConverted)})
}

// encrypt gives a store its data key, unless another process has just done so, and closes it to processes without one.
func (s *Store) encrypt(ctx context.Context) error {
	if err := s.awaitKeylessProcesses(ctx); err != nil {
		return err
	}
	return s.maintain(ctx, func(ctx context.Context, tx Tx) error {
		stored, err := queryKey(ctx, tx)
		if err != nil {
			return err
		}
		if err := ExecAll(ctx, tx, Fence(s.db.Dialect())); err != nil {
			return err
		}
		if stored != nil {
			return s.useKey(stored)
		}
		if err := s.useNewKey(); err != nil {
			return err
		}
		isUsed, err := hasContent(ctx, tx)
		if err != nil {
			return err
		}
		s.sealing.converting.Store(isUsed)
		if err := s.convertUnknownOutcomes(ctx, tx); err != nil {
			return err
		}
		return s.writeKey(ctx, tx, !isUsed)
	})
}

// awaitKeylessProcesses fails if a process serves the store before it is encrypted. That process could not read what
// this one writes.
func (s *Store) awaitKeylessProcesses(ctx context.Context) error {
	read := func(ctx context.Context) ([]storeext.Lease, error) {
		leases, leasesErr := internal{s}.Leases(ctx)
		stored, keyErr := s.readKey(ctx)
		if stored != nil { // a process with the key has started meanwhile
			return nil, nil
		}
		return leases, errors.Join(leasesErr, keyErr)
	}
	alive, err := processes.Live(ctx, read, func() { schemaversion.Report(ctx, "waiting for the lease of a stopped process to expire") })
	if len(alive) == 0 {
		return err
	}
	return failure.New(failure.KindBusy, "cannot start to encrypt the store while a process without the content key uses it; "+
		"stop every process, and then start them with the key", nil)
}

// hasContent reports whether any table with a sealed column has a row.
func hasContent(ctx context.Context, q Querier) (bool, error) {
	for _, column := range leadingColumns {
		rows, err := Collect(ctx, q, Value[int], `SELECT 1 FROM `+column.qualifiedTable()+` LIMIT 1`)
		if err != nil || len(rows) > 0 {
			return true, err
		}
	}
	return false, nil
}

// watchConversion starts a goroutine that makes this process reject plain rows once another has converted the last one.
func (s *Store) watchConversion(ctx context.Context) (stop func()) {
	if !s.sealing.isConverting() {
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan struct{})
	go func() {
		defer close(done)
		// A read in flight may have fetched a row just before its conversion, so the change waits for one more interval.
		isConverted := false
		for backoff.Sleep(ctx, conversionPoll) == nil {
			if isConverted {
				s.sealing.converting.Store(false)
				return
			}
			stored, _ := s.readKey(ctx) // the next poll retries
			isConverted = stored != nil && s.sealing.isConverted(stored)
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

var _ storeext.Encrypter = internal{}

// Encryption implements [storeext.Encrypter].
func (s internal) Encryption() storeext.Encryption {
	return storeext.Encryption{
		On:          s.sealing != nil,
		Converting:  s.sealing.isConverting(),
		FormerKey:   s.needsFormerKey.Load(),
		DataKeyLost: s.keys.isLost.Load(),
	}
}
