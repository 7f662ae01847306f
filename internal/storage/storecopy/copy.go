// Package storecopy copies a journal and a token store from SQLite to PostgreSQL. [Rewrite] uses the same parts to copy
// them within one system, under another data key.
//
// The inventory names the tables, and the databases themselves describe the columns, so a new table or column needs no
// code here. A copy has four phases:
//
//  1. Read a snapshot of the source, check that PostgreSQL can store each value, and compute each table's checksum.
//  2. Block the target for all other processes, and create its tables.
//  3. Insert the rows in batches. Each batch also records how far the copy has come, so that another attempt can resume.
//  4. In one transaction, compare the target's checksums with those of the source, set the counters, and unblock it.
package storecopy

import (
	"context"
	"fmt"

	"github.com/psych-systems/psych-go/failure"
)

// Options describes a copy.
type Options struct {
	// Journal and Tokens are the paths of the SQLite files, which may be the same. Tokens is "" if there is none.
	Journal, Tokens string
	// URL is the PostgreSQL database.
	URL string
	// Note receives what the user should know, such as the reason for a wait.
	Note func(format string, args ...any)
	// Progress is called often, and never concurrently.
	Progress func(Progress)

	// batchRows, if positive, replaces maxBatchRows in tests.
	batchRows int
}

// Progress describes how far a phase has come.
type Progress struct {
	// Phase is [PhaseIndexing], "checking", "copying" or "verifying".
	Phase string
	// Done and Total count rows.
	Done, Total int64
}

// PhaseIndexing is the first phase of a rewrite. It may read a row twice, so its progress has no total.
const PhaseIndexing = "indexing"

// Result describes a verified copy.
type Result struct {
	Runs, TokenRecords, Rows int64
}

// Copy copies the stores. After an error the target is unchanged or blocked, and Copy can be called again.
func Copy(ctx context.Context, options Options) (Result, error) {
	destination, err := connect(ctx, options.URL)
	if err != nil {
		return Result{}, err
	}
	defer destination.database.Close()
	from, err := openSource(ctx, options)
	if err != nil {
		return Result{}, err
	}
	defer from.close()
	c := &copier{Options: options, from: from, to: destination}
	if err := c.run(ctx); err != nil {
		return Result{}, err
	}
	return from.result(), nil
}

// copier holds the state of one attempt.
type copier struct {
	Options

	from     *source
	to       *target
	progress Progress
	// isRewrite means that the rows are converted, and that an attempt cannot use those of an earlier one.
	isRewrite bool
}

func (c *copier) run(ctx context.Context) error {
	if err := c.sum(ctx, "checking", c.from); err != nil {
		return err
	}
	copied, err := c.claim(ctx)
	if err != nil {
		return err
	}
	if copied > 0 {
		c.Note("resuming an unfinished copy after %d of %d rows", copied, c.from.result().Rows)
	} else if err := c.prepare(ctx); err != nil {
		return err
	}
	if err := c.insert(ctx, copied); err != nil {
		return err
	}
	return c.finish(ctx)
}

// sum reads every row of a database, and computes the checksums.
func (c *copier) sum(ctx context.Context, phase string, database *source) error {
	c.startPhase(phase, 0)
	for _, t := range database.tables {
		rows, err := t.read(ctx, 0)
		if err != nil {
			return err
		}
		for rows.Next() {
			t.checksum.add(rows.values)
			c.advance()
		}
		if err := rows.close(); err != nil {
			return err
		}
	}
	return nil
}

func (c *copier) startPhase(phase string, done int64) {
	c.progress = Progress{Phase: phase, Done: done, Total: c.from.result().Rows}
	c.Progress(c.progress)
}

// advance counts one row.
func (c *copier) advance() {
	const rowsPerReport = 100
	c.progress.Done++
	if c.progress.Done%rowsPerReport == 0 {
		c.Progress(c.progress)
	}
}

// rejection returns the error for a source or target that cannot be used as it is.
func rejection(format string, args ...any) error {
	return failure.New(failure.KindSpecInvalid, fmt.Sprintf(format, args...), nil)
}

// interruption returns the error for a copy that may succeed if it is repeated.
func interruption(format string, args ...any) error {
	return failure.New(failure.KindBusy, fmt.Sprintf(format, args...), nil)
}
