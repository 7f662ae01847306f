package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/spf13/cobra"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/cmd/internal/scaffold"
	"github.com/psych-systems/psych-go/cmd/internal/terminal"
	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
)

func (p *program) runsCommand() *cobra.Command {
	return parentCommand(&cobra.Command{
		Use:   "runs",
		Short: "Inspect and manage durable Runs",
		Long: `Inspect and manage the Runs in a durable store, whichever process executes them. The
store comes from --config, or from runtime.yaml, or is psych.db in this directory.

An ID may be shortened to a prefix that only one Run has, such as run_4kq7. For its first
sub-agent, write run_4kq7-1.

A Run that needs approval or input is suspended and uses no memory. Use approve, deny
or answer. A serving process then continues the Run, or resume continues it here.`,
		Example: `  runtime runs ls --config runtime.yaml
  runtime runs approve run_4kq… --call call_2_1 --seen 8 --by ann --config runtime.yaml
  runtime runs resume run_4kq… --config runtime.yaml`,
	}, p.listCommand(), p.showCommand(), p.recordsCommand(), p.requestCommand(), p.approveCommand(), p.denyCommand(),
		p.answerCommand(), p.endSeriesCommand(), p.cancelCommand(), p.resumeCommand(), p.retryCommand(), p.removeCommand())
}

// runsDeployment returns the deployment whose store the commands for Runs use. A user who omits --config may expect the
// psych.db in this directory, so it adds a note if runtime.yaml names another store.
func (p *program) runsDeployment() (*deployment.Deployment, error) {
	configured, err := deployment.Load(configOrDefault(p.config))
	if err != nil {
		return nil, err
	}
	_, err = os.Stat(deployment.DefaultStore)
	hasDefaultStore := err == nil
	if p.config == "" && hasDefaultStore && configured.HasStoreOtherThan(deployment.DefaultStore) {
		p.note("using the store that %s names, and not %s in this directory", scaffold.ConfigFile, deployment.DefaultStore)
	}
	return configured, nil
}

// withRuns opens the configured Runs for one command.
func (p *program) withRuns(ctx context.Context, do func(psych.Runs) error) error {
	deployed, err := p.runsDeployment()
	if err != nil {
		return err
	}
	store, err := deployed.SharedRecords(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = store.Close() }()
	return do(psych.NewRuns(store))
}

func (p *program) showCommand() *cobra.Command {
	return p.configurable(&cobra.Command{
		Use:   "show ID",
		Short: "Show a Run's turns, calls, waits and token usage",
		Args:  exactlyOne("ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return p.withRun(cmd.Context(), args[0], func(runs psych.Runs, id string) error {
				return p.showRun(cmd.Context(), runs.Store(), id)
			})
		},
	})
}

// seriesInForce returns the series to show with a Run. It ignores errors, because the transcript is still useful with
// contradictory records or an unusable configuration.
func (p *program) seriesInForce(ctx context.Context, store journal.Store, id string) []journal.Series {
	given, _ := runstore.ReadSeries(ctx, store, id, nil)
	if len(given) == 0 || configOrDefault(p.config) == "" { // without a configuration, the rules are unknown
		return given
	}
	deployed, options, err := p.load()
	if err != nil {
		return given
	}
	rules, err := deployed.Gate(ctx, store, options.Logger)
	if err != nil {
		return given
	}
	inForce, _ := runstore.ReadSeries(ctx, store, id, rules)
	return inForce
}

