package storeext

import (
	"context"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/secret"
)

// ErrDataKeyLost is the error of a write to an encrypted store whose database no longer has the key that would decrypt it.
var ErrDataKeyLost error = failure.New(failure.KindBusy, "the store has lost or replaced the data key with which this process encrypts, "+
	"as after a restore, so new data could not be read again and is rejected; restart the process", nil)

// Encryption is the state of a store's content key. It is zero for a store that has none.
type Encryption struct {
	On bool
	// Converting means that rows from before the key may remain, and FormerKey that the store opens only with a former
	// key. A rekey ends both.
	Converting, FormerKey bool
	// DataKeyLost means that the last write or check failed with [ErrDataKeyLost].
	DataKeyLost bool
}

// Encrypter is the part of a SQL store's [Internal] that concerns its content key.
type Encrypter interface {
	Encryption() Encryption
	// RekeyWithProgress is the stores' method Rekey. It often passes the number of rows that it has converted to progress.
	RekeyWithProgress(ctx context.Context, progress func(converted int)) (converted int, err error)
	// OpensWith reports whether one of the content keys would open an encrypted store now. nil stands for the keys with which it
	// was opened. It fails with [ErrDataKeyLost] if the store's writes do.
	OpensWith(ctx context.Context, keys []secret.Text) (bool, error)
}

// EncryptionOf reports whether a store encrypts its content.
func EncryptionOf(store Internal) Encryption {
	if encrypter, ok := store.(Encrypter); ok {
		return encrypter.Encryption()
	}
	return Encryption{}
}
