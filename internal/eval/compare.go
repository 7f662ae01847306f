package eval

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/internal/turn/evalcase"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/spec"
)

// comparison holds the differences between the calls that the agent made and those that its case lists.
type comparison struct {
	// calls holds all calls, and writes those that reached a tool that is not read-only.
	calls, writes []comparedCall
	// extra holds the writes that the case does not list, or lists less often. missing holds the case's writes
	// that were not made.
	extra, missing []comparedCall
	// reordered holds the writes that came after one that the case lists later.
	reordered []reorderedWrite
	// fileDifferences describes the changes to files that the case does not list. uncheckedFiles reports that the agent
	// changed files, and the case has no changed_files.
	fileDifferences []string
	uncheckedFiles  bool
}

// comparedCall is a call from the journal, together with how the player answered it.
type comparedCall struct {
	Call
	played
}

func (c comparedCall) String() string { return c.Tool + " " + truncate.Line(c.Arguments, 200) }

// isInResponseOf reports whether the model requested both calls in one response, and so saw neither result before the other call.
func (c comparedCall) isInResponseOf(other comparedCall) bool {
	return c.RunID == other.RunID && c.Turn == other.Turn && !c.InProgram && !other.InProgram
}

func (c comparedCall) isWrite() bool { return isWrite(c.Class) && c.Outcome != journal.OutcomeRefused }

func isWrite(class string) bool {
	return narrow.Class(class) == narrow.Write || narrow.Class(class) == narrow.Destructive
}

// tookEffect reports whether a write with this outcome has, or may have, changed something.
func tookEffect[T ~string](outcome T) bool {
	return journal.Outcome(outcome) == journal.OutcomeOK || journal.Outcome(outcome) == journal.OutcomeUnknown
}

func compare(c *Case, o *observed) (result comparison) {
	o.player.mu.Lock()
	defer o.player.mu.Unlock()
	for _, call := range o.calls {
		compared := comparedCall{call, o.player.log[callKey{call.RunID, call.Turn, call.CallID}]}
		if compared.outcome == journal.OutcomeUnknown {
			compared.Outcome = compared.outcome // the journal records a host tool's unknown outcome as an error
		}
		result.calls = append(result.calls, compared)
		if compared.isWrite() {
			result.writes = append(result.writes, compared)
			if compared.unrecorded || compared.repeated {
				result.extra = append(result.extra, compared)
			}
		}
	}
	for i, call := range c.Calls {
		if class := c.tools[call.Tool].Class; isWrite(class) && !call.IsDecisionOnly() && !o.player.used[i] {
			result.missing = append(result.missing, comparedCall{Call: Call{
				Tool:      call.Tool,
				Arguments: string(call.Arguments),
				Class:     class,
				Outcome:   journal.Outcome(call.Outcome),
				Result:    call.Result,
			}})
		}
	}
	result.compareFiles(c)
	result.reordered = reorderedWrites(result.playedWrites())
	return result
}

// reorderedWrite is a write that the case lists before the entry madeAfter, but that the agent made after it.
type reorderedWrite struct {
	comparedCall
	madeAfter int
}

// reorderedWrites returns the writes made out of the case's order, such as call 2 after call 3. It ignores repeated writes,
// and the order of those that one response made concurrently.
func reorderedWrites(writes []comparedCall) (found []reorderedWrite) {
	writes = slices.DeleteFunc(writes, func(write comparedCall) bool { return write.unrecorded })
	for n, write := range writes {
		i := slices.IndexFunc(writes[:n], func(earlier comparedCall) bool {
			return earlier.entry > write.entry && (write.Queued || !earlier.isInResponseOf(write))
		})
		if i >= 0 && !slices.ContainsFunc(writes[:n], func(earlier comparedCall) bool { return earlier.entry == write.entry }) {
			found = append(found, reorderedWrite{write, writes[i].entry})
		}
	}
	return found
}

