package writelist

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// Effect is a call of a program that has changed something, or may have.
type Effect struct {
	Tool string
	// Arguments is a JSON object.
	Arguments []byte
	// Unknown means that the call's outcome is unknown.
	Unknown bool
}

const (
	// Up to maxUngrouped calls get a line each, if no such line has more than maxUngroupedBytes.
	maxUngrouped, maxUngroupedBytes = 100, 300

	unknownMark = " (outcome unknown)"
)

// Effects describes every one of a program's calls, so that a model can finish the job without repeating any. A few short
// calls get a line each. Otherwise similar calls share a line, on which their common arguments appear once:
//
//	crm__credit, 3 calls with amount=5, and [id] = [7] [8] [9]
//
// The lines are recorded in the program's result, so their wording can change.
func Effects(calls []Effect) (lines []string) {
	isLong := func(call Effect) bool { return len(call.Tool)+len(call.Arguments) > maxUngroupedBytes }
	if len(calls) > maxUngrouped || slices.ContainsFunc(calls, isLong) {
		return groupedLines(calls)
	}
	for _, call := range calls {
		lines = append(lines, call.Tool+" "+string(call.Arguments)+call.mark())
	}
	return lines
}

func (e Effect) mark() string {
	if e.Unknown {
		return unknownMark
	}
	return ""
}

// callGroup holds the calls that have the same tool, outcome and names of arguments.
type callGroup struct {
	title string
	names []string
	// rows maps the names to JSON values, for each call.
	rows []map[string]string
}

func groupedLines(calls []Effect) (lines []string) {
	needsWhole := ambiguousTools(calls)
	var groups []*callGroup
	byKey := map[string]*callGroup{}
	for _, call := range calls {
		arguments := ShortenArguments(call.Arguments)
		if arguments == "" || needsWhole[call.Tool] {
			arguments = WholeArguments(call.Arguments)
		}
		row := map[string]string{}
		_ = rawjson.EachMember([]byte(arguments), func(name, value []byte) { row[string(name)] = string(value) }) // it is an object
		names := slices.Sorted(maps.Keys(row))
		title := call.Tool + call.mark()
		key := fmt.Sprintf("%s %q", title, names)
		if byKey[key] == nil {
			byKey[key] = &callGroup{title: title, names: names}
			groups = append(groups, byKey[key])
		}
		byKey[key].rows = append(byKey[key].rows, row)
	}
	for _, group := range groups {
		lines = append(lines, group.line())
	}
	return lines
}

// ambiguousTools returns the tools of which two calls differ only in the text that [ShortenArguments] omits.
func ambiguousTools(calls []Effect) map[string]bool {
	type shortened struct{ tool, arguments string }
	ambiguous := map[string]bool{}
	seen := map[shortened]rawjson.Digest{}
	for _, call := range calls {
		key := shortened{call.Tool, rawjson.Canonical([]byte(cmp.Or(rewrite(call.Arguments, firstWords, MaxBytes), "{}")))}
		digest := rawjson.DigestOf(call.Arguments)
		if earlier, found := seen[key]; found && earlier != digest {
			ambiguous[call.Tool] = true
		}
		seen[key] = digest
	}
	return ambiguous
}

func (g *callGroup) line() string {
	var shared, varying []string
	for _, name := range g.names {
		first := g.rows[0][name]
		if slices.ContainsFunc(g.rows, func(row map[string]string) bool { return row[name] != first }) {
			varying = append(varying, name)
		} else {
			shared = append(shared, name+"="+first)
		}
	}
	noun := "calls"
	if len(g.rows) == 1 {
		noun = "call"
	}
	var line strings.Builder
	fmt.Fprintf(&line, "%s, %d %s with ", g.title, len(g.rows), noun)
	if len(varying) == 0 {
		return line.String() + cmp.Or(strings.Join(shared, ", "), "no arguments")
	}
	if len(shared) > 0 {
		line.WriteString(strings.Join(shared, ", ") + ", and ")
	}
	fmt.Fprintf(&line, "[%s] =", strings.Join(varying, ","))
	for _, row := range g.rows {
		values := make([]string, len(varying))
		for i, name := range varying {
			values[i] = row[name]
		}
		fmt.Fprintf(&line, " [%s]", strings.Join(values, ","))
	}
	return line.String()
}
