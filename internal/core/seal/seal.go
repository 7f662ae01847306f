// Package seal encrypts stored values with XChaCha20-Poly1305. A sealed value consists of a format
// byte, a random nonce and the ciphertext.
package seal

import (
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"

	"golang.org/x/crypto/chacha20poly1305"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/secret"
)

// Format is the first byte of a sealed value.
const Format byte = 1

const (
	minSecretBytes = 16
	headerBytes    = 1 + chacha20poly1305.NonceSizeX
)

// The purposes of the keys whose values must be rewritten before a token key is retired.
const (
	TokenRecords  = "psych-go tokenstore values 1"
	StoredSecrets = "psych-go stored secrets 1"
)

// Key encrypts and decrypts values. It is safe for concurrent use.
type Key struct {
	aead cipher.AEAD
	id   string
}

// Derive returns the key for one purpose. Keys for different purposes are independent.
func Derive(from secret.Text, purpose string) (Key, error) {
	if len(from.Reveal()) < minSecretBytes {
		return Key{}, failure.New(failure.KindSpecInvalid, "the token key must have at least 16 bytes; generate one with openssl rand -base64 32", nil)
	}
	derived, err := hkdf.Key(sha256.New, []byte(from.Reveal()), nil, purpose, chacha20poly1305.KeySize)
	if err != nil {
		return Key{}, failure.New(failure.KindInternal, "the token key cannot be derived", err)
	}
	aead, err := chacha20poly1305.NewX(derived)
	if err != nil {
		return Key{}, failure.New(failure.KindInternal, "the token key cannot be used", err)
	}
	sum := sha256.Sum256(derived)
	return Key{aead, hex.EncodeToString(sum[:8])}, nil
}

// DeriveAll calls [Derive] for each secret, in order.
func DeriveAll(from []secret.Text, purpose string) (keys []Key, _ error) {
	for _, text := range from {
		key, err := Derive(text, purpose)
		if err != nil {
			return nil, err
		}
		keys = append(keys, key)
	}
	return keys, nil
}

// ID identifies the key without revealing it.
func (k Key) ID() string { return k.id }

// Seal encrypts a value and binds it to its storage location, so that it cannot be decrypted if it is copied
// to another location.
func (k Key) Seal(plain []byte, location ...string) []byte {
	out := make([]byte, headerBytes, headerBytes+len(plain)+chacha20poly1305.Overhead)
	out[0] = Format
	_, _ = rand.Read(out[1:]) // documented never to fail
	return k.aead.Seal(out, out[1:], plain, associatedData(location))
}

// Open decrypts a value. It reports false unless this key sealed it for this location.
func (k Key) Open(sealed []byte, location ...string) ([]byte, bool) {
	if len(sealed) < headerBytes || sealed[0] != Format {
		return nil, false
	}
	plain, err := k.aead.Open(nil, sealed[1:headerBytes], sealed[headerBytes:], associatedData(location))
	return plain, err == nil
}

// associatedData prefixes each part with its length, so that no two locations share an encoding.
func associatedData(location []string) []byte {
	data := []byte{Format}
	for _, part := range location {
		data = append(binary.AppendUvarint(data, uint64(len(part))), part...)
	}
	return data
}
