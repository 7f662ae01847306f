package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/internal/base/visible"
	"github.com/psych-systems/psych-go/internal/eval"
	"github.com/psych-systems/psych-go/internal/llm/modelrouter"
	"github.com/psych-systems/psych-go/internal/turn/evalcase"
	"github.com/psych-systems/psych-go/spec"
)

// maxRepeat and maxParallel limit the flags of "runtime eval".
const maxRepeat, maxParallel = 1000, 64

const evalHelp = `Run the Spec's model on each case, and check the case's expectations. A CASE is a file
that "runtime eval add" wrote, or a directory of them. SPEC defaults to agent.yaml, and
--config to runtime.yaml.

Tools are answered from the case. No MCP server, peer or host tool is called, and nothing
is written to the store. The rules apply, and a call that needs approval is approved
unless the case denies it. A write must match a recorded call. A read gets the nearest
recorded one with the same numbers and identifiers. Any other call gets an error.

--faults runs each case again for each write, once with the outcome unknown and once with
an error. Such a trial fails if a write may take effect more often than recorded.

The exit code is 1 if a trial fails, is inconclusive or has an error, and 2 if a file is
invalid.`

// evalFlags holds the flags of "runtime eval".
type evalFlags struct {
	suite                     eval.Suite
	junit, baseline, passRate string
	model, endpoint           string
}

func (p *program) evalCommand() *cobra.Command {
	var f evalFlags
	cmd := &cobra.Command{
		Use:   "eval [SPEC] CASE...",
		Short: "Test an agent against recorded Runs",
		Long:  evalHelp,
		Example: `  runtime eval add run_4kq… --out cases/refund.yaml
  runtime eval agent.yaml cases --faults --repeat 10 --pass-rate 0.9 --junit report.xml
  runtime eval agent.yaml cases --model gpt-6-luna --baseline agent.yaml`,
		Args: func(cmd *cobra.Command, args []string) error {
			switch {
			case len(args) > 0 && holdsCases(args[0]):
				return specOrDefault(cmd, nil)
			case len(args) < 2:
				return usageError("CASE is missing: "+cmd.UseLine(), nil)
			default:
				return nil
			}
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.validate(cmd); err != nil {
				return err
			}
			if holdsCases(args[0]) {
				return p.evaluate(cmd.Context(), f, selectSpec(nil), args)
			}
			return p.evaluate(cmd.Context(), f, args[0], args[1:])
		},
	}
	flags := cmd.Flags()
	flags.BoolVar(&f.suite.Faults, "faults", false, "also run each case with each write's outcome unknown, and failed")
	flags.IntVar(&f.suite.Repeat, "repeat", 1, "run each trial `N` times")
	flags.IntVar(&f.suite.Parallel, "parallel", 4, "run up to `N` trials concurrently")
	flags.StringVar(&f.passRate, "pass-rate", "1", "the `SHARE` of each trial's repetitions that must pass, as in 0.9 or 90%")
	flags.StringVar(&f.model, "model", "", "replace the Spec's model and its fallbacks with the model with this `ID`")
	flags.StringVar(&f.endpoint, "endpoint", "", "with --model, use the endpoint with this `NAME` instead of the Spec's")
	flags.StringVar(&f.suite.Judge.Model, "judge-model", "", "grade judge expectations with the model with this `ID`")
	flags.StringVar(&f.suite.Judge.Endpoint, "judge-endpoint", "", "with --judge-model, use the endpoint with this `NAME` instead of the default one")
	flags.StringVar(&f.baseline, "baseline", "", "also run the cases with this `SPEC`, and compare pass rate, turns and cost")
	flags.StringVar(&f.junit, "junit", "", "write the results to `FILE` as JUnit XML")
	flags.BoolVar(&p.asJSON, "json", false, "print the results as one JSON object")
	cmd.AddCommand(p.evalAddCommand())
	return p.configurable(cmd)
}

