package sqljournal

import (
	"context"
	"sync/atomic"

	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/journal"
)

// Store implements the journal's optional interfaces, such as [journal.Searcher] and [journal.Deleter]. The SQLite and
// PostgreSQL stores both embed it, so its exported methods become part of their public API.
type Store struct {
	provider

	db DB
	// schema is the schema version that the database had when the store was opened.
	schema int
	// scans limits how many queries whose cost grows with the store run concurrently; see maxScans.
	scans *fair.Semaphore
	// listings limits how many listings of conversations run concurrently. They use an index, but read every Run of
	// each listed conversation.
	listings *fair.Semaphore
	// backfilling is a lock that lets only one goroutine at a time index older Runs. It is held during each batch and
	// the pause after it, so that requests which wait for the backfill add no load.
	backfilling *fair.Semaphore
	definitions definitionScan
	// unmarked means that the file is known to have no [storeext.CopyMark].
	unmarked atomic.Bool
	// noteWrites counts the writes of notes; see putsPerSweep.
	noteWrites atomic.Int64
	// sealing is nil unless the store is encrypted. [Unlock] sets it and keys.
	sealing *Sealing
	keys    keyring
	// needsFormerKey means that the data key is not encrypted with the current content key.
	needsFormerKey atomic.Bool
}

// provider lets Store embed a Provider without exporting a field.
type provider = storeext.Provider

// internal implements [storeext.Internal], the operations that only the runtime itself calls. They are on a separate
// type because a method of Store would become public API.
type internal struct{ *Store }

func (s internal) SchemaVersion() int { return s.schema }

// Path implements [storeext.Internal].
func (s internal) Path(ctx context.Context) (path string, err error) {
	if s.db.Dialect() != SQLite {
		return "", nil
	}
	err = ForEach(ctx, s.db, Into(&path), `SELECT file FROM pragma_database_list WHERE name = 'main'`)
	return path, err
}

// Identify records which built-in SQLite or PostgreSQL store embeds s. That lets the runtime distinguish the built-in
// store from a user's type that wraps it by embedding; see [storeext.EmbedsBuiltIn]. Call Identify before other
// goroutines use the store.
func Identify(s *Store, store journal.Store) { s.provider = storeext.Provide(internal{s}, store) }

// New returns the Store of a database with the given schema version.
func New(db DB, schema int) *Store {
	s := &Store{
		db:          db,
		schema:      schema,
		scans:       fair.New(fair.Limits{Total: maxScans, PerTenant: 1}),
		backfilling: fair.New(fair.Limits{Total: 1}),
		listings:    fair.New(fair.Limits{Total: maxListings, PerTenant: 1}),
		definitions: definitionScan{lock: fair.New(fair.Limits{Total: 1})},
	}
	s.provider = storeext.Provide(internal{s}, nil)
	return s
}

// DBOf returns the database of s, for the queries that differ between the dialects.
func DBOf(s *Store) DB { return s.db }

// Statement is a SQL statement with its arguments.
type Statement struct {
	SQL  string
	Args []any
}
