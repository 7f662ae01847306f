// Package plaintokens lets the runtime recognize a SQL token store that does not encrypt its values, and lets
// tokenstore.Seal encrypt the rows that such a store has written.
package plaintokens

import (
	"context"
	"reflect"
	"sync"
)

// Row is a row of a token store.
type Row struct {
	Tenant, Principal, URL, Name string
	Value                        []byte
}

// Sealing describes the encrypted form of rows.
type Sealing struct {
	// URLPrefix starts the URL of each encrypted row that has a URL, and ValuePrefix is the first byte of its value.
	URLPrefix   string
	ValuePrefix byte
	// Seal returns the URL and the value that replace those of a plain row.
	Seal func(Row) (url string, value []byte)
}

// SealFunc encrypts the plain rows of one store.
type SealFunc func(context.Context, Sealing) error

// stores maps each open SQL token store to its SealFunc. A method would be a part of the stores' public API. It would also
// be promoted to an application's type that embeds a store, although that type may do its own encryption.
var stores sync.Map

// Register is called when a SQL token store has been opened. store must be a pointer.
func Register(store any, sealRows SealFunc) { stores.Store(store, sealRows) }

// Unregister is called when a SQL token store is closed.
func Unregister(store any) { stores.Delete(store) }

func find(store any) (SealFunc, bool) {
	if reflect.ValueOf(store).Kind() != reflect.Pointer { // another value may not be a valid map key
		return nil, false
	}
	sealRows, found := stores.Load(store)
	if !found {
		return nil, false
	}
	return sealRows.(SealFunc), true
}

// IsBare reports whether store is an open SQL token store without encryption.
func IsBare(store any) bool {
	_, found := find(store)
	return found
}

// SealRows encrypts the plain rows of a SQL token store. It does nothing for any other store.
func SealRows(ctx context.Context, store any, sealing Sealing) error {
	sealRows, found := find(store)
	if !found {
		return nil
	}
	return sealRows(ctx, sealing)
}

// Ignore makes [SealRows] do nothing for a SQL token store. Call it before the store is sealed.
func Ignore(store any) {
	if IsBare(store) {
		Register(store, func(context.Context, Sealing) error { return nil })
	}
}