// holdsCases reports whether an argument is a case or a directory, and so cannot be a Spec.
func holdsCases(path string) bool {
	about, err := os.Stat(path)
	if err != nil || !about.Mode().IsRegular() { // a pipe can be read only once
		return err == nil && about.IsDir()
	}
	data, err := os.ReadFile(path)
	return err == nil && deployment.Classify(data) == deployment.CaseFile
}

// validate also sets the suite's pass rate.
func (f *evalFlags) validate(cmd *cobra.Command) error {
	for _, name := range []string{"model", "judge-model", "baseline"} { // such as an unset variable in a CI script
		if flag := cmd.Flags().Lookup(name); flag.Changed && strings.TrimSpace(flag.Value.String()) == "" {
			return usageError("--"+name+" is empty", nil)
		}
	}
	number, isPercent := strings.CutSuffix(f.passRate, "%")
	rate, err := strconv.ParseFloat(number, 64)
	if isPercent {
		rate /= 100
	}
	f.suite.PassRate = rate
	switch {
	case err != nil || !(rate > 0 && rate <= 1):
		return usageError("--pass-rate must be above 0 and at most 1, as in 0.9, or a percentage, as in 90%", nil)
	case f.suite.Repeat < 1 || f.suite.Repeat > maxRepeat:
		return usageError(fmt.Sprintf("--repeat must be from 1 to %d", maxRepeat), nil)
	case f.suite.Parallel < 1 || f.suite.Parallel > maxParallel:
		return usageError(fmt.Sprintf("--parallel must be from 1 to %d", maxParallel), nil)
	case f.endpoint != "" && f.model == "":
		return usageError("--endpoint needs --model", nil)
	case f.suite.Judge.Endpoint != "" && f.suite.Judge.Model == "":
		return usageError("--judge-endpoint needs --judge-model", nil)
	}
	return nil
}

// readSpecs sets the suite's Version and returns the baseline's. The default judge is the model in the Spec's file, so
// that --model and --baseline do not change who grades.
func (f *evalFlags) readSpecs(file string) (baseline spec.Version, err error) {
	if f.suite.Version, err = deployment.ReadSpec(file); err != nil {
		return baseline, err
	}
	definition := f.suite.Version.Spec()
	own := &definition.Model
	f.suite.DefaultJudge = (evalcase.JudgeModel{Model: own.Model, Endpoint: own.Endpoint})
	if f.model != "" {
		if f.endpoint != "" && modelrouter.Canonical(f.endpoint) != modelrouter.Canonical(own.Endpoint) {
			own.Endpoint = f.endpoint
			own.ExtraBody = "" // it is specific to one provider
		}
		own.Model = f.model
		own.Fallback = nil
		if f.suite.Version, err = spec.New(definition); err != nil {
			return baseline, err
		}
	}
	if f.baseline == "" {
		return baseline, nil
	}
	return deployment.ReadSpec(f.baseline)
}

func (p *program) evaluate(ctx context.Context, f evalFlags, specFile string, paths []string) error {
	baselineVersion, err := f.readSpecs(specFile)
	if err != nil {
		return err
	}
	cases, err := eval.Load(paths...)
	if err != nil {
		return err
	}
	eval.DefineHostTools(cases, p.host.Definitions())
	deployed, err := p.host.LoadCheckout(configOrDefault(p.config))
	if err != nil {
		return err
	}
	if deployed.LacksSecretsFile {
		p.note("%s does not exist; continuing without its secrets", deployed.Config.Secrets.File)
	}
	options := deployed.Options()
	if options.Logger, err = p.logger(); err != nil {
		return err
	}
	if options.Model, options.Models, err = deployed.Models(); err != nil {
		return err
	}
	release, err := deployed.UseStored(ctx, &options, false)
	if err != nil {
		return err
	}
	defer release()
	if f.junit != "" { // fail before the model is paid for
		if err := writeNewFile(f.junit, nil, true); err != nil {
			return err
		}
	}
	suite := f.suite
	suite.Config = options.EngineConfig()
	suite.Progress = p.trialPrinter("")
	report := suite.Run(ctx, cases)
	if f.baseline == "" {
		return p.finishEvaluation(ctx, f, report, nil)
	}
	suite.Version = baselineVersion
	suite.Progress = p.trialPrinter("baseline ")
	return p.finishEvaluation(ctx, f, report, new(suite.Run(ctx, cases)))
}

