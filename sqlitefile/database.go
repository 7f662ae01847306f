package sqlitefile

import (
	"context"
	"database/sql"
	"errors"
	"net/url"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	driver "modernc.org/sqlite"
	codes "modernc.org/sqlite/lib"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/storage/sqliteconn"
)

const (
	// busyTimeout is how long SQLite itself waits for a lock that another process
	// has. It is short, because a context does not end that wait.
	busyTimeout = "100" // milliseconds
	// patience is how long a call waits for such a lock altogether; its context may
	// end it sooner.
	patience = 10 * time.Second
	// pause stands between two attempts.
	pause = 5 * time.Millisecond
	// readers is how many reads are made at once.
	readers = 4
)

// File is an open database. Calls within this process wait in a queue for the one
// connection that writes, where their contexts end the wait, and readers wait for
// no writer.
type File struct {
	use              use
	path             string
	known            func(error) bool
	writing, reading *sql.DB
	closed           atomic.Bool
	close            func() error
}

// Options says what a file is for and how it is opened.
type Options struct {
	// What the file is, as a sentence names it: "the token store".
	What string
	// Forget has what is deleted or replaced overwritten on the disk.
	Forget bool
	// Migrate makes the tables in a new file, and finds that those of an old one are
	// known: it fails with [ErrNewer] where they are not.
	Migrate func(ctx context.Context, tx *sql.Tx) error
	// Known reports errors that go to the caller as they are; nil knows none.
	Known func(error) bool
}

// ErrNewer is a file that a newer version of this program wrote.
var ErrNewer = errors.New("a newer version of this program wrote it")

// ErrClosed is a file that is used after its end.
var ErrClosed = errors.New("the file is closed")

// Open opens a file, which is made when there is none; its directory must be there.
// The file and those that SQLite keeps beside it (PATH-wal and PATH-shm) are readable
// to the process's user alone. A path that is a directory or a symbolic link, or whose
// content is something else, fails with [failure.SpecInvalid].
func Open(ctx context.Context, path string, options Options) (*File, error) {
	named := use(options.What)
	if err := named.prepare(path); err != nil {
		return nil, err
	}
	opened, err := connect(path, options)
	if err != nil {
		return nil, named.unusable(path, "it cannot be opened", err)
	}
	if err := opened.Write(ctx, options.Migrate); err != nil {
		_ = opened.Close()
		switch {
		case ctx.Err() != nil:
			return nil, err
		case errors.Is(err, ErrNewer):
			return nil, named.unusable(path, "a newer version of this program wrote it", err)
		case isBusy(err):
			return nil, named.unusable(path, "another process has locked it, possibly for a migration; try again later", err)
		case codeOf(err) == codes.SQLITE_NOTADB:
			return nil, named.unusable(path, "it contains other data", err)
		case isFull(err):
			return nil, named.unusable(path, "the disk is full", err)
		default:
			return nil, named.unusable(path, "it cannot be read and written", err)
		}
	}
	return opened, nil
}

func connect(path string, options Options) (*File, error) {
	absolute, err := filepath.Abs(path)
	if err != nil {
		return nil, err
	}
	pragmas := url.Values{
		"_pragma": {
			"busy_timeout(" + busyTimeout + ")",
			"journal_mode(WAL)",
			// The log would otherwise keep the size, and the content, of its largest transaction.
			"journal_size_limit(67108864)",
			// In WAL mode, FULL alone makes a commit last through a loss of power.
			"synchronous(FULL)",
			// Where fsync leaves data in the disk's own cache, this does not.
			"fullfsync(1)", "checkpoint_fullfsync(1)",
		},
		// A change takes the lock before it reads, so that what it read is present.
		"_txlock": {"immediate"},
	}
	if options.Forget {
		pragmas.Add("_pragma", "secure_delete(1)")
	}
	source := (&url.URL{Scheme: "file", Path: filepath.ToSlash(absolute), RawQuery: pragmas.Encode()}).String()
	opened := &File{use: use(options.What), path: absolute, known: options.Known}
	if opened.reading, err = sql.Open("sqlite", source); err != nil {
		return nil, err
	}
	opened.writing = sqliteconn.Open(opened.reading.Driver(), source)
	opened.writing.SetMaxOpenConns(1)
	opened.reading.SetMaxOpenConns(readers)
	opened.close = sync.OnceValue(func() error {
		opened.closed.Store(true)
		return errors.Join(opened.reading.Close(), opened.writing.Close())
	})
	return opened, nil
}

// Close ends the use of the file; calls that run are waited for, or fail. Every later
// call fails with [ErrClosed].
func (f *File) Close() error { return f.close() }

// Read runs a query, again while another process has the lock.
func (f *File) Read(ctx context.Context, query func(context.Context, *sql.DB) error) error {
	return f.told(ctx, "read", patiently(ctx, func() error { return query(ctx, f.reading) }))
}

// Write runs a change as one transaction, again while another process has the
// lock. It fails with [failure.Busy] if the disk is full.
func (f *File) Write(ctx context.Context, change func(context.Context, *sql.Tx) error) error {
	return f.told(ctx, "written", patiently(ctx, func() error {
		err := transact(ctx, f.writing.BeginTx, change)
		if isFull(err) {
			return f.writeWithReserve(ctx, change, err)
		}
		return err
	}))
}

func transact(ctx context.Context, begin func(context.Context, *sql.TxOptions) (*sql.Tx, error), change func(context.Context, *sql.Tx) error) error {
	tx, err := begin(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	if err := change(ctx, tx); err != nil {
		return err
	}
	return tx.Commit()
}

// Prepare prepares a statement for the transactions of [File.Write].
func (f *File) Prepare(ctx context.Context, query string) (*sql.Stmt, error) {
	statement, err := f.writing.PrepareContext(ctx, query)
	return statement, f.told(ctx, "written", err)
}

// IsConstraint reports a row that a constraint of the tables refuses.
func IsConstraint(err error) bool { return codeOf(err) == codes.SQLITE_CONSTRAINT }

// patiently repeats what found the file locked, and was not made.
func patiently(ctx context.Context, attempt func() error) error {
	for began := time.Now(); ; {
		err := attempt()
		if !isBusy(err) || time.Since(began) > patience {
			return err
		}
		// Where waiting could be a deadlock, SQLite does not wait at all.
		select {
		case <-ctx.Done():
			return err
		case <-time.After(pause):
		}
	}
}

// told puts what the caller acts on in the place of the driver's errors.
func (f *File) told(ctx context.Context, verb string, err error) error {
	switch {
	case err == nil, errors.Is(err, ErrNewer):
		return err
	case f.known != nil && f.known(err):
		return err
	case f.closed.Load():
		return ErrClosed
	case ctx.Err() != nil:
		return ctx.Err()
	case isBusy(err):
		return failure.New(failure.KindBusy, string(f.use)+" is locked by another process", err)
	case isFull(err):
		return failure.New(failure.KindBusy, string(f.use)+" cannot be "+verb+", because the disk is full", err)
	default:
		return failure.New(failure.KindInternal, string(f.use)+" cannot be "+verb, err)
	}
}

// isBusy reports whether another connection has the lock.
func isBusy(err error) bool {
	code := codeOf(err)
	return code == codes.SQLITE_BUSY || code == codes.SQLITE_LOCKED
}

// codeOf is SQLite's primary result code; 0 for what is no error of SQLite.
func codeOf(err error) int {
	var found *driver.Error
	if !errors.As(err, &found) {
		return 0
	}
	return found.Code() & 0xff
}
