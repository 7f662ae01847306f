package sqljournal

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"strings"
	"sync/atomic"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/seal"
	"github.com/psych-systems/psych-go/secret"
)

const (
	// sealedMagic starts every sealed value. Six bytes that depend on the data key follow it, so that no file from
	// before the key can be mistaken for a sealed one. Both lengths are multiples of 3, which gives the base64 form a
	// fixed start too.
	sealedMagic = "\xff\x00\xe5"
	markerBytes = len(sealedMagic) + 6
	// keyedMark starts a keyed digest.
	keyedMark = "~"
)

// Sealing encrypts the values of a store, and replaces the digests of its content by keyed ones. The nil Sealing is
// that of a store without a content key, and changes nothing.
type Sealing struct {
	values    seal.Key
	digestKey []byte
	// marker starts each sealed value, and textMarker each one in a TEXT column, which holds it in base64.
	marker     []byte
	textMarker string
	// overhead is the number of bytes that sealing adds to a value.
	overhead int
	// converting is set while the store may have rows from before its key. They are readable only until then.
	converting atomic.Bool
}

// SealingOf returns the Sealing of s, for the writers of the two dialects.
func SealingOf(s *Store) *Sealing { return s.sealing }

func newSealing(dataKey secret.Text) (*Sealing, error) {
	values, err := seal.Derive(dataKey, "psych-go content values 1")
	if err != nil {
		return nil, err
	}
	k := &Sealing{values: values, digestKey: []byte(dataKey.Reveal())}
	k.marker = append([]byte(sealedMagic), k.mac("marker")...)[:markerBytes]
	k.textMarker = base64.StdEncoding.EncodeToString(k.marker)
	k.overhead = markerBytes + len(values.Seal(nil))
	return k, nil
}

func (k *Sealing) isConverting() bool { return k != nil && k.converting.Load() }

// seal encrypts a value of a column. The parameter row identifies its row, so that the value cannot be read elsewhere.
func (k *Sealing) seal(column *sealedColumn, plain []byte, row ...string) []byte {
	if k == nil {
		return plain
	}
	sealed := k.values.Seal(plain, column.place(row)...)
	return append(append(make([]byte, 0, markerBytes+len(sealed)), k.marker...), sealed...)
}

// open reverses [Sealing.seal]. It returns a plain value unchanged while the store is being converted.
func (k *Sealing) open(column *sealedColumn, stored []byte, row ...string) ([]byte, error) {
	if k == nil {
		return stored, nil
	}
	sealed, isSealed := bytes.CutPrefix(stored, k.marker)
	if !isSealed {
		return stored, k.checkPlain(column)
	}
	plain, ok := k.values.Open(sealed, column.place(row)...)
	if !ok {
		return nil, column.damaged("cannot be decrypted")
	}
	if plain == nil {
		return []byte{}, nil
	}
	return plain, nil
}

// sealText is [Sealing.seal] for a TEXT column.
func (k *Sealing) sealText(column *sealedColumn, plain string, row ...string) string {
	if k == nil {
		return plain
	}
	return base64.StdEncoding.EncodeToString(k.seal(column, []byte(plain), row...))
}

// openText reverses [Sealing.sealText].
func (k *Sealing) openText(column *sealedColumn, stored string, row ...string) (string, error) {
	if k == nil {
		return stored, nil
	}
	if !strings.HasPrefix(stored, k.textMarker) {
		return stored, k.checkPlain(column)
	}
	sealed, err := base64.StdEncoding.DecodeString(stored)
	if err != nil {
		return "", column.damaged("cannot be decrypted")
	}
	plain, err := k.open(column, sealed, row...)
	return string(plain), err
}

// isSealed reports whether a value of a column is sealed. Its first bytes are enough.
func (k *Sealing) isSealed(column *sealedColumn, stored []byte) bool {
	if column.isText {
		return bytes.HasPrefix(stored, []byte(k.textMarker))
	}
	return bytes.HasPrefix(stored, k.marker)
}

// checkPlain fails unless the store may still have plain values.
func (k *Sealing) checkPlain(column *sealedColumn) error {
	if k.isConverting() {
		return nil
	}
	return column.damaged("is not encrypted")
}

// keyed returns a digest of its arguments that only the holder of the data key can compute. The first names its purpose.
func (k *Sealing) keyed(parts ...string) string {
	return keyedMark + hex.EncodeToString(k.mac(parts...)[:20])
}

func (k *Sealing) mac(parts ...string) []byte {
	var message []byte
	for _, part := range parts {
		message = append(binary.AppendUvarint(message, uint64(len(part))), part...)
	}
	mac := hmac.New(sha256.New, k.digestKey)
	mac.Write(message)
	return mac.Sum(nil)
}

// errTextSearch rejects a filter that SQL cannot evaluate on sealed values.
var errTextSearch = failure.New(failure.KindInvalidArguments,
	"cannot search by text, because the store encrypts conversations; filter by user, conversation, metadata, status or tool instead", nil)

type idSearchKey struct{}

// WithIDSearch marks a search whose caller needs the filter Text to match only the IDs of Runs. Those are not sealed, so an
// encrypted store accepts that search.
func WithIDSearch(ctx context.Context) context.Context {
	return context.WithValue(ctx, idSearchKey{}, true)
}