// showRun prints a Run's transcript. If the Run waits for a decision, it adds the approver's briefing and the value for
// --seen.
func (p *program) showRun(ctx context.Context, store journal.Store, id string) error {
	transcript := terminal.NewTranscript(terminal.ColorFor(p.out), p.width())
	transcript.Whole = true
	var standing journal.Standing
	var seen int64
	var blocks [][]string          // the lines of each record
	waitBlocks := map[string]int{} // the index in blocks of each call's latest wait
	for record, err := range runstore.Each(ctx, store, id, 0) {
		if err != nil {
			p.printBlocks(blocks)
			return err
		}
		standing, _ = standing.After([]journal.Record{record})
		seen = record.Seq
		if wait, ok := record.Entry.(journal.Suspended); ok {
			waitBlocks[wait.CallID] = len(blocks)
		}
		blocks = append(blocks, transcript.Lines(record))
	}
	blocks = append(blocks, transcript.SeriesInForce(p.seriesInForce(ctx, store, id)))
	var waits []journal.Suspended
	// A held call can be approved while the turn's other calls are still running, so a running Run may have a briefing too.
	if !standing.Status.Ended() {
		briefing, run := readBriefing(ctx, store, id)
		waits = run.Waits()
		blocks = append(blocks, transcript.EarlierWrites(briefing))
		// An approver sees the end of the output, and other calls could fill the screen. So move the waiting calls there.
		for _, wait := range waits {
			if i, found := waitBlocks[wait.CallID]; found {
				blocks = append(blocks, blocks[i])
				blocks[i] = nil
			}
			if blocked := agentrun.BlockedBy(&run.State, wait.CallID); len(blocked) > 0 {
				blocks = append(blocks, transcript.Queued(agentrun.DescribeBlocked(blocked)))
			}
		}
		blocks = append(blocks, transcript.Cautions(briefing, waits...))
	}
	p.printBlocks(blocks)
	if standing.Status != journal.StatusSuspended {
		return nil
	}
	if slices.ContainsFunc(waits, isLogin) {
		fmt.Fprintln(p.out, transcript.NextStep("the user can "+loginAdvice(id, p.config)))
	}
	takesDecision := func(wait journal.Suspended) bool { return !isLogin(wait) || wait.Deniable }
	if len(waits) == 0 || slices.ContainsFunc(waits, takesDecision) { // the waits are unknown if the records are corrupt
		fmt.Fprintln(p.out, transcript.DecisionHint(seen))
	}
	return nil
}

func isLogin(wait journal.Suspended) bool { return wait.Reason == journal.ReasonAuthorization }

func (p *program) printBlocks(blocks [][]string) {
	for _, line := range slices.Concat(blocks...) {
		fmt.Fprintln(p.out, line)
	}
}

// readBriefing returns the briefing of a Run's approver, and the Run's summary. A user may be looking at the Run because its
// records are corrupt, so an error only marks the briefing as unavailable, and leaves the summary empty.
func readBriefing(ctx context.Context, store journal.Store, id string) (approval.Briefing, *runlog.Summary) {
	run, err := runstore.Summarize(ctx, store, id)
	if err != nil {
		return approval.Briefing{LaterMessagesUnavailable: true, EarlierWritesUnavailable: true}, &runlog.Summary{}
	}
	return agentrun.NewBriefer(store).Brief(ctx, run.Started, id, agentrun.Waits(run)), run
}

func (p *program) recordsCommand() *cobra.Command {
	var after int64
	var follow bool
	cmd := &cobra.Command{
		Use:   "records ID",
		Short: "Print a Run's records as JSON, one per line",
		Args:  exactlyOne("ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return p.withRun(cmd.Context(), args[0], func(runs psych.Runs, id string) error {
				return p.printRecords(cmd.Context(), runs, id, after, follow)
			})
		},
	}
	cmd.Flags().Int64Var(&after, "after", 0, "print only records after sequence number `N`")
	cmd.Flags().BoolVar(&follow, "follow", false, "print new records until the Run finishes")
	return p.configurable(cmd)
}

func (p *program) printRecords(ctx context.Context, runs psych.Runs, id string, after int64, follow bool) error {
	records := runstore.Each(ctx, runs.Store(), id, after)
	if follow {
		records = runs.Follow(ctx, id, after)
	}
	for record, err := range records {
		if err := p.printResult(record, err); err != nil {
			return err
		}
	}
	if follow && ctx.Err() != nil {
		return &workError{errors.New("interrupted before the run ended")}
	}
	return nil
}
