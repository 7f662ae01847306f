package eval

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/internal/engine"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// maxModelRetries limits a trial's retries of an unavailable model. A real Run would retry until its deadline.
const maxModelRetries = 3

// watcher follows the Runs of one trial. It abandons the trial if a provider fails, which says nothing about the agent,
// and notes what makes the Runs differ from real ones. It is safe for concurrent use.
type watcher struct {
	c       *Case
	fault   Fault
	version spec.Version
	abandon func(error)
	began   time.Time

	mu sync.Mutex
	// portErrors holds the first bytes of each error that a model's port has returned, to recognize it in a Run's error.
	portErrors []string
	// unanswered holds the start time of each model request that is in flight or was cancelled.
	unanswered []time.Time
	// subAgents maps the ID of each sub-agent's Run to the name of its Spec.
	subAgents map[string]string
	// notes describes how the Runs differed from real ones, which includes their warnings. They change no status.
	notes []string
	// inconclusive holds the reasons why the trial cannot pass, such as a sub-agent that failed for lack of a definition.
	inconclusive []string
	// incomplete means that a Run needed a definition that the case lacks. responded is set by the first model response.
	incomplete, responded bool
	// spent is the total of the responses so far, which an abandoned Run does not report.
	spent journal.Spend
}

// addOnce appends a formatted line, unless lines already has it.
func addOnce(lines *[]string, format string, args ...any) {
	if line := fmt.Sprintf(format, args...); !slices.Contains(*lines, line) {
		*lines = append(*lines, line)
	}
}

// recordUndefined records that a Run needed a server that the case does not define.
func (w *watcher) recordUndefined(what string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.incomplete = true
	addOnce(&w.notes, "%s", what)
}

// observe inspects each journal entry of the trial's Runs before it is stored.
func (w *watcher) observe(runID string, entry journal.Entry) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, recorded := range journal.WarningsOf(entry) {
		// The name of a trial that injects an unknown outcome already says so.
		isInjected := w.fault.Outcome == journal.OutcomeUnknown && warning.Code(recorded.Code) == warning.WriteUnknown
		if !isInjected {
			addOnce(&w.notes, "warning: %s (%s)", truncate.Line(recorded.Text, 300), recorded.Code)
		}
	}
	switch entry := entry.(type) {
	case journal.RunStarted:
		if entry.Parent != nil {
			w.subAgents[runID] = entry.Spec
			w.checkHostTools(entry.Spec)
		}
	case journal.RetryScheduled:
		if entry.Dependency != journal.DependencyAgent && entry.Attempt > maxModelRetries {
			w.abandon(errors.New(entry.Because))
		}
	case journal.ModelCallFinished:
		w.responded = true
		w.spent = w.spent.Add(journal.Spend{Tokens: entry.Usage.Tokens(), Cost: entry.Cost})
	case journal.RunFinished:
		if entry.Error != nil {
			w.checkModelTimeout(entry.Error)
			w.checkFailure(runID, entry.Error.Message)
		}
	}
}

func (w *watcher) checkHostTools(name string) {
	for _, agent := range w.version.Tree() {
		if agent.Name() != name {
			continue
		}
		if err := checkHostTools(agent.Spec(), w.c); err != nil {
			w.incomplete = true
			addOnce(&w.notes, "sub-agent %s: %v", name, err)
		}
	}
}

// checkModelTimeout abandons the trial if the deadline expired and one model request had hung for over half of the trial.
func (w *watcher) checkModelTimeout(cause *journal.Error) {
	for _, sent := range w.unanswered {
		if waited := time.Since(sent); cause.Kind == failure.KindDeadlineExceeded && 2*waited > time.Since(w.began) {
			w.abandon(fmt.Errorf("the model had not responded after %s, when the deadline expired", waited.Round(time.Second)))
		}
	}
}

// checkFailure abandons the trial if a Run failed with a provider's error, and otherwise records a sub-agent's failure.
// The parent of a failed sub-agent often completes, so the root's state does not show it.
func (w *watcher) checkFailure(runID, message string) {
	name, isSubAgent := w.subAgents[runID]
	switch {
	case slices.ContainsFunc(w.portErrors, func(text string) bool { return strings.Contains(message, text) }):
		w.abandon(errors.New(message))
	case isSubAgent && w.incomplete:
		addOnce(&w.inconclusive, "sub-agent %s failed because the case is incomplete, so its calls were not checked", name)
	case isSubAgent:
		addOnce(&w.notes, "sub-agent %s failed: %s", name, truncate.Line(message, 300))
	}
}

// watchModels returns a configuration whose models report their errors to w.
func (w *watcher) watchModels(config engine.Config) engine.Config {
	watch := func(connect engine.Model) engine.Model {
		if connect == nil {
			return nil
		}
		return func(out *egress.Egress, logger *zap.Logger) (model.Port, error) {
			port, err := connect(out, logger)
			return watchedPort{port, w}, err
		}
	}
	named := make(map[string]engine.Model, len(config.Models))
	for name, connect := range config.Models {
		named[name] = watch(connect)
	}
	config.Model = watch(config.Model)
	config.Models = named
	return config
}

type watchedPort struct {
	port model.Port
	w    *watcher
}

// Generate implements [model.Port]. It records each error as the provider's, except an overflow of the context window,
// which the agent causes.
func (p watchedPort) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	sent := time.Now()
	p.w.mu.Lock()
	p.w.unanswered = append(p.w.unanswered, sent)
	p.w.mu.Unlock()
	response, err := p.port.Generate(ctx, request, onText)
	if err != nil && ctx.Err() != nil {
		return response, err
	}
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	i := slices.Index(p.w.unanswered, sent)
	p.w.unanswered = slices.Delete(p.w.unanswered, i, i+1)
	if _, overflow := errors.AsType[*model.ContextOverflow](err); err != nil && !overflow {
		addOnce(&p.w.portErrors, "%s", truncate.Bytes(err.Error(), 60))
	}
	return response, err
}
