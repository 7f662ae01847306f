package storeext

import "context"

// Encryption is the state of a store's content key. It is zero for a store that has none.
type Encryption struct {
	On bool
	// Converting means that rows from before the key may remain, and FormerKey that the store opens only with a former
	// key. A rekey ends both.
	Converting, FormerKey bool
}

// Encrypter is the part of a SQL store's [Internal] that concerns its content key.
type Encrypter interface {
	Encryption() Encryption
	// Rekey is the stores' method of that name.
	Rekey(ctx context.Context) (converted int, err error)
}

// EncryptionOf reports whether a store encrypts its content.
func EncryptionOf(store Internal) Encryption {
	if encrypter, ok := store.(Encrypter); ok {
		return encrypter.Encryption()
	}
	return Encryption{}
}
