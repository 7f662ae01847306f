//go:build linux

package clustertest

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/journal"
)

// verdict is the result of comparing the servers' request logs with the journal.
type verdict struct {
	runs, children, calls, refreshes, consents int
	// resent counts refresh tokens that their owner resent after getting no response, and inherited those that the
	// next owner resent.
	resent, inherited int
	outcomes          map[string]int
	states            map[string]int
	// longest is the longest time between a call's start and its outcome.
	longest    time.Duration
	violations []string

	failed, stranded, doubleWrites, foreignTokens, exits int
	// unsentUnknown describes the calls that never reached the tool, but whose outcome the sending process
	// recorded as unknown. In two cases the process cannot know whether a call arrived, so these are only
	// counted: another process took the Run over (takenOver), or the server closed the connection during the
	// request (interrupted).
	unsentUnknown          []string
	takenOver, interrupted int
}

func (v *verdict) violate(format string, arguments ...any) {
	v.violations = append(v.violations, fmt.Sprintf(format, arguments...))
}

// verify checks the guarantees against everything that the servers and the journal recorded.
func verify(t *testing.T, o *servers, l *load, nodes []*node) *verdict {
	t.Helper()
	v := &verdict{consents: l.consents, outcomes: map[string]int{}, states: map[string]int{}}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, one := range nodes {
		one.mu.Lock()
		if v.exits += one.exits; one.exits > 0 {
			v.violate("%s exited %d times", one.name, one.exits)
		}
		one.mu.Unlock()
	}
	v.foreignTokens = len(o.foreign)
	for _, foreign := range o.foreign {
		v.violate("a token of another key: %s", foreign)
	}
	for what, times := range o.charged {
		if times > 1 {
			v.doubleWrites++
			v.violate("a write call was made %d times: %+v", times, what)
		}
	}
	for _, sent := range o.refreshes() {
		if len(sent) > 1 {
			t.Logf("a refresh token was sent %d times: %v", len(sent), sent)
		}
		v.checkRefresh(sent, nodes)
	}
	for id, one := range l.all() {
		v.checkRun(t, o, l, id, one)
	}
	stored, err := psych.NewRuns(l.store).Stats(t.Context(), journal.Filter{Kind: journal.KindChild, Since: time.Now().Add(-24 * time.Hour), Until: time.Now()}, 48*time.Hour)
	children := v.children + l.otherChildren
	if err != nil || len(stored) != 1 || stored[0].Runs < int64(children) || stored[0].Runs > int64(children+l.unconfirmed) {
		v.violate("the calls name %d children, but the store has %+v (%v)", children, stored, err)
	}
	return v
}

func (v *verdict) checkRun(t *testing.T, o *servers, l *load, id string, one admitted) {
	t.Helper()
	records, err := l.store.Read(t.Context(), id, 0)
	if err != nil {
		v.violate("the run %s cannot be read: %v", id, err)
		return
	}
	state, err := journal.Fold(slices.Values(records))
	if err != nil {
		v.violate("the run %s is forked: %v", id, err)
		return
	}
	v.runs++
	standing, _ := journal.Standing{}.After(records)
	v.states[strings.TrimSpace(fmt.Sprintf("%s %s", standing.Status, standing.Reason))]++
	if state.Finished == nil {
		v.stranded++
		v.violate("the run %s of %s is lost: %s %s, owner %q", id, one.tenant, standing.Status, standing.Reason, standing.Owner)
	} else if state.Finished.State != journal.StateCompleted {
		v.failed++
		v.violate("the run %s of %s ended %s: %+v\n%s", id, one.tenant, state.Finished.State, state.Finished.Error, timeline(records))
	}
	v.checkUnknown(o, id, one, records)
	started := map[string]time.Time{}
	outcomes := map[string]int{}
	for _, record := range records {
		switch entry := record.Entry.(type) {
		case journal.ToolCallStarted:
			if started[entry.CallID] = record.At; entry.Child != "" {
				v.children++
				v.checkRun(t, o, l, entry.Child, one)
			}
		case journal.ToolCallFinished:
			v.calls++
			if outcomes[entry.CallID]++; entry.Name == clerk {
				if entry.Outcome != journal.OutcomeOK {
					v.violate("the delegation of the run %s is %s: %s", id, entry.Outcome, entry.Result)
				}
				continue
			}
			outcome := string(entry.Outcome)
			if entry.Error != nil {
				outcome += " " + string(entry.Error.Kind)
			}
			v.outcomes[outcome]++
			v.checkCall(o, one, entry)
			if begun, known := started[entry.CallID]; known {
				v.longest = max(v.longest, record.At.Sub(begun))
			}
		}
	}
	for call, times := range outcomes {
		if times != 1 {
			v.violate("the call %s of the run %s has %d outcomes", call, id, times)
		}
	}
}

