package psychtest

import (
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/eval"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

// Eval runs evaluation cases, as "runtime eval" does, and reports each trial that fails, is inconclusive or has an
// error. A path is a case file or a directory of them. options needs a model, which also serves a case's judge_model.
// Tools are answered from the cases, so options.Tools is not used.
func Eval(t testing.TB, version psych.Version, options psych.Options, paths ...string) {
	t.Helper()
	evaluate(t, eval.Suite{Config: bridge.Config(options), Version: version}, paths)
}

// EvalFaults is like [Eval], but also runs each case with each write's outcome unknown, and with each write failed.
// Such a trial fails if a write may take effect more often than the case lists it, and a case with writes fails if no
// fault could be injected.
func EvalFaults(t testing.TB, version psych.Version, options psych.Options, paths ...string) {
	t.Helper()
	evaluate(t, eval.Suite{Config: bridge.Config(options), Version: version, Faults: true}, paths)
}

func evaluate(t testing.TB, suite eval.Suite, paths []string) {
	t.Helper()
	cases, err := eval.Load(paths...)
	testfail.On(t, err)
	if len(cases) == 0 {
		t.Fatal("no case was given")
	}
	result := suite.Run(t.Context(), cases)
	for _, warning := range result.Warnings {
		t.Logf("warning: %s", warning)
	}
	for _, trial := range result.Trials {
		report := t.Logf
		if trial.Status != eval.Passed && trial.Status != eval.Skipped {
			report = t.Errorf
		}
		report("%s, %s: %s", trial.Case.Name, trial.Name(), strings.Join(append([]string{string(trial.Status)}, trial.Details()...), "\n  "))
	}
}
