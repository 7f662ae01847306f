// Package plaintokens lets the runtime recognize a SQL token store that does not encrypt its values, and lets
// tokenstore.Seal encrypt the rows that such a store has written.
package plaintokens

import "context"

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

// Table is embedded in a SQL token store. Its only method is unexported, so it adds nothing to the store's API.
type Table struct {
	store    any
	sealRows func(context.Context, Sealing) error
}

// New returns the Table of a store. sealRows encrypts the store's plain rows.
func New(store any, sealRows func(context.Context, Sealing) error) *Table {
	return &Table{store: store, sealRows: sealRows}
}

func (t *Table) table() *Table { return t }

// tableOf returns the Table of a SQL token store, or nil for any other store. An application's type that embeds a SQL
// store counts as another store, because it may do its own encryption.
func tableOf(store any) *Table {
	embedding, ok := store.(interface{ table() *Table })
	if !ok || embedding.table().store != store {
		return nil
	}
	return embedding.table()
}

// IsBare reports whether store is a SQL token store without encryption.
func IsBare(store any) bool { return tableOf(store) != nil }

// SealRows encrypts the plain rows of a SQL token store. It does nothing for any other store.
func SealRows(ctx context.Context, store any, sealing Sealing) error {
	table := tableOf(store)
	if table == nil || table.sealRows == nil {
		return nil
	}
	return table.sealRows(ctx, sealing)
}

// Ignore makes [SealRows] do nothing for a store. Call it before the store is used.
func Ignore(store any) {
	if table := tableOf(store); table != nil {
		table.sealRows = nil
	}
}
