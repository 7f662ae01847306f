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
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/storage/schemaversion"
	"github.com/psych-systems/psych-go/internal/storage/sqliteconn"
)

const (
	// busyTimeout is how long SQLite itself waits for another process's lock. It is short, because a context
	// cannot cancel that wait.
	busyTimeout = "100" // milliseconds
	// lockTimeout is how long a call retries in total, unless its context is done first.
	lockTimeout = 10 * time.Second
	retryDelay  = 5 * time.Millisecond
	// maxReaders limits concurrent reads.
	maxReaders = 4
)

// File is an open database. Writes in this process queue for a single connection, and their contexts can
// cancel that wait. Reads do not wait for writes.
type File struct {
	name             storeName
	path             string
	known            func(error) bool
	writing, reading *sql.DB
	closed           atomic.Bool
	close            func() error
}

// Options configures [Open].
type Options struct {
	// What names the store in error messages, for example "the token store".
	What string
	// Forget overwrites deleted and replaced data on disk (secure_delete).
	Forget bool
	// Migrate creates or upgrades the tables. It must fail with [ErrNewer] for an unknown schema version.
	Migrate func(ctx context.Context, tx *sql.Tx) error
	// Known, if not nil, selects the errors that are returned to the caller unchanged instead of being
	// converted.
	Known func(error) bool
}

// ErrNewer reports a file that a newer version of this program wrote.
var ErrNewer = errors.New("a newer version of this program wrote it")

// ErrClosed is returned after [File.Close].
var ErrClosed = errors.New("the file is closed")

// Open opens or creates a database in an existing directory. Only the process's user can read the file and its
// -wal and -shm files. Open fails with [failure.SpecInvalid] if the path is a directory or a symbolic link, or is not
// a database.
func Open(ctx context.Context, path string, options Options) (*File, error) {
	named := storeName(options.What)
	if err := named.prepare(path); err != nil {
		return nil, err
	}
	opened, err := connect(path, options)
	if err != nil {
		return nil, named.failed(path, "it cannot be opened", err)
	}
	if err := opened.migrate(ctx, options.Migrate); err != nil {
		_ = opened.Close()
		switch old, tooOld := errors.AsType[*schemaversion.TooOld](err); {
		case ctx.Err() != nil:
			return nil, err
		case errors.Is(err, ErrNewer):
			return nil, named.unusable(path, err.Error(), err)
		case tooOld:
			return nil, named.unusable(path, old.Error(), err)
		case isBusy(err):
			return nil, named.unusable(path, "another process has locked it, possibly for a migration; try again later", err)
		case codeOf(err) == codes.SQLITE_NOTADB:
			return nil, named.unusable(path, "it contains other data", err)
		case isFull(err):
			return nil, named.unusable(path, "the disk is full", err)
		default:
			return nil, named.failed(path, "it cannot be read and written", err)
		}
	}
	// On Windows, the driver has just created the -wal and -shm files with their directory's permissions.
	if err := named.makeLogsPrivate(path); err != nil {
		_ = opened.Close()
		return nil, err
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
			sqliteconn.SyncPragma,
			// On systems where fsync leaves data in the disk's cache, these flush it.
			"fullfsync(1)", "checkpoint_fullfsync(1)",
		},
		// A write transaction locks before it reads, so that what it reads stays current.
		"_txlock": {"immediate"},
	}
	if options.Forget {
		pragmas.Add("_pragma", "secure_delete(1)")
	}
	if pragma := sqliteconn.TemporaryDirectoryPragma(absolute); pragma != "" {
		pragmas.Add("_pragma", pragma)
	}
	source := sqliteconn.URI(absolute, pragmas.Encode())
	opened := &File{name: storeName(options.What), path: absolute, known: options.Known}
	plain, err := sql.Open("sqlite", source)
	if err != nil {
		return nil, err
	}
	_ = plain.Close() // only its driver is needed, and it has no connections
	opened.reading = sqliteconn.Open(plain.Driver(), source)
	opened.writing = sqliteconn.Open(plain.Driver(), source)
	opened.writing.SetMaxOpenConns(1)
	opened.reading.SetMaxOpenConns(maxReaders)
	opened.reading.SetMaxIdleConns(maxReaders) // a new connection has to parse the schema and prepare its statements again
	opened.close = sync.OnceValue(func() error {
		opened.closed.Store(true)
		return errors.Join(opened.reading.Close(), opened.writing.Close())
	})
	return opened, nil
}