// timeline lists the time, type and owner of a Run's last records.
func timeline(records []journal.Record) string {
	const shown = 16
	var standing journal.Standing
	var lines []string
	for i, record := range records {
		standing, _ = standing.After(records[i : i+1])
		lines = append(lines, fmt.Sprintf("  %s %s %s", record.At.Format("15:04:05.000"), record.Entry.Type(), standing.Owner))
	}
	return strings.Join(lines[max(0, len(lines)-shown):], "\n")
}

// checkUnknown classifies a Run's unknown outcomes for calls that the tool never received.
func (v *verdict) checkUnknown(o *servers, id string, one admitted, records []journal.Record) {
	var standing journal.Standing
	startedBy := map[string]string{}
	for i, record := range records {
		standing, _ = standing.After(records[i : i+1])
		switch entry := record.Entry.(type) {
		case journal.ToolCallStarted:
			startedBy[entry.CallID] = standing.Owner
		case journal.ToolCallFinished:
			switch {
			case entry.Outcome != journal.OutcomeUnknown || o.executions(one, entry.CallID) > 0:
			case startedBy[entry.CallID] != standing.Owner:
				v.takenOver++
			case record.At.Sub(o.toolsStopped).Abs() < 2*time.Second:
				v.interrupted++
			default:
				v.unsentUnknown = append(v.unsentUnknown, fmt.Sprintf("unsent call %s of Run %s is unknown: %+v", entry.CallID, id, entry.Error))
			}
		}
	}
}

// executions returns how often the tool executed a call. The caller holds o.mu.
func (o *servers) executions(one admitted, callID string) int {
	var step int
	_, _ = fmt.Sscanf(callID, "call_%d", &step)
	return o.charged[charge{one.tenant, one.number, step}]
}

// checkCall compares an outcome with what the tool did.
func (v *verdict) checkCall(o *servers, one admitted, done journal.ToolCallFinished) {
	made := o.executions(one, done.CallID)
	switch {
	case done.Outcome == journal.OutcomeOK && made != 1:
		v.violate("the call %s of %s %d is ok and was made %d times", done.CallID, one.tenant, one.number, made)
	case done.Outcome == journal.OutcomeRefused && made != 0:
		v.violate("the call %s of %s %d was refused and made", done.CallID, one.tenant, one.number)
	case done.Outcome == journal.OutcomeError && made != 0 && done.Error != nil && done.Error.Kind != failure.KindMcpToolError:
		v.violate("the call %s of %s %d failed with %s, as if it had not been made", done.CallID, one.tenant, one.number, done.Error.Kind)
	}
}

func (v *verdict) String() string {
	var text strings.Builder
	fmt.Fprintf(&text, "%d runs (%d of them children), %d calls, %d refreshes, %d sent again by their owner, %d by the next, %d consents given again, the longest call %s\n", v.runs, v.children, v.calls, v.refreshes, v.resent, v.inherited, v.consents, v.longest.Round(time.Millisecond))
	fmt.Fprintf(&text, "%d failed, %d stranded, %d double writes, %d foreign tokens, %d process exits\n", v.failed, v.stranded, v.doubleWrites, v.foreignTokens, v.exits)
	fmt.Fprintf(&text, "unknown but never received: %d by the Run's own process, %d after a takeover, %d as the server stopped\n", len(v.unsentUnknown), v.takenOver, v.interrupted)
	for _, counted := range []map[string]int{v.states, v.outcomes} {
		for _, what := range slices.Sorted(maps.Keys(counted)) {
			fmt.Fprintf(&text, "%6d %s\n", counted[what], what)
		}
	}
	return text.String()
}
