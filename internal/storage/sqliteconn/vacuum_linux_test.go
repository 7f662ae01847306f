package sqliteconn_test

import (
	"database/sql"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/psych-systems/psych-go/internal/storage/sqliteconn"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

func TestVacuum_WaitsForAnotherCheckpoint(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "test.db")
		db, err := sql.Open("sqlite", path)
		testfail.On(t, err)
		defer db.Close()
		_, err = db.ExecContext(t.Context(), `PRAGMA journal_mode = WAL; CREATE TABLE t (x); INSERT INTO t VALUES (1)`)
		testfail.On(t, err)

		// A process that makes a checkpoint locks this byte; see https://sqlite.org/walformat.html#wal_locks.
		const checkpointLock = 121
		index, err := os.OpenFile(path+"-shm", os.O_RDWR, 0)
		testfail.On(t, err)
		defer index.Close()
		lock := func(kind int16) error {
			return unix.FcntlFlock(index.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: kind, Start: checkpointLock, Len: 1})
		}
		testfail.On(t, lock(unix.F_WRLCK))
		unlocked := make(chan error)
		time.AfterFunc(300*time.Millisecond, func() { unlocked <- lock(unix.F_UNLCK) })

		err = sqliteconn.Vacuum(t.Context(), path)
		testfail.On(t, <-unlocked)
		testfail.On(t, err)
		log, err := os.Stat(path + "-wal")
		testfail.On(t, err)
		if log.Size() != 0 {
			t.Errorf("the log has %d bytes", log.Size())
		}
	})
}