func (p *program) trialPrinter(prefix string) func(eval.Trial, int, int) {
	return func(trial eval.Trial, done, total int) {
		fmt.Fprintln(p.err, visible.Line(fmt.Sprintf("%s[%d/%d] %s  %s, %s", prefix, done, total, trial.Status, trial.Case.Name, trial.Name())))
	}
}

// finishEvaluation writes the results. A baseline, which may be nil, is allowed to fail, but not to have errors.
func (p *program) finishEvaluation(ctx context.Context, f evalFlags, report eval.Report, baseline *eval.Report) (err error) {
	verdict := report.Err()
	table := report.Table()
	document := report.Document()
	if baseline != nil {
		table += "\n" + report.Comparison(*baseline)
		document.Baseline = baseline.Document()
		if n := baseline.Count(eval.Errored); n > 0 && verdict == nil {
			verdict = fmt.Errorf("%d of the baseline's %d trials had an error, so the comparison is incomplete", n, len(baseline.Trials))
		}
	}
	document.OK = verdict == nil && ctx.Err() == nil
	if p.asJSON {
		err = p.printJSON(document)
	} else {
		_, err = io.WriteString(p.out, table)
	}
	if f.junit != "" {
		encoded, encodeErr := report.JUnit()
		err = errors.Join(err, encodeErr, writeNewFile(f.junit, encoded, true))
	}
	switch {
	case err != nil:
		return &workError{err}
	case ctx.Err() != nil:
		return ctx.Err()
	case verdict != nil:
		return &workError{verdict}
	default:
		return nil
	}
}

func (p *program) evalAddCommand() *cobra.Command {
	var out string
	var force bool
	cmd := &cobra.Command{
		Use:   "add RUN --out FILE",
		Short: "Write a finished Run as an editable case",
		Long: `Write a finished Run as a case: its input, the definitions of its tools, their results,
and the expectation that it completes with the same writes. The case includes the calls
of sub-agents and programs, and whatever data the tools returned.`,
		Example: `  runtime eval add run_4kq… --out cases/refund.yaml --config runtime.yaml`,
		Args:    exactlyOne("RUN"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return p.withRun(cmd.Context(), args[0], func(runs psych.Runs, id string) error {
				data, err := evalcase.Export(cmd.Context(), runs.Store(), id)
				if err != nil {
					return err
				}
				if out == "" || out == "-" {
					_, err = p.out.Write(data)
					return err
				}
				if err := writeNewFile(out, data, force); err != nil {
					return err
				}
				p.note("wrote %s; test it with: runtime eval SPEC %s%s", out, out, configSuffix(p.config))
				return nil
			})
		},
	}
	cmd.Flags().StringVar(&out, "out", "", "write the case to `FILE` instead of standard output")
	cmd.Flags().BoolVar(&force, "force", false, "replace the file if it exists")
	return p.configurable(cmd)
}

// writeNewFile creates a file and its directory. It fails if the file exists, unless replace is set.
func writeNewFile(path string, data []byte, replace bool) error {
	flag := os.O_EXCL
	if replace {
		flag = os.O_TRUNC
	}
	_ = os.MkdirAll(filepath.Dir(path), 0o750) // opening the file reports the error
	file, err := os.OpenFile(filepath.Clean(path), os.O_WRONLY|os.O_CREATE|flag, 0o600)
	if err == nil {
		_, err = file.Write(data)
		err = errors.Join(err, file.Close())
	}
	switch {
	case errors.Is(err, fs.ErrExist):
		return usageError(path+" exists; choose another name, or pass --force to replace it", err)
	case err != nil:
		return &workError{fmt.Errorf("cannot write the file: %w", err)}
	default:
		return nil
	}
}
