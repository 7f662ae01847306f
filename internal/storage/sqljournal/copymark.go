package sqljournal

import (
	"context"

	"github.com/psych-systems/psych-go/internal/core/storeext"
)

// CopyMark implements [storeext.Internal]. It is called before each Run starts. A file is never marked while a process
// executes its Runs, so CopyMark stops reading the file once it has found it unmarked.
func (s internal) CopyMark(ctx context.Context) (storeext.CopyMark, error) {
	if s.db.Dialect() != SQLite || s.unmarked.Load() {
		return storeext.Unmarked, nil
	}
	var mark storeext.CopyMark
	if err := ForEach(ctx, s.db, Into(&mark), `SELECT application_id FROM pragma_application_id`); err != nil {
		return storeext.Unmarked, err
	}
	if mark == storeext.MarkedAsBackup || mark == storeext.MarkedAsCopied {
		return mark, nil
	}
	s.unmarked.Store(true) // any other value belongs to an application that shares the file
	return storeext.Unmarked, nil
}

// ClearCopyMark implements [storeext.Internal].
func (s internal) ClearCopyMark(ctx context.Context) error {
	mark, err := s.CopyMark(ctx)
	if err != nil || mark == storeext.Unmarked {
		return err
	}
	_, err = Exec(ctx, s.db, `PRAGMA application_id = 0`)
	return err
}
