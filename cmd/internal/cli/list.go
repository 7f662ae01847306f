package cli

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/cmd/internal/terminal"
	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

type listFlags struct {
	scope, tenant, status, spec, kind, since, until, conversation, search, before string
	version, tool, feedback, warning                                              string

	metadata []string
	limit    int
}

func (p *program) listCommand() *cobra.Command {
	var list listFlags
	cmd := &cobra.Command{
		Use:   "ls",
		Short: "List Runs, newest first",
		Example: `  runtime runs ls --spec support --since 24h --metadata ticket=4711
  runtime runs ls --tool shop__refund --feedback -1`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			filter, err := list.filter()
			if err != nil {
				return err
			}
			return p.withRuns(cmd.Context(), func(runs psych.Runs) error {
				visible := visibleRuns{scope: messages.Scope{Tenant: filter.Tenant, Principal: filter.Principal}}
				for _, id := range []*string{&filter.Conversation, &filter.Before} {
					if *id, err = completeRunID(cmd.Context(), runs, *id, visible); err != nil {
						return err
					}
				}
				if !cmd.Flags().Changed("limit") {
					filter.Limit++ // a further Run shows that the default has cut the list
				}
				found, err := runs.Search(cmd.Context(), filter)
				if err != nil {
					return err
				}
				if err := p.listRuns(found[:min(len(found), list.limit)]); err != nil {
					return err
				}
				if len(found) > list.limit {
					p.note("there are more than %d runs; raise --limit, or continue with --before %s", list.limit, found[list.limit-1].RunID)
				}
				return nil
			})
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&list.scope, "scope", "", "filter by `TENANT[/PRINCIPAL]`")
	flags.StringVar(&list.tenant, "tenant", "", "filter by `TENANT`")
	flags.StringVar(&list.status, "status", "", "filter by status: "+strings.Join(runstore.Statuses, ", "))
	flags.StringVar(&list.spec, "spec", "", "filter by the Spec's `NAME`")
	flags.StringVar(&list.version, "version", "", "filter by a Version's `HASH`, or at least its first 8 digits")
	flags.StringVar(&list.tool, "tool", "", "list Runs that called the tool `NAME`, such as shop__refund")
	flags.StringVar(&list.warning, "warning", "", "list Runs that have a warning with this `CODE`, such as write_unknown")
	flags.StringVar(&list.feedback, "feedback", "", "list Runs to which a user gave this `SCORE`: 1 or -1")
	flags.StringVar(&list.kind, "kind", "", "filter by kind: agent, gateway or child")
	flags.StringVar(&list.since, "since", "", "list Runs started at or after `TIME`: RFC 3339, a UTC date, or an age such as 24h or 7d")
	flags.StringVar(&list.until, "until", "", "list Runs started before `TIME`")
	flags.StringArrayVar(&list.metadata, "metadata", nil, "filter by the label `KEY=VALUE`; may be repeated")
	flags.StringVar(&list.conversation, "conversation", "", "list the conversation whose first Run has this `ID`")
	flags.StringVarP(&list.search, "search", "q", "", "list Runs whose ID, input or answer contains `TEXT`")
	flags.StringVar(&list.before, "before", "", "list Runs older than this `ID`, for paging")
	flags.IntVar(&list.limit, "limit", journal.DefaultLimit, "maximum number of Runs")
	flags.BoolVar(&p.asJSON, "json", false, "print JSON, one Run per line")
	cmd.MarkFlagsMutuallyExclusive("scope", "tenant")
	return p.configurable(cmd)
}

func (l listFlags) filter() (journal.Filter, error) {
	switch {
	case l.status != "" && !slices.Contains(runstore.Statuses, l.status):
		return journal.Filter{}, usageError(fmt.Sprintf("unknown status %q; --status must be one of %s", l.status, strings.Join(runstore.Statuses, ", ")), nil)
	case l.limit < 1:
		return journal.Filter{}, usageError("--limit must be at least 1", nil)
	}
	query := url.Values{
		"tenant":       {l.tenant},
		"status":       {l.status},
		"spec":         {l.spec},
		"kind":         {l.kind},
		"since":        {l.since},
		"until":        {l.until},
		"conversation": {l.conversation},
		"q":            {l.search},
		"before":       {l.before},
		"version":      {l.version},
		"tool":         {l.tool},
		"feedback":     {l.feedback},
		"warning":      {l.warning},
	}
	for _, label := range l.metadata {
		key, value, found := strings.Cut(label, "=")
		if !found {
			return journal.Filter{}, usageError(fmt.Sprintf("--metadata must be KEY=VALUE, not %q", label), nil)
		}
		query.Add("metadata."+key, value)
	}
	filter, err := runstore.ParseFilter(query, time.Now())
	if err != nil {
		return filter, usageError(err.Error(), err)
	}
	filter.Limit = l.limit
	if l.scope != "" {
		scope, err := messages.ParseScope(l.scope)
		if err != nil {
			return filter, err
		}
		filter.Tenant = scope.Tenant
		filter.Principal = scope.Principal
	}
	return filter, nil
}

func (p *program) listRuns(found []journal.RunInfo) error {
	if p.asJSON {
		for _, summary := range found {
			if err := p.printJSON(summary); err != nil {
				return err
			}
		}
		return nil
	}
	if len(found) == 0 {
		p.note("no runs found")
		return nil
	}
	table := tabwriter.NewWriter(p.out, 0, 0, 2, ' ', 0)
	row := func(cells ...string) { fmt.Fprintln(table, strings.Join(cells, "\t")) }
	row("RUN", "STATUS", "WAITS FOR", "SPEC", "SCOPE", "STARTED", "INPUT")
	for _, summary := range found {
		waitsFor := string(summary.Reason)
		if summary.WaitsFor == journal.DependencyAgent {
			waitsFor = string(summary.WaitsFor)
		} else if summary.WaitsFor != "" {
			waitsFor = fmt.Sprintf("%s (retry at %s)", summary.WaitsFor, summary.RetryAt.Local().Format(time.DateTime))
		}
		row(terminal.Printable(summary.RunID), string(summary.Status), waitsFor, terminal.Printable(summary.Spec), terminal.Printable(summary.Scope.String()),
			summary.StartedAt.Local().Format(time.DateTime), truncate.Fit(terminal.Printable(summary.InputPreview), 40))
	}
	return table.Flush()
}
