package terminal

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/internal/base/visible"
	"github.com/psych-systems/psych-go/journal"
)

// maxTextTail is how many characters of the model's text an Activity keeps.
const maxTextTail = 200

// Activity tracks what a Run is currently doing, for the status line. It is safe for
// concurrent use.
type Activity struct {
	mu    sync.Mutex
	since time.Time
	phase string
	// text is the unsanitized end of the model's text in this turn, and reasoning that of its reasoning.
	text, reasoning string
	// retry is the current wait for a dependency, or nil.
	retry *journal.RetryScheduled
	// calls holds the calls in flight, oldest first.
	calls []runningCall
}

type runningCall struct {
	id, name string
	since    time.Time
	// progress is the server's latest report, ready to print.
	progress string
}

// Record applies a record.
func (a *Activity) Record(record journal.Record, now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch entry := record.Entry.(type) {
	case journal.RunStarted:
		a.begin("listing tools", now)
	case journal.TurnStarted:
		a.begin("the model is thinking", now)
	case journal.ModelCallFinished:
		a.begin("", now)
		if len(entry.ToolCalls) > 0 {
			a.begin("listing tools", now)
		}
	case journal.ToolCallStarted:
		a.calls = append(a.calls, runningCall{id: entry.CallID, name: visible.Line(entry.Name), since: now})
	case journal.ToolCallFinished:
		if i := slices.IndexFunc(a.calls, func(call runningCall) bool { return call.id == entry.CallID }); i >= 0 {
			a.calls = slices.Delete(a.calls, i, i+1)
		}
		a.since = now
	case journal.RetryScheduled:
		a.retry = &entry
		a.reasoning = ""
		a.text = ""
	case journal.RunContinued:
		a.retry = nil
		a.since = now
	case journal.RunFinished:
		a.begin("", now)
	}
}

func (a *Activity) begin(activity string, now time.Time) {
	a.phase = activity
	a.since = now
	a.text = ""
	a.reasoning = ""
	a.retry = nil
}

// Say appends a delta of the model's text.
func (a *Activity) Say(delta string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.text = lastChars(a.text+delta, maxTextTail)
}

// Reason appends a delta of the model's reasoning.
func (a *Activity) Reason(delta string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.reasoning = lastChars(a.reasoning+delta, maxTextTail)
}

// Reset discards the text and reasoning of a response that failed mid-stream.
func (a *Activity) Reset() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.reasoning = ""
	a.text = ""
}

// Progress shows a server's report next to its call. A total of 0 means unknown.
func (a *Activity) Progress(callID string, done, total float64, message string) {
	if total > 0 {
		message = fmt.Sprintf("%.0f%% %s", 100*min(max(done/total, 0), 1), message)
	} else if message == "" {
		message = fmt.Sprintf("%g done", done)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for i, call := range a.calls {
		if call.id == callID {
			a.calls[i].progress = truncate.Fit(Printable(message), 60)
		}
	}
}

// Describe returns the status line.
func (a *Activity) Describe(now time.Time) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.retry != nil && a.retry.RateLimited {
		return "  waiting for the rate limit of " + Printable(dependencyName(*a.retry))
	}
	if a.retry != nil && !isRoutine(*a.retry) {
		return fmt.Sprintf("  waiting for %s, retry in %s", Printable(dependencyName(*a.retry)), seconds(a.retry.RetryAt.Sub(now)))
	}
	if len(a.calls) > 0 {
		running := make([]string, len(a.calls))
		for i, call := range a.calls {
			running[i] = strings.TrimSpace(fmt.Sprintf("%s %s  %s", call.name, seconds(now.Sub(call.since)), call.progress))
		}
		return "  running  " + strings.Join(running, ", ")
	}
	switch {
	case a.phase == "":
		return ""
	case a.text != "":
		return fmt.Sprintf("  responding %s  %s", seconds(now.Sub(a.since)), lastChars(Printable(a.text), 60))
	case a.reasoning != "":
		return fmt.Sprintf("  thinking %s  %s", seconds(now.Sub(a.since)), lastChars(Printable(a.reasoning), 60))
	default:
		return fmt.Sprintf("  %s %s", a.phase, seconds(now.Sub(a.since)))
	}
}

// seconds formats a running timer for the status line.
func seconds(d time.Duration) string { return fmt.Sprintf("%.1f s", max(d, 0).Seconds()) }
