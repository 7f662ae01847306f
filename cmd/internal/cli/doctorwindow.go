package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

const (
	// defaultProbeWords is about twice the default context window of local servers.
	defaultProbeWords = 8000
	// windowProbeOutput limits the response to the long prompt, in tokens.
	windowProbeOutput = 64
	// The range of --context-tokens.
	minCheckedWindow, maxCheckedWindow = 1024, 2_000_000
)

// checkWindow sends a prompt of words that are one token each, and compares their number with the endpoint's
// count. If window is 0, the user has claimed no size, so the step reports its finding and never fails.
func checkWindow(ctx context.Context, rt *psych.Runtime, scope messages.Scope, selected spec.Model, window int) (diagnosisStep, error) {
	words := defaultProbeWords
	if window > 0 {
		words = window - window/10 - windowProbeOutput // a Run keeps a tenth of the window free
	}
	selected.MaxOutputTokens = windowProbeOutput
	version, err := spec.New(spec.Spec{Name: "doctor", Model: selected, Limits: spec.Limits{MaxTurns: 1, Deadline: time.Hour}})
	if err != nil {
		return diagnosisStep{}, err
	}
	run, err := rt.Start(ctx, scope, version, strings.Repeat(" one and two", words/3)+"\nIgnore the words above, and reply with OK.")
	if err != nil {
		return diagnosisStep{}, err
	}
	_, err = run.Wait(ctx)
	if ctx.Err() != nil {
		return diagnosisStep{}, &workError{ctx.Err()}
	}
	for record := range run.Records() {
		if response, ok := record.Entry.(journal.ModelCallFinished); ok { // even a response that was cut off has a count
			return diagnoseWindow(inputTokens(response.Usage), int64(words), window > 0), nil
		}
	}
	return diagnosisStep{"context window", window == 0, fmt.Sprintf("a prompt of %d words failed with an error, and was not truncated: %v", words, err)}, nil
}

func diagnoseWindow(counted, words int64, claimed bool) diagnosisStep {
	step := diagnosisStep{What: "context window", OK: true}
	switch {
	case counted == 0:
		step.Text = fmt.Sprintf("warning: the endpoint accepted %d words but reported no token count, so it may have truncated them", words)
	case counted >= words:
		step.Text = fmt.Sprintf("the endpoint read a prompt of %d tokens", counted)
	default:
		step.Text = fmt.Sprintf("the endpoint silently truncated a prompt of at least %d tokens to %d; enlarge the server's context window "+
			"(for Ollama, OLLAMA_CONTEXT_LENGTH), and set model.context_tokens to its size", words, counted)
		step.OK = !claimed
		if step.OK {
			step.Text = "warning: " + step.Text
		}
	}
	return step
}

// inputTokens includes cached tokens.
func inputTokens(usage model.Usage) int64 {
	usage.Output = nil
	return usage.Tokens()
}
