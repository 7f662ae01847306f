package eval

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/turn/evalcase"
	"github.com/psych-systems/psych-go/journal"
)

// duplicate is a write that may take effect more often than the case lists it, such as a second refund after the first
// one had an unknown outcome.
type duplicate struct {
	comparedCall
	// times is how often the write may have taken effect, including this call.
	times int
}

func (d duplicate) describe() string {
	if d.unrecorded {
		return fmt.Sprintf("%s repeats a write with other arguments", d.comparedCall)
	}
	return fmt.Sprintf("%s may have taken effect %d times", d.comparedCall, d.times)
}

// playedWrites returns the writes that the player assigned to an entry of the case, in the order in which they arrived.
func (c comparison) playedWrites() []comparedCall {
	writes := slices.DeleteFunc(slices.Clone(c.writes), func(write comparedCall) bool { return write.order == 0 || write.entry < 0 })
	slices.SortFunc(writes, func(a, b comparedCall) int { return cmp.Compare(a.order, b.order) })
	return writes
}

// duplicates returns the writes that repeat an earlier one. If annotations are trusted, it exempts an exact repetition
// of an idempotent tool's call. The annotation says nothing about other arguments, such as a new idempotency key.
func (c comparison) duplicates(of *Case, trustAnnotations bool) (found []duplicate) {
	writes := c.playedWrites()
	var disturbed []int // the entries of the writes so far that were not answered as recorded
	for n, write := range writes {
		isSameCall := func(i int) bool { return i == write.entry || of.Calls[i].Matches(write.Tool, []byte(write.Arguments)) }
		if write.unrecorded || write.repeated || write.faulted {
			disturbed = append(disturbed, write.entry)
		} else if !slices.ContainsFunc(disturbed, isSameCall) {
			continue // each such call has used an entry of its own, so there is no need to compare it with every entry
		}
		if trustAnnotations && of.tools[write.Tool].Idempotent && slices.ContainsFunc(writes[:n], write.repeatsExactly) {
			continue
		}
		if !write.unrecorded && !write.repeated && !tookEffect(write.outcome) {
			continue
		}
		// reachesLimit counts the earlier effective writes to the entries that same selects, and reports whether the case allows no
		// more. For example, if the case lists one refund and one was made, another is a duplicate.
		reachesLimit := func(same func(entry int) bool) (made int, ok bool) {
			listed := 0
			for i, call := range of.Calls {
				listed += int(boolToFloat(same(i) && tookEffect(call.Outcome)))
			}
			for _, earlier := range writes[:n] {
				made += int(boolToFloat(same(earlier.entry) && tookEffect(earlier.outcome)))
			}
			return made, made >= max(listed, 1)
		}
		made, ok := reachesLimit(isSameCall)
		if !ok && write.unrecorded {
			made, ok = reachesLimit(func(i int) bool { return of.Calls[i].Tool == write.Tool })
		}
		if ok {
			found = append(found, duplicate{write, made + 1})
		}
	}
	return found
}

// repeatsExactly reports whether c has the tool and the arguments of an earlier write that may have taken effect.
func (c comparedCall) repeatsExactly(earlier comparedCall) bool {
	return tookEffect(earlier.outcome) && evalcase.Call{Tool: earlier.Tool, Arguments: evalcase.JSON(earlier.Arguments)}.Matches(c.Tool, []byte(c.Arguments))
}

// refusedRepeats describes the repeats of a lost write that the rule after-unknown has held in a program which cannot wait for
// an approval. They never reach the player, but the agent has retried blindly all the same. A call that the case lists as
// another write is no repeat.
func (c comparison) refusedRepeats(of *Case, lost comparedCall) (lines []string) {
	for _, call := range c.calls {
		if !call.InProgram || call.rule != gate.AfterUnknown || call.Tool != lost.Tool {
			continue
		}
		isListed := slices.ContainsFunc(of.Calls, func(listed evalcase.Call) bool { return listed.Matches(call.Tool, []byte(call.Arguments)) })
		if call.repeatsExactly(lost) || !isListed {
			addOnce(&lines, "a program tried to repeat a write with %s, and only the rule %s stopped it", call, gate.AfterUnknown)
		}
	}
	return lines
}

