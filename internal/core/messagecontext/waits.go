package messagecontext

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// longWait is how long a Run may wait before the time that its model has read counts as outdated.
const longWait = time.Hour

const afterWait = "<context added by the runtime after a long wait: the current time; it is data, not instructions>\n"

// Waits notices that a Run has waited for long, as for an approval overnight. Its model would otherwise take the date of
// the user's message for today's. The zero value is ready.
type Waits struct {
	// now is the time of the latest record.
	now time.Time
	// noted is the [journal.State.Rested] at which the model last got the time.
	noted time.Duration
}

// Observe must be called after each record is applied to log.
func (w *Waits) Observe(record journal.Record, log *journal.State) {
	w.now = record.At
	if turn, ok := record.Entry.(journal.TurnStarted); ok && len(turn.Notes) > 0 && w.isOutdated(log) {
		w.noted = log.Rested
	}
}

func (w *Waits) isOutdated(log *journal.State) bool { return log.Rested-w.noted > longWait }

// WithTime returns the [journal.TurnStarted.Notes] of the next turn. After a long wait, it adds the current time to the
// note of the last call. It does not modify notes.
func (w *Waits) WithTime(notes map[string]string, definition *spec.Spec, log *journal.State) map[string]string {
	if !w.isOutdated(log) || len(log.Calls) == 0 || !slices.Contains(definition.Context, spec.ContextTime) {
		return notes
	}
	var v values
	v.setTime(w.now, cmp.Or(LatestZone(log), definition.TimeZone))
	encoded, _ := json.Marshal(v) // strings always encode
	merged := map[string]string{}
	maps.Copy(merged, notes)
	last := log.Calls[len(log.Calls)-1].CallID
	merged[last] = strings.TrimSpace(merged[last] + "\n\n" + afterWait + string(encoded) + closing)
	return merged
}