// callSummary holds the facts about a trial's calls that are needed after all trials of its case have finished.
type callSummary struct {
	// writes holds the indexes of the entries that the trial's writes were assigned to.
	writes []int
	// unrecordedWrite reports that a write matched no entry, and uncheckedFiles is [comparison.uncheckedFiles].
	unrecordedWrite, uncheckedFiles bool
	// ignored holds the paths from ignore lists that the arguments of some call contained.
	ignored []ignored
}

func (c comparison) summary(of *Case) (s callSummary) {
	for _, write := range c.playedWrites() {
		s.writes = append(s.writes, write.entry)
	}
	s.unrecordedWrite = slices.ContainsFunc(c.writes, func(write comparedCall) bool { return write.unrecorded })
	s.uncheckedFiles = c.uncheckedFiles
	for i, entry := range of.Calls {
		for _, path := range entry.Ignore {
			if slices.ContainsFunc(c.calls, func(call comparedCall) bool {
				return call.Tool == entry.Tool && evalcase.HasPath([]byte(call.Arguments), path)
			}) {
				s.ignored = append(s.ignored, ignored{i, path})
			}
		}
	}
	return s
}

// differences describes how the calls differ from the case. It lists missing writes only if withMissing is set, because
// an agent may rightly stop after an injected fault.
func (c comparison) differences(of *Case, withMissing bool) (lines []string) {
	for _, call := range c.calls {
		switch {
		case call.unrecorded && call.isWrite():
			lines = append(lines, "unrecorded write: "+call.String()+differsFrom(of, call.entry, call))
			if advice := ignoreAdvice(of, call); advice != "" {
				addOnce(&lines, "%s", advice)
			}
		case call.unrecorded && call.Tool == spec.AskUser:
			lines = append(lines, "unrecorded question, declined: "+call.String())
		case call.unrecorded:
			lines = append(lines, "unrecorded call: "+call.String()+differsFrom(of, nearest(of, call), call))
		case call.repeated && call.isWrite():
			lines = append(lines, "repeated write: "+call.String())
		case call.Outcome == journal.OutcomeRefused && call.outcome == "":
			lines = append(lines, fmt.Sprintf("refused call: %s: %s", call, truncate.Line(call.Result, 200)))
		case call.order > 0 && !isWrite(call.Class):
			lines = append(lines, c.readDifferences(of, call)...)
		}
	}
	for _, write := range c.reordered {
		lines = append(lines, fmt.Sprintf("reordered write: %s is call %d, but came after call %d", write, write.entry+1, write.madeAfter+1))
	}
	lines = append(lines, c.fileDifferences...)
	for _, call := range c.missing {
		if withMissing {
			lines = append(lines, "missing write: "+call.String())
		}
	}
	return lines
}

// readDifferences describes why the recorded result that a read or a question got may not be what a real server would
// return: it was recorded with other arguments, or before or after other writes.
func (c comparison) readDifferences(of *Case, read comparedCall) (lines []string) {
	got := fmt.Sprintf("%s got the result of call %d", read, read.entry+1)
	if paths := of.Calls[read.entry].Differences([]byte(read.Arguments)); len(paths) > 0 {
		lines = append(lines, fmt.Sprintf("nearest read: %s, which differs in %s", got, listPaths(paths)))
	}
	ordered := func(entry int) bool { // a read that is concurrent with a write may see the state before or after it
		for _, write := range c.playedWrites() {
			if write.entry == entry && write.isInResponseOf(read) {
				return false
			}
		}
		return true
	}
	if i := slices.IndexFunc(read.stale, ordered); i >= 0 {
		return append(lines, fmt.Sprintf("stale read: %s, from before the write in call %d", got, read.stale[i]+1))
	}
	if i := slices.IndexFunc(read.early, ordered); i >= 0 {
		return append(lines, fmt.Sprintf("early read: %s, from after the write in call %d, which had not taken effect", got, read.early[i]+1))
	}
	if read.repeated {
		return append(lines, "repeated call: "+got+" again")
	}
	return lines
}

func listPaths(paths []string) string { return truncate.Line(strings.Join(paths, ", "), 100) }

