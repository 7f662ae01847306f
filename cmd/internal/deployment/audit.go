package deployment

import (
	"context"
	"io"
	"os"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/storage/auditfeed"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/journal"
)

// auditOutput returns where the audit feed goes, or nil if there is none. file is the same if that is a file, which is not
// open yet. Only a serving process uses standard output, because another command prints its results there.
func (d *Deployment) auditOutput(serves bool) (out io.Writer, file *auditfeed.File) {
	switch {
	case d.Config.Audit == nil:
		return nil, nil
	case d.Config.Audit.File != config.StandardOutput:
		file = &auditfeed.File{Path: d.Config.Audit.File}
		return file, file
	case serves:
		return os.Stdout, nil
	default:
		return os.Stderr, nil
	}
}

// openAuditFile opens the feed's file, if it has one. A command calls it before it changes anything, so that a wrong path
// or a missing permission does not lose the lines of that change.
func (d *Deployment) openAuditFile(file *auditfeed.File) error {
	if file == nil {
		return nil
	}
	if err := file.Reopen(); err != nil {
		return d.Errorf("the audit feed cannot be opened: %v; check audit.file, its directory and its permissions", err)
	}
	return nil
}

// CheckAuditFile fails if the feed's file cannot be opened. It is for a command that changes nothing but is audited.
func (d *Deployment) CheckAuditFile() error {
	_, file := d.auditOutput(false)
	defer file.Close()
	return d.openAuditFile(file)
}

// AuditFeed starts the audit feed of a command that changes the store without a runtime. The feed is nil if none is
// configured. The command must call finish after its last change.
func (d *Deployment) AuditFeed(logger *zap.Logger) (feed *auditfeed.Feed, finish func(), _ error) {
	out, file := d.auditOutput(false)
	if err := d.openAuditFile(file); err != nil {
		return nil, nil, err
	}
	feed = auditfeed.New(out, logger)
	finish = func() {
		feed.Close()
		file.Close()
	}
	return feed, finish, nil
}

// Audited runs a change that the store's audit log does not record, such as the rotation of a key. The audit feed gets one line
// before the change, and one with its result.
func (d *Deployment) Audited(ctx context.Context, logger *zap.Logger, record journal.AuditRecord, change func() error) error {
	feed, finish, err := d.AuditFeed(logger)
	if err != nil {
		return err
	}
	defer finish()
	write := runstore.AuditWriter(func(_ context.Context, record journal.AuditRecord) error {
		feed.AddAuditRecord(record)
		return nil
	})
	return write.Do(ctx, record, change)
}

// ReopenAuditFile opens the feed's file again, as after a rotation. See [auditfeed.File.Reopen].
func (r *Runtime) ReopenAuditFile() error {
	if r.auditFile == nil {
		return nil
	}
	return r.auditFile.Reopen()
}
