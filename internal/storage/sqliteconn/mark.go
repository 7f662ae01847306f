package sqliteconn

import (
	"context"
	"errors"
	"fmt"

	"github.com/psych-systems/psych-go/internal/core/storeext"
)

// Mark stores a mark in an existing journal, and does not migrate it.
func Mark(ctx context.Context, path string, mark storeext.CopyMark) error {
	db, err := openExisting(path, "rw")
	if err != nil {
		return err
	}
	_, err = db.ExecContext(ctx, fmt.Sprintf(`PRAGMA application_id = %d`, mark))
	return errors.Join(err, db.Close())
}

// MarkOf returns the application_id of an existing journal, and does not change the file.
func MarkOf(ctx context.Context, path string) (mark storeext.CopyMark, err error) {
	db, err := OpenReadOnly(path)
	if err != nil {
		return storeext.Unmarked, err
	}
	err = db.QueryRowContext(ctx, `PRAGMA application_id`).Scan(&mark)
	return mark, errors.Join(err, db.Close())
}
