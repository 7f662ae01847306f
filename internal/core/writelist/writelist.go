// Package writelist describes the calls that may have changed something, and formats the list of them that a model reads
// when its request omits those calls. Without the list, a model that no longer sees its refund would make it again.
//
// Past requests are rebuilt with this code. A change to what it produces therefore needs a new tooldefs.Wording, or a new
// version in package behaviour.
package writelist

import (
	"cmp"
	"slices"

	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/narrow"
)

// MaxBytes limits the calls that one list shows with their arguments. The others are only counted.
const MaxBytes = 4 << 10

// Of describes one call, without its outcome. It reports false if the call's tool is read-only. The arguments
// are the fields of journal.ToolCallStarted with the same names.
func Of(server, name, class string, arguments []byte) (model.Write, bool) {
	class = classOf(server, name, class)
	if class == string(narrow.ReadOnly) {
		return model.Write{}, false
	}
	return model.Write{
		Tool:        name,
		Arguments:   ShortenArguments(arguments),
		Times:       1,
		Destructive: class == string(narrow.Destructive),
	}, true
}

// IsReadOnly reports whether a call's tool is read-only. The arguments are as for [Of].
func IsReadOnly(server, name, class string) bool {
	return classOf(server, name, class) == string(narrow.ReadOnly)
}

// classOf returns the class of a call's tool. The recorded class is absent for some built-in tools, and in the oldest Runs.
// Any other tool without a class may have changed something.
func classOf(server, name, recorded string) string {
	if builtIn, row := toolkind.BuiltIn(name); recorded == "" && server == "" && row != nil {
		return string(builtIn.Class)
	}
	return recorded
}

// Fit returns the same calls, oldest first, with identical ones merged. Those that do not fit in limit bytes lose their
// arguments, so that they merge into counts. It does not modify writes.
func Fit(writes []model.Write, limit int) []model.Write {
	writes = merge(writes)
	for _, i := range byPriority(writes) {
		if writes[i].Arguments == "" {
			continue
		}
		if size := len(Line(writes[i])); size <= limit {
			limit -= size
		} else {
			writes[i].Arguments = ""
		}
	}
	return merge(writes)
}

// merge returns a new slice in which calls that differ only in Times are one element.
func merge(writes []model.Write) []model.Write {
	if len(writes) < 2 {
		return slices.Clone(writes)
	}
	var merged []model.Write
	positions := map[model.Write]int{}
	for _, write := range writes {
		key := write
		key.Times = 0
		if i, found := positions[key]; found {
			merged[i].Times += write.Times
			continue
		}
		positions[key] = len(merged)
		merged = append(merged, write)
	}
	return merged
}

// byPriority returns the indexes of writes, starting with the call that a model most needs to know. Destructive calls come
// first. Within a class the tools take turns, newest call first, so that a hundred updates do not displace one refund.
// Each outcome of a tool takes its own turns, so they do not displace the one update whose outcome is unknown either.
func byPriority(writes []model.Write) []int {
	type group struct{ tool, outcome string }
	var order []int
	turn := make([]int, len(writes))
	newer := map[group]int{}
	for i, write := range slices.Backward(writes) {
		key := group{write.Tool, write.Outcome}
		turn[i] = newer[key]
		newer[key]++
		order = append(order, i)
	}
	slices.SortStableFunc(order, func(a, b int) int {
		return cmp.Or(destructiveFirst(writes[a], writes[b]), cmp.Compare(turn[a], turn[b]))
	})
	return order
}

func destructiveFirst(a, b model.Write) int {
	switch {
	case a.Destructive == b.Destructive:
		return 0
	case a.Destructive:
		return -1
	default:
		return 1
	}
}
