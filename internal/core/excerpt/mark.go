package excerpt

import (
	"fmt"
	"strings"

	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/narrow"
)

// EditPhrase is part of the note that follows a result if an approver has replaced the arguments of its call. The call in
// the conversation still has the model's arguments, so a [Mark] cannot be derived from those.
const EditPhrase = "with edited arguments, which replaced yours:"

// Mark determines the line that stands for the omitted part of a result, and tells the model how to read that part.
type Mark struct {
	// Handle identifies the result for read_tool_output.
	Handle string
	// Stored selects the wording of the excerpts in the journal, which does not mention grep. Releases up to 0.6.0 send
	// those to the model as they are. Their requests are rebuilt with this wording, so it must never change.
	Stored bool
	// The excerpted text may itself be a result of read_tool_output, and Handle that of the result which it has read. The
	// text then has a header of Header bytes, after which it continues that result from the offset Start. If it holds the
	// matches of a search instead, IsSearch is set.
	Header, Start int
	IsSearch      bool
}

// join returns an excerpt that consists of head, the mark and tail.
func (m Mark) join(head, tail string, full model.FullText) string {
	lines := fmt.Sprintf("%d lines", full.Lines)
	if full.Lines == 1 {
		lines = "1 line"
	}
	separator := ""
	if head != "" && !strings.HasSuffix(head, "\n") {
		separator = "\n"
	}
	action := fmt.Sprintf("reads them, from offset %d on", m.Start+max(0, len(head)-m.Header))
	if m.IsSearch {
		action = "finds them again with grep"
	} else if !m.Stored {
		action += ", or searches with grep"
	}
	return fmt.Sprintf("%s%s[%d of %d bytes in %s are left out here; %s with handle %q %s]\n%s",
		head, separator, full.Bytes-len(head)-len(tail), full.Bytes, lines, narrow.ReadToolOutput, m.Handle, action, tail)
}

// Replace returns an excerpt with m in place of its mark.
func (m Mark) Replace(shown string, full model.FullText) string {
	if !describes(full, shown) {
		return shown
	}
	return m.join(shown[:full.Head], shown[len(shown)-full.Tail:], full)
}

// describes reports whether the excerpt shown can have the head and the tail that full specifies.
func describes(full model.FullText, shown string) bool {
	return full.Head >= 0 && full.Tail >= 0 && full.Head+full.Tail <= len(shown)
}
