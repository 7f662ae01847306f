package cli

import (
	"context"
	"errors"
	"fmt"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/cmd/internal/terminal"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/base/units"
	"github.com/psych-systems/psych-go/internal/runs/restore"
	"github.com/psych-systems/psych-go/journal"
)

// leaseWait is longer than the leases in a backup that was made a moment ago.
const leaseWait = 12 * time.Second

func (p *program) restoredCommand() *cobra.Command {
	var discard bool
	cmd := &cobra.Command{
		Use:   "restored [--discard]",
		Short: "List or discard the work that a restored backup would repeat",
		Long: `List the work in a restored store that may already have been done after the backup:
unfinished Runs, queued messages, due schedule times and undelivered webhooks. Run it
between the restore and the first start, because a process does all of that work again.
Until then, no process starts on a SQLite backup or a source of copy that has such work.

With --discard, cancel those Runs and messages, skip those times and drop those webhooks.
The schedules continue with their next time. This fails while a process uses the store.

The store is never migrated, and the release that made the backup can still use it, so
the command also serves a rollback. See docs/guides/backup.md.`,
		Example: "  runtime restored --config runtime.yaml\n  runtime restored --discard --config runtime.yaml",
		Args:    cobra.NoArgs,
		RunE: onDeployment(p.deployment, func(ctx context.Context, d *deployment.Deployment, _ []string) error {
			return p.restored(ctx, d, discard)
		}),
	}
	cmd.Flags().BoolVar(&discard, "discard", false, "cancel, skip or drop everything that is listed")
	cmd.Flags().BoolVar(&p.asJSON, "json", false, "print the list as JSON")
	return p.configurable(cmd)
}

func (p *program) restored(ctx context.Context, d *deployment.Deployment, discard bool) error {
	records, err := d.UnmigratedRecords(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = records.Close() }()
	if !discard {
		return p.reviewRestored(ctx, restore.Open(records), false)
	}
	return p.withAuditFeed(d, records, func(audited journal.Store) error { return p.reviewRestored(ctx, restore.Open(audited), true) })
}

func (p *program) reviewRestored(ctx context.Context, store restore.Store, discard bool) error {
	if discard {
		if err := p.awaitUnused(ctx, store); err != nil {
			return err
		}
	}
	items, err := store.Pending(ctx, discard)
	if err != nil {
		return err
	}
	if err := p.printRestored(items); err != nil {
		return err
	}
	if err := store.Accept(ctx); err != nil {
		return err
	}
	switch count := units.Plural(len(items), "item"); {
	case len(items) == 0:
		p.note("the store has no work that could be repeated")
	case discard:
		p.note("discarded %s", count)
	default:
		p.note("%s may already have been done after the backup, and a process would repeat that work; to prevent it, add --discard", count)
	}
	p.note("the restore has undone later token revocations, erasures, deletions and policy changes; repeat them before you admit users")
	return nil
}

// awaitUnused keeps --discard from cancelling the Runs of a live deployment, as after a wrong --config.
func (p *program) awaitUnused(ctx context.Context, store restore.Store) error {
	for start, first := time.Now(), true; time.Since(start) < leaseWait; first = false {
		if used, err := store.InUse(ctx); !used || err != nil {
			return err
		}
		if first {
			p.note("waiting up to %v for the leases in the store to expire", leaseWait)
		}
		if err := backoff.Sleep(ctx, time.Second/4); err != nil {
			return err
		}
	}
	return &workError{errors.New("a process is using this store, so nothing was discarded; stop all processes, and check --config")}
}

func (p *program) printRestored(items []restore.Item) error {
	if p.asJSON {
		return p.printJSON(map[string]any{"items": append([]restore.Item{}, items...)})
	}
	table := tabwriter.NewWriter(p.out, 0, 0, 2, ' ', 0)
	if len(items) > 0 {
		fmt.Fprintln(table, "KIND\tID\tSCOPE\tDETAIL")
	}
	for _, item := range items {
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", item.Kind, terminal.Printable(item.ID), terminal.Printable(item.Scope.String()), terminal.Printable(item.Detail))
	}
	return table.Flush()
}
