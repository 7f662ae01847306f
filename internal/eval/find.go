package eval

import (
	"slices"

	"github.com/psych-systems/psych-go/internal/turn/evalcase"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/spec"
)

// The methods in this file choose the entry, an element of a case's calls, that answers a call of the agent. Callers of the
// player's methods hold p.mu.

// isRead reports whether a tool is read-only and answered from the case, so that its calls need not match an entry exactly.
func (c *Case) isRead(tool string) bool {
	return narrow.Class(c.tools[tool].Class) == narrow.ReadOnly && tool != spec.AskUser && !c.Executes(tool)
}

// isPlayedWrite reports whether an entry is a write that the case answers, so that a fault can replace its outcome.
func (c *Case) isPlayedWrite(entry int) bool {
	call := c.Calls[entry]
	return isWrite(c.tools[call.Tool].Class) && !call.IsDecisionOnly() && !c.Executes(call.Tool)
}

func (c *Case) hasPlayedWrite() bool {
	for i := range c.Calls {
		if c.isPlayedWrite(i) {
			return true
		}
	}
	return false
}

// best returns the index of the tool's entry with the lowest rank, or -1. Ranks are compared element by element, and a nil
// rank excludes an entry. Of equal entries it takes the first unused one, or the last if all have been used.
//
// Ranking is costly, so best stops at a rank of zeros. An agent that follows the case gets that for the first unused entry.
func (p *player) best(tool string, withDenied bool, rank func(i int) []float64) int {
	found := -1
	var lowest []float64
	for i := range p.byPreference {
		if call := &p.c.Calls[i]; call.Tool != tool || (call.IsDecisionOnly() && !withDenied) {
			continue
		}
		own := rank(i)
		if own == nil || (found >= 0 && slices.Compare(own, lowest) >= 0) {
			continue
		}
		if slices.Max(own) == 0 {
			return i
		}
		found = i
		lowest = own
	}
	return found
}

// byPreference yields the indexes of the unused entries in order, and then those of the used ones, the last one first.
func (p *player) byPreference(yield func(int) bool) {
	for i, used := range p.used {
		if !used && !yield(i) {
			return
		}
	}
	for i, used := range slices.Backward(p.used) {
		if used && !yield(i) {
			return
		}
	}
}

// boolToFloat returns 1 for true and 0 for false. In a rank, false is therefore better.
func boolToFloat(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// find returns the entry that answers a call, or -1. It considers denied and put-off entries only if withDenied is set.
func (p *player) find(tool string, arguments []byte, withDenied bool) int {
	if p.c.isRead(tool) {
		return p.best(tool, withDenied, func(i int) []float64 { return p.rankRead(i, arguments) })
	}
	return p.best(tool, withDenied, func(i int) []float64 {
		if !p.c.Calls[i].Matches(tool, arguments) {
			return nil
		}
		return []float64{boolToFloat(p.used[i])}
	})
}

// rankRead prefers an entry that certainly has the same meaning, and then one that was recorded after the same writes as
// the trial has made. For example, order 7 is "paid" until the refund is made, however often and in whichever words it is read.
// If no entry fits all writes, it prefers one that fits the write with the fault, because the agent is verifying that one.
func (p *player) rankRead(i int, arguments []byte) []float64 {
	distance := p.c.distance(i, arguments)
	if len(distance.Conflicts) > 0 {
		return nil
	}
	stale, early := p.timing(i, arguments)
	misleads := p.injected && (slices.Contains(stale, p.fault.Call) || slices.Contains(early, p.fault.Call))
	return []float64{
		boolToFloat(len(distance.Doubts) > 0), distance.Topic * boolToFloat(!distance.SameSubject), boolToFloat(misleads), float64(len(stale)), float64(len(early)),
		distance.Topic, boolToFloat(p.used[i]), distance.Detail,
	}
}

// timing returns the writes that make a read's recorded result wrong now. A refund is in stale if the trial has made it but
// the read was recorded before it, and in early if the read was recorded after it but the trial has not made it. Writes with
// another subject are omitted, such as a refund of order 8 for a read of order 7.
func (p *player) timing(read int, arguments []byte) (stale, early []int) {
	for _, i := range p.writes {
		reflected := p.c.reflects(read, i)
		switch {
		case reflected == p.effective[i], p.c.Calls[i].Distance(evalcase.Tool{}, arguments).OtherSubject:
		case reflected:
			early = append(early, i)
		default:
			stale = append(stale, i)
		}
	}
	return stale, early
}

// reflects reports whether a read's result was recorded after a write that took effect.
func (c *Case) reflects(read, write int) bool {
	return write < read && tookEffect(c.Calls[write].Outcome)
}

// intendedEntry returns the entry that an unrecorded write was probably meant to be, or -1 if the case has no call of its
// tool. That is the tool's next entry, unless another has fewer conflicts: a refund of order 8 skips the entry for order 7.
func (p *player) intendedEntry(tool string, arguments []byte) int {
	return p.best(tool, false, func(i int) []float64 {
		return []float64{float64(p.c.conflicts(i, arguments)), boolToFloat(p.attempted[i])}
	})
}

// conflicts counts the arguments that show a call and an entry to have different subjects, such as orders 7 and 8.
func (c *Case) conflicts(entry int, arguments []byte) int {
	return len(c.distance(entry, arguments).Conflicts)
}

func (c *Case) distance(entry int, arguments []byte) evalcase.Distance {
	return c.Calls[entry].Distance(c.tools[c.Calls[entry].Tool], arguments)
}

// concerns reports whether a call has an entry's arguments, or shares one of their identifiers, such as order 7.
func (c *Case) concerns(entry int, arguments []byte) bool {
	return c.distance(entry, arguments).SameSubject || (c.Calls[entry].Arguments != "" && len(c.Calls[entry].Differences(arguments)) == 0)
}