// Readers returns how many calls of [File.Read] can run concurrently.
func (*File) Readers() int { return maxReaders }

// Close closes the file. Calls in flight complete or fail, and later calls fail with [ErrClosed].
func (f *File) Close() error { return f.close() }

// Read runs a query, and retries while another process holds the lock.
func (f *File) Read(ctx context.Context, query func(context.Context, *sql.DB) error) error {
	return f.translate(ctx, "read", retryBusy(ctx, func() error { return query(ctx, f.reading) }))
}

// Write runs the change function in a transaction, and retries while another process holds the lock. It fails
// with [failure.Busy] if the disk is full.
func (f *File) Write(ctx context.Context, change func(context.Context, *sql.Tx) error) error {
	return f.write(ctx, change, true)
}

// WriteBulk is like [File.Write], but on a full disk it does not grow the database into the space that is reserved for
// deletions. It is for frequent writes, which would soon exhaust that space.
func (f *File) WriteBulk(ctx context.Context, change func(context.Context, *sql.Tx) error) error {
	return f.write(ctx, change, false)
}

func (f *File) write(ctx context.Context, change func(context.Context, *sql.Tx) error, mayGrow bool) error {
	return f.translate(ctx, "written", retryBusy(ctx, func() error { return f.writeOnce(ctx, change, mayGrow) }))
}

// migrate is like [File.Write], but reports a long wait for another process.
func (f *File) migrate(ctx context.Context, change func(context.Context, *sql.Tx) error) error {
	wait := schemaversion.Wait{Store: string(f.name)}
	return f.translate(ctx, "written", retryBusy(ctx, func() error {
		err := f.writeOnce(ctx, change, true)
		if isBusy(err) {
			wait.Blocked(ctx)
		}
		return err
	}))
}

func (f *File) writeOnce(ctx context.Context, change func(context.Context, *sql.Tx) error, mayGrow bool) error {
	err := transact(ctx, f.writing.BeginTx, change)
	if isFull(err) {
		return f.writeWithReserve(ctx, change, mayGrow, err)
	}
	return err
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

// IsConstraint reports whether err is a constraint violation.
func IsConstraint(err error) bool { return codeOf(err) == codes.SQLITE_CONSTRAINT }

// retryBusy retries attempt while the file is locked.
func retryBusy(ctx context.Context, attempt func() error) error {
	for began := time.Now(); ; {
		err := attempt()
		if !isBusy(err) || time.Since(began) > lockTimeout {
			return err
		}
		// SQLite returns immediately if waiting could deadlock, so pause here.
		if backoff.Sleep(ctx, retryDelay) != nil {
			return err
		}
	}
}

// translate converts a driver error to the error that the store's caller receives.
func (f *File) translate(ctx context.Context, verb string, err error) error {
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
		return failure.New(failure.KindBusy, string(f.name)+" is locked by another process", err)
	case isFull(err):
		return failure.New(failure.KindBusy, string(f.name)+" cannot be "+verb+", because the disk is full", err)
	default:
		return failure.New(failure.KindInternal, string(f.name)+" cannot be "+verb, err)
	}
}

// isBusy reports whether another connection has the lock.
func isBusy(err error) bool {
	code := codeOf(err)
	return code == codes.SQLITE_BUSY || code == codes.SQLITE_LOCKED
}

// codeOf returns SQLite's primary result code, or 0 for other errors.
func codeOf(err error) int {
	var found *driver.Error
	if !errors.As(err, &found) {
		return 0
	}
	return found.Code() & 0xff
}
