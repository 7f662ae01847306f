package offer

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/internal/core/fileref"
	"github.com/psych-systems/psych-go/journal"
)

// maxDescriptionChars is the number of characters to which a server's description is truncated in the model's system
// prompt.
const maxDescriptionChars = 2048

// lines returns the section of the system prompt that lists the servers, one per line. A line has the server's alias
// and description, and says if the server is unavailable or its tools are deferred. offered[i] is the status of
// servers[i].
func lines(servers []Server, offered []journal.OfferedServer) string {
	if !slices.ContainsFunc(servers, func(server Server) bool { return !server.hidden() }) {
		return ""
	}
	var out strings.Builder
	out.WriteString("Tool servers:\n")
	for i, server := range servers {
		if server.hidden() {
			continue
		}
		status := offered[i]
		status.Reason = "" // it varies during one outage, which would invalidate the provider's prompt cache
		fmt.Fprintf(&out, "- %s%s\n", server.Alias, describeServer(server, status))
	}
	return strings.TrimSuffix(out.String()+fileLines(servers), "\n")
}

var fileFormUses = map[string]string{fileref.Path: "a local path", fileref.Base64: "base64", fileref.DataURI: "a data URI"}

// fileLines tells the model how to send a file to each server that accepts files. It returns "" if none does.
func fileLines(servers []Server) string {
	var out strings.Builder
	for _, server := range servers {
		var examples []string
		for _, form := range server.FileForms {
			examples = append(examples, fmt.Sprintf(`"%s/files/a.pdf" where a tool takes %s`, form, fileFormUses[form]))
		}
		if len(examples) > 0 && !server.hidden() {
			fmt.Fprintf(&out, "- %s: %s\n", server.Alias, strings.Join(examples, ", "))
		}
	}
	if out.Len() == 0 {
		return ""
	}
	return "\nServers cannot see /files. To give a tool a file, write a reference as a whole string value. Only these work:\n" + out.String()
}

func describeServer(server Server, offered journal.OfferedServer) string {
	if !offered.Reachable && offered.Needs == "" {
		return strings.TrimSuffix(": unavailable, its tools cannot be used now: "+shorten(offered.Reason, maxDescriptionChars), ": ")
	}
	about := shorten(server.about(), maxDescriptionChars)
	if about != "" {
		about = ": " + about
	}
	if offered.Deferred {
		return fmt.Sprintf(" (%d tools; use list_tools, get_tool_info and call_tool)%s", offered.ToolCount, about)
	}
	return unconnectedStatus[offered.Needs] + about
}

// about returns the text that tells a model what the server is for and how to use it.
func (s Server) about() string {
	instructions := s.Snapshot.GetInstructions()
	if s.Description != "" || s.Summary == "" || instructions == "" {
		return cmp.Or(s.Description, s.Summary, instructions)
	}
	return strings.TrimRight(s.Summary, ". \n") + ".\n\n" + instructions
}

// shorten collapses text to one line of at most limit characters.
func shorten(text string, limit int) string {
	return truncate.Fit(strings.Join(strings.Fields(text), " "), limit)
}
