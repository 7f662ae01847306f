package output

import "github.com/psych-systems/psych-go/internal/core/excerpt"

// Limits is how much of a result is shown, in bytes. A zero field selects the default.
type Limits struct {
	// Above is the longest result that is shown whole; 0 is 32 KiB.
	Above int
	// Head limits the start of a longer result; 0 is 8 KiB.
	Head int
	// Tail limits its end; 0 is 4 KiB.
	Tail int
}

// Show returns a result as the model sees it, and whether it was cut. A result above the limit
// becomes its head, a line with the omitted size and the handle for read_tool_output, and its
// tail. It stays whole if that would be no shorter.
func Show(text, handle string, limits Limits) (shown string, cut bool) {
	shown, full := excerpt.Of(text, excerpt.Mark{Handle: handle}, excerpt.Limits(limits))
	return shown, full != nil
}
