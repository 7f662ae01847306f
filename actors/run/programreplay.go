package run

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/core/filetree"
	"github.com/psych-systems/psych-go/internal/core/programfiles"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/journal"
)

// A program that was stopped for a wait runs again from the start, and gets the recorded outcomes of its calls. Those arrive
// faster than before, so tasks that sleep may make their calls in another order. A call therefore has two identifiers: its
// number in this execution, which the sandbox uses, and its position, which is a part of its recorded ID.
//
// A call that matches no record is either a divergence, or a new call that has come early. It is deferred until the program
// has repeated every recorded call, so a replay that diverges makes no new call.

// replayVersion is the [journal.ToolCallStarted.Replay] of a new program. Before version 1, calls had to be repeated in
// order, and the sandbox configured neither pandas nor NumPy. In version 1, the sandbox's format for pandas' numbers
// overrode the program's own options. In version 2, pandas chose the format if the program had set display.precision.
const replayVersion = 3

// programCall is a call as a program has made it.
type programCall struct {
	number    int
	name      string
	arguments json.RawMessage
	// bound holds the arguments with the bound ones set. It is nil if there are none, or no record is left to compare them with.
	bound json.RawMessage
	// save is nil unless the call saves a file.
	save *programfiles.Save
}

// replay matches the calls of one execution of a program with those of its earlier executions, if it had any.
type replay struct {
	// recorded holds the calls of the earlier executions by position, which starts at 1.
	recorded map[int]journal.Call
	// unreached lists the positions of the recorded calls that this execution has yet to repeat, in ascending order.
	unreached []int
	// digests caches the digests of the recorded arguments by position.
	digests map[int]rawjson.Digest
	// undelivered lists the positions whose outcomes the program has yet to get, in journal order. New outcomes queue
	// behind them.
	undelivered []int
	// numbers maps the position of each call that this execution has made to its number. It has all positions up to filled.
	numbers map[int]int
	filled  int
	// deferred holds the calls that match no record, while some recorded calls are unreached.
	deferred []programCall
	// reordered means that a call or an outcome has left the recorded order.
	reordered bool
	// lastRepeated is the number of the latest call that has matched a record.
	lastRepeated int
}

func newReplay(earlier []journal.Call) replay {
	r := replay{recorded: map[int]journal.Call{}, digests: map[int]rawjson.Digest{}, numbers: map[int]int{}}
	for _, nested := range earlier {
		_, position := splitNestedID(nested.CallID)
		r.recorded[position] = nested
		if nested.Finished != nil {
			r.undelivered = append(r.undelivered, position)
		}
	}
	r.unreached = slices.Sorted(maps.Keys(r.recorded))
	slices.SortFunc(r.undelivered, func(a, b int) int { return cmp.Compare(r.recorded[a].FinishedSeq, r.recorded[b].FinishedSeq) })
	return r
}

// match returns the position for a call, or 0 if the program should first have repeated another call. With anyOrder, the
// call may match any unreached record.
func (r *replay) match(call programCall, anyOrder bool) (position int) {
	next := r.filled + 1
	before, isRecorded := r.recorded[next]
	isInOrder := !isRecorded || sameCall(before, call)
	switch {
	case len(r.unreached) == 0, isInOrder && !anyOrder:
		return next
	case !anyOrder:
		return 0
	}
	digests := []rawjson.Digest{rawjson.DigestOf(call.arguments), rawjson.DigestOf(call.normalArguments())}
	for _, position := range r.unreached {
		if r.mayMatch(position, digests) && sameCall(r.recorded[position], call) {
			return position
		}
	}
	if isInOrder && !r.reordered {
		return next
	}
	return 0
}

// mayMatch reports whether the arguments at a position have one of the given digests, or were not recorded. Comparing each
// call with all the recorded arguments would take too long.
func (r *replay) mayMatch(position int, digests []rawjson.Digest) bool {
	digest, isCached := r.digests[position]
	if !isCached {
		arguments := recordedArguments(r.recorded[position])
		if len(arguments) == 0 {
			return true
		}
		digest = rawjson.DigestOf(arguments)
		r.digests[position] = digest
	}
	return slices.Contains(digests, digest)
}

// assign gives a position from [replay.match] to the call with the given number.
func (r *replay) assign(position, number int) {
	r.numbers[position] = number
	r.reordered = r.reordered || position != number
	if i, found := slices.BinarySearch(r.unreached, position); found {
		r.unreached = slices.Delete(r.unreached, i, i+1)
		r.lastRepeated = number
	}
	for r.numbers[r.filled+1] != 0 {
		r.filled++
	}
}

