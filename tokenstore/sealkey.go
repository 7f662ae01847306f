package tokenstore

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"strings"

	"github.com/psych-systems/psych-go/internal/core/seal"
	"github.com/psych-systems/psych-go/secret"
)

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