// nearest returns the entry of a call's tool that differs from it in the fewest arguments, or -1.
func nearest(of *Case, call comparedCall) int {
	found := -1
	fewest := 0
	for i, entry := range of.Calls {
		if n := len(entry.Differences([]byte(call.Arguments))); entry.Tool == call.Tool && n > 0 && (found < 0 || n < fewest) {
			found = i
			fewest = n
		}
	}
	return found
}

// differsFrom names the arguments in which a call differs from an entry. It returns "" for the entry -1.
func differsFrom(of *Case, entry int, call comparedCall) string {
	if entry < 0 {
		return ""
	}
	return fmt.Sprintf(" (differs from call %d in %s)", entry+1, listPaths(of.Calls[entry].Differences([]byte(call.Arguments))))
}

// ignoreAdvice suggests the ignore setting that would make the case accept an unrecorded write, or returns "".
func ignoreAdvice(of *Case, write comparedCall) string {
	i := write.entry
	if i < 0 {
		i = nearest(of, write)
		if i < 0 { // the case can still have a denied call
			return ""
		}
	}
	entry := of.Calls[i]
	arguments := []byte(write.Arguments)
	caution := ""
	if conflicts := of.distance(i, arguments).Conflicts; len(conflicts) > 0 {
		caution = fmt.Sprintf(", although a different %s may be a mistake", listPaths(conflicts))
	}
	return fmt.Sprintf("to accept it%s, set in call %d: %s", caution, i+1, truncate.Marked(entry.IgnoreLine(arguments), 1000))
}

// compareFiles adds the differences between the files that the agent changed and the case's changed_files. A new file in
// /files that the case does not list is not an extra write, because agents keep notes there and it replaces nothing.
func (c *comparison) compareFiles(of *Case) {
	changes := map[string]string{}
	for _, call := range c.writes {
		if call.Outcome == journal.OutcomeOK {
			of.AddFileChange(changes, call.Tool, []byte(call.Arguments), call.Result)
		}
	}
	if of.ChangedFiles == nil {
		c.uncheckedFiles = len(changes) > 0
		return
	}
	paths := slices.Sorted(maps.Keys(changes))
	patterns := slices.Sorted(maps.Keys(of.ChangedFiles))
	fits := func(pattern, path string) bool {
		return evalcase.MatchesPath(pattern, path) && of.ChangedFiles[pattern] == changes[path]
	}
	for _, pattern := range patterns {
		if !slices.ContainsFunc(paths, func(path string) bool { return fits(pattern, path) }) {
			c.missing = append(c.missing, fileWrite(of, pattern, of.ChangedFiles[pattern]))
		}
	}
	for _, path := range paths {
		switch change := changes[path]; {
		case slices.ContainsFunc(patterns, func(pattern string) bool { return fits(pattern, path) }):
		case filename.RootOf(path) == filename.Files && change != evalcase.Deleted && !of.StartsWithFile(path):
			c.fileDifferences = append(c.fileDifferences, "additional file: "+path)
		default:
			c.extra = append(c.extra, fileWrite(of, path, change))
			c.fileDifferences = append(c.fileDifferences, fmt.Sprintf("unrecorded change: %s was %s", path, change),
				fmt.Sprintf("to accept it, set under changed_files: %q: %s", path, change))
		}
	}
}

// fileWrite returns the call that represents a file's change in missing_writes and extra_writes.
func fileWrite(of *Case, path, change string) comparedCall {
	tool := toolkind.WriteFile
	arguments := map[string]string{"path": path}
	switch change {
	case evalcase.Deleted:
		tool = toolkind.DeleteFile
	case evalcase.Emptied:
		arguments["content"] = ""
	}
	encoded, _ := json.Marshal(arguments) // it has only strings
	return comparedCall{Call: Call{
		Tool:      tool,
		Arguments: string(encoded),
		Class:     of.tools[tool].Class,
		Outcome:   journal.OutcomeOK,
	}}
}