// takeDue removes and returns the position of the next outcome to deliver, or 0 if none is due. An outcome is due once the
// program has repeated all calls that preceded it, so that a program that depends on this order takes the same path.
func (r *replay) takeDue() (position int) {
	if len(r.undelivered) == 0 {
		return 0
	}
	position = r.undelivered[0]
	finishedSeq := r.recorded[position].FinishedSeq
	if slices.ContainsFunc(r.unreached, func(other int) bool { return r.recorded[other].AskedSeq <= finishedSeq }) {
		return 0
	}
	r.undelivered = r.undelivered[1:]
	return position
}

// takeEarly is like [replay.takeDue] for a program that cannot continue without an outcome, as when another of its tasks has
// taken a lock first. It selects the oldest outcome of any call that the program has repeated.
func (r *replay) takeEarly() (position int) {
	i := slices.IndexFunc(r.undelivered, func(position int) bool { return r.numbers[position] != 0 })
	if i < 0 {
		return 0
	}
	position = r.undelivered[i]
	r.undelivered = slices.Delete(r.undelivered, i, i+1)
	r.reordered = true
	return position
}

// missesDecision reports whether the program has yet to reach a call that a user has approved or denied.
func (r *replay) missesDecision() bool {
	return slices.ContainsFunc(r.unreached, func(position int) bool {
		return r.recorded[position].Decision != nil && r.recorded[position].Finished == nil
	})
}

// divergence describes how the program has departed from the recorded calls, of which some must be unreached.
func (r *replay) divergence() string {
	position := r.unreached[0]
	if len(r.deferred) == 0 {
		return fmt.Sprintf("it did not repeat its call %d, of %s", position, r.recorded[position].Name)
	}
	call := r.deferred[0]
	name := shortened(call.name)
	i := slices.IndexFunc(r.unreached, func(other int) bool { return r.recorded[other].Name == name })
	if i < 0 {
		return fmt.Sprintf("its call %d changed from %s to %s", position, r.recorded[position].Name, name)
	}
	changed := changedArguments(recordedArguments(r.recorded[r.unreached[i]]), call.normalArguments())
	if len(changed) == 0 {
		return fmt.Sprintf("it made its call %d, of %s, before its call %d", r.unreached[i], name, position)
	}
	return fmt.Sprintf("its call %d changed from %s to the same tool with other values for %s", r.unreached[i], name, shortened(strings.Join(changed, ", ")))
}

// changedArguments returns the quoted names of the arguments that differ. It omits their values, because a typical cause is a
// new password from the module secrets.
func changedArguments(before, after []byte) (names []string) {
	old, _ := rawjson.Decode(before).(map[string]any)
	current, _ := rawjson.Decode(after).(map[string]any)
	merged := map[string]any{}
	maps.Copy(merged, old)
	maps.Copy(merged, current)
	for _, name := range slices.Sorted(maps.Keys(merged)) {
		a, wasGiven := old[name]
		b, isGiven := current[name]
		if wasGiven != isGiven || !reflect.DeepEqual(a, b) {
			names = append(names, fmt.Sprintf("%q", name))
		}
	}
	return names
}

// recordedArguments returns the arguments of a program's call. A call that never started may have none.
func recordedArguments(call journal.Call) []byte {
	if call.Arguments == "" && call.Finished != nil {
		return call.Finished.Arguments
	}
	return []byte(call.Arguments)
}

// sameCall reports whether a replayed call matches the recorded one. A refused call has no Arguments, so only its name is
// compared.
func sameCall(before journal.Call, call programCall) bool {
	if before.Name != shortened(call.name) {
		return false
	}
	if before.Arguments == "" {
		return true
	}
	// A store may reformat JSON. Decode keeps the digits of numbers, so that long IDs do not round to the same value.
	recorded := rawjson.Decode([]byte(before.Arguments))
	return reflect.DeepEqual(recorded, rawjson.Decode(call.arguments)) || reflect.DeepEqual(recorded, rawjson.Decode(call.normalArguments()))
}

// normalArguments returns the arguments as they are recorded. A file tool normalizes its path, as from "/files" to "/files/".
func (c programCall) normalArguments() []byte {
	if c.bound != nil {
		return c.bound
	}
	if _, row := toolkind.BuiltIn(c.name); row == nil || row.Kind != toolkind.File || c.save != nil {
		return c.arguments
	}
	_, normal, _ := filetree.Parse(c.name, c.arguments) // it also returns invalid arguments
	return normal
}
