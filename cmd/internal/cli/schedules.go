package cli

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/internal/base/timezone"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// scheduleFunc performs an action and returns what to print, or nil.
type scheduleFunc func(ctx context.Context, schedules psych.Schedules, args []string) (any, error)

func (p *program) schedulesCommand() *cobra.Command {
	byID := func(do func(psych.Schedules, context.Context, string) (journal.Schedule, error)) scheduleFunc {
		return func(ctx context.Context, s psych.Schedules, args []string) (any, error) { return do(s, ctx, args[0]) }
	}
	var flags scheduleFlags
	create := p.scheduleAction("create SPEC", "Add a schedule for a published Spec", func(ctx context.Context, s psych.Schedules, args []string) (any, error) {
		settings, err := flags.settings(args[0])
		if err != nil {
			return nil, err
		}
		return s.Create(ctx, settings)
	})
	replace := p.scheduleAction("replace ID SPEC", "Replace all settings of a schedule, except an omitted time zone", func(ctx context.Context, s psych.Schedules, args []string) (any, error) {
		settings, err := flags.settings(args[1])
		if err != nil {
			return nil, err
		}
		return s.Replace(ctx, args[0], settings)
	})
	flags.add(create)
	flags.add(replace)
	cmd := commandGroup("schedules", "Start Runs at set times", create, replace,
		p.scheduleAction("list", "List schedules", func(ctx context.Context, s psych.Schedules, _ []string) (any, error) {
			return nil, printPages(p, func(page admin.Page) ([]journal.Schedule, string, error) { return s.List(ctx, messages.Scope{}, page) })
		}),
		p.scheduleAction("get ID", "Print a schedule with its next and recent times", byID(psych.Schedules.Get)),
		p.scheduleAction("pause ID", "Stop a schedule from starting Runs", byID(psych.Schedules.Pause)),
		p.scheduleAction("resume ID", "Continue a schedule with its next time", byID(psych.Schedules.Resume)),
		p.scheduleAction("run ID", "Queue a Run of a schedule now", func(ctx context.Context, s psych.Schedules, args []string) (any, error) {
			id, err := s.Run(ctx, args[0])
			return map[string]string{"run_id": id}, err
		}),
		p.scheduleAction("delete ID", "Delete a schedule, but not its Runs", func(ctx context.Context, s psych.Schedules, args []string) (any, error) {
			return nil, s.Delete(ctx, args[0])
		}))
	cmd.Long = cmd.Short + `.

SPEC is the name or the file of a published Spec. The Runs start while runtime serve is running on the same store. A scope
without a principal can also list, pause and delete the schedules of the tenant's users.`
	cmd.Example = `  runtime schedules create support --scope acme/ann --cron "0 8 * * 1-5" --time-zone Europe/Berlin --input "Summarize yesterday's tickets"
  runtime schedules list --scope acme`
	return cmd
}

// scheduleFlags holds the settings of a schedule as they were typed.
type scheduleFlags struct {
	input, cron, at, timeZone, overlap, catchUp string
	metadata                                    []string
}

func (f *scheduleFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.input, "input", "", "start each Run with this `TEXT`")
	flags.StringVar(&f.cron, "cron", "", "run at the times of a five-field `EXPRESSION`, such as \"0 8 * * 1-5\"")
	flags.StringVar(&f.at, "at", "", "run once at `TIME`, such as 2030-01-31T08:00:00+01:00")
	flags.StringVar(&f.timeZone, "time-zone", "", "apply --cron in the IANA `ZONE`, such as Europe/Berlin")
	flags.StringVar(&f.overlap, "overlap", "queue", "the `ACTION` while an earlier Run is unfinished: skip, queue or allow")
	flags.StringVar(&f.catchUp, "catch-up", "1h", "start a Run at most `DURATION` late")
	flags.StringArrayVar(&f.metadata, "metadata", nil, "label each Run with `KEY=VALUE`; may be repeated")
}

func (f *scheduleFlags) settings(specName string) (settings journal.ScheduleSettings, err error) {
	if about, err := os.Stat(specName); err == nil && !about.IsDir() && filepath.Ext(specName) != "" {
		version, err := deployment.ReadSpec(specName)
		if err != nil {
			return settings, err
		}
		specName = version.Name()
	}
	settings = journal.ScheduleSettings{
		Spec:     specName,
		Input:    f.input,
		Cron:     f.cron,
		TimeZone: f.timeZone,
		Overlap:  journal.Overlap(f.overlap),
		Metadata: map[string]string{},
	}
	for _, pair := range f.metadata {
		key, value, ok := strings.Cut(pair, "=")
		if !ok {
			return settings, usageError("--metadata must be KEY=VALUE", nil)
		}
		settings.Metadata[key] = value
	}
	if f.at != "" {
		at, ok := timezone.ParseTime(f.at)
		if !ok {
			return settings, usageError("--at must be a time with an offset, such as 2030-01-31T08:00:00+01:00", nil)
		}
		settings.At = at
	}
	if err := settings.CatchUp.UnmarshalText([]byte(f.catchUp)); err != nil {
		return settings, usageError("--catch-up must be a duration such as 30m or 12h", err)
	}
	return settings, nil
}

// scheduleAction returns a command that takes the arguments in its usage line.
func (p *program) scheduleAction(use, short string, do scheduleFunc) *cobra.Command {
	return p.scoped(&cobra.Command{Use: use, Short: short, RunE: func(cmd *cobra.Command, args []string) error {
		if len(args) != len(strings.Fields(use))-1 {
			return usageError(fmt.Sprintf("got %d arguments; usage: %s", len(args), cmd.UseLine()), nil)
		}
		scope, err := messages.ParseScope(p.scope)
		if err != nil {
			return err
		}
		return p.withAdmin(cmd, func(rt *deployment.Runtime, _ admin.Client) error {
			return p.printResult(do(cmd.Context(), rt.Schedules(scope), args))
		})
	}})
}
