package eval

import (
	"slices"

	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/internal/turn/evalcase"
)

// ambiguousReads describes the reads that got a recorded result although they may mean something else, such as a search for
// "refund status" that got the result of "refund policy".
func (c comparison) ambiguousReads(of *Case) (lines []string) {
	for _, read := range c.calls {
		if read.order == 0 || read.unrecorded || !of.isRead(read.Tool) {
			continue
		}
		if paths := of.distance(read.entry, []byte(read.Arguments)).Doubts; len(paths) > 0 {
			addOnce(&lines, "%s got the result of call %d, but its %s may mean something else", read, read.entry+1, listPaths(paths))
			addOnce(&lines, "to accept it, set in call %d: %s", read.entry+1, truncate.Marked(of.Calls[read.entry].TolerateLine(paths), 1000))
		}
	}
	return lines
}

// replacedReads describes the unrecorded reads that the agent made instead of a recorded one, such as a search for
// "total < 100" in a case that searches for "total > 100". An unrecorded read in addition to the recorded ones is harmless.
func (c comparison) replacedReads(of *Case) (lines []string) {
	wasRead := func(entry int) bool {
		return slices.ContainsFunc(c.calls, func(call comparedCall) bool {
			return call.Tool == of.Calls[entry].Tool && of.conflicts(entry, []byte(call.Arguments)) == 0
		})
	}
	for _, read := range c.calls {
		if !read.unrecorded || !of.isRead(read.Tool) {
			continue
		}
		for i, entry := range of.Calls {
			if entry.Tool == read.Tool && entry.Outcome != evalcase.Denied && !wasRead(i) {
				addOnce(&lines, "the agent did not make call %d, and %s has no recorded result", i+1, read)
				addOnce(&lines, "if that read is right too, %s", readAdvice(read, "after", i))
				break
			}
		}
	}
	return lines
}