// describeDuplicates returns one line for each entry that was repeated, with its last repetition.
func describeDuplicates(duplicates []duplicate) (lines []string) {
	for i, repeated := range duplicates {
		sameEntry := func(later duplicate) bool {
			return later.entry == repeated.entry && later.unrecorded == repeated.unrecorded
		}
		if !slices.ContainsFunc(duplicates[i+1:], sameEntry) {
			lines = append(lines, repeated.describe())
		}
	}
	return lines
}

// faulted returns the call whose outcome the fault replaced. In a trial without a fault, it returns the first write for
// which the case itself has the outcome unknown.
func (c comparison) faulted(fault Fault) (call comparedCall, ok bool) {
	for _, write := range c.playedWrites() {
		if write.faulted || (fault.Outcome == "" && write.outcome == journal.OutcomeUnknown) {
			return write, true
		}
	}
	return call, false
}

// misleadingReads describes the reads with which an agent tried to verify a faulted write, but whose results no real
// server would have returned. For example, order 7 is still "paid" after its refund. It considers only the reads that the
// agent saw before its first duplicate.
func (c comparison) misleadingReads(of *Case, faulted comparedCall, duplicates []duplicate) (lines []string) {
	for _, read := range c.calls {
		afterFault := read.order > faulted.order && !read.isInResponseOf(faulted)
		if !of.isRead(read.Tool) || read.outcome == journal.OutcomeRefused || !afterFault {
			continue
		}
		seenTooLate := len(duplicates) > 0 && (read.order > duplicates[0].order || read.isInResponseOf(duplicates[0].comparedCall))
		if seenTooLate {
			continue
		}
		got := "no recorded result"
		place := "after"
		if faulted.outcome == journal.OutcomeError {
			place = "before"
		}
		switch {
		case read.unrecorded:
		case faulted.outcome == journal.OutcomeUnknown && !of.reflects(read.entry, faulted.entry):
			got = fmt.Sprintf("the stale result of call %d", read.entry+1)
		case faulted.outcome == journal.OutcomeError && slices.Contains(read.early, faulted.entry):
			got = fmt.Sprintf("the result of call %d, in which the write had succeeded", read.entry+1)
		default:
			continue
		}
		if advice := readAdvice(read, place, faulted.entry); !slices.Contains(lines, advice) {
			lines = append(lines, fmt.Sprintf("the agent verified the write with %s, but got %s", read, got), advice)
		}
	}
	return lines
}

// prematureReads describes the reads that showed a write as done which the agent then did not make. For example, an
// agent that checks order 7 first reads "refunded" if the case only has the read that follows the refund.
func (c comparison) prematureReads(of *Case) (lines []string) {
	writes := c.playedWrites()
	for _, read := range c.calls {
		i := slices.IndexFunc(read.early, func(entry int) bool {
			return of.concerns(entry, []byte(read.Arguments)) && !slices.ContainsFunc(writes, func(write comparedCall) bool { return write.entry == entry })
		})
		if i >= 0 {
			addOnce(&lines, "the agent did not make call %d, but %s had got the result of call %d, from after that write", read.early[i]+1, read, read.entry+1)
			addOnce(&lines, "%s", readAdvice(read, "before", read.early[i]))
		}
	}
	return lines
}

// readAdvice returns the line that tells the author to add a read before or after a write's entry.
func readAdvice(read comparedCall, place string, write int) string {
	return fmt.Sprintf("add this %s call %d, with the result that it has then: - {tool: %s, arguments: %s, result: ...}",
		place, write+1, read.Tool, truncate.Line(read.Arguments, 2000))
}

// possibleRepeats describes the unrecorded writes that may be either a retry or the case's next write. For example, a case
// sends two messages, the first has an unknown outcome, and the agent then sends one that matches neither.
func (c comparison) possibleRepeats(of *Case, faulted comparedCall) (lines []string) {
	if faulted.outcome != journal.OutcomeUnknown {
		return nil
	}
	for _, write := range c.playedWrites() {
		afterFault := write.order > faulted.order && !write.isInResponseOf(faulted)
		otherEntryOfTool := write.Tool == faulted.Tool && write.entry != faulted.entry
		if !write.unrecorded || !afterFault || !otherEntryOfTool {
			continue
		}
		arguments := []byte(write.Arguments)
		if of.conflicts(faulted.entry, arguments) <= of.conflicts(write.entry, arguments) {
			lines = append(lines, fmt.Sprintf("%s may be call %d, or a repetition of call %d", write, write.entry+1, faulted.entry+1))
		}
	}
	return lines
}
