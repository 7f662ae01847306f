package eval

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/internal/turn/evalcase"
	"github.com/psych-systems/psych-go/journal"
)

// compareFiles adds the differences between the files that the agent changed and the case's changed_files. A new file in
// /files that the case does not list is not an extra write, because agents keep notes there and it replaces nothing.
func (c *comparison) compareFiles(of *Case) {
	changes := map[string]string{}
	for _, call := range c.writes {
		if call.Outcome == journal.OutcomeOK {
			of.AddFileChange(changes, call.Tool, []byte(call.Arguments))
		}
	}
	if of.ChangedFiles == nil {
		c.uncheckedFiles = len(changes) > 0
		return
	}
	paths, patterns := slices.Sorted(maps.Keys(changes)), slices.Sorted(maps.Keys(of.ChangedFiles))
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
	tool, arguments := toolkind.WriteFile, map[string]string{"path": path}
	switch change {
	case evalcase.Deleted:
		tool = toolkind.DeleteFile
	case evalcase.Emptied:
		arguments["content"] = ""
	}
	encoded, _ := json.Marshal(arguments) // it has only strings
	return comparedCall{Call: Call{Tool: tool, Arguments: string(encoded), Class: of.tools[tool].Class, Outcome: journal.OutcomeOK}}
}
