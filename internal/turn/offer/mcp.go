package offer

import (
	"fmt"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/narrow"
)

// AppendDefinitions appends the MCP definitions of the shown tools as a JSON array, for a client of the gateway. A
// server's tools get their public names and [Page.Public] URIs.
//
// A strict client rejects the whole list if one tool is invalid, so optional members of the wrong type are omitted. A
// client older than revision 2026-07-28 also rejects an output schema whose type is not "object". Set objectsOnly to
// omit those too.
func (o *Offer) AppendDefinitions(out []byte, objectsOnly bool) []byte {
	others := map[[2]string][]byte{}
	for _, server := range o.servers {
		for _, tool := range slices.Concat(server.appTools(), server.Snapshot.GetTools()) {
			others[[2]string{server.Alias, tool.GetName()}] = tool.GetOtherMembers()
		}
	}
	pages := o.renamedPages()
	out = append(out, '[')
	for i, tool := range o.Shown {
		if i > 0 {
			out = append(out, ',')
		}
		out = rawjson.AppendQuoted(append(out, `{"name":`...), tool.Name)
		if tool.Description != "" {
			out = rawjson.AppendQuoted(append(out, `,"description":`...), tool.Description)
		}
		if len(tool.InputSchema) == 0 {
			tool.InputSchema = []byte(`{"type":"object"}`)
		} else if string(tool.InputSchema) == string(peerSchema) { // a client has no conversation, and so no context
			tool.InputSchema = taskSchema
		}
		out = rawjson.AppendMember(out, "inputSchema", tool.InputSchema)
		recorded := o.Recorded[i]
		members := others[[2]string{recorded.Server, recorded.Tool}]
		if class := narrow.Class(recorded.Class); len(members) == 0 {
			members = fmt.Appendf(nil, `{"annotations":{"readOnlyHint":%t,"destructiveHint":%t}}`, class == narrow.ReadOnly, class == narrow.Destructive)
		}
		_ = rawjson.EachMember(members, func(name, value []byte) { // validated when the tool was listed
			if string(name) == "_meta" {
				value = pages.apply(recorded.Server, value)
			}
			if !objectsOnly || string(name) != "outputSchema" || string(rawjson.Member(value, "type")) == `"object"` {
				out = toolShape.appendMember(out, string(name), value)
			}
		})
		out = append(out, '}')
	}
	return append(out, ']')
}

// Instructions returns the text that the gateway gives an MCP client as its instructions. It joins the instructions of
// all servers without truncating them, or uses a server's configured description if there is one. Each part follows a
// heading with the server's alias and status. The heading is omitted for a single server that is reachable and not
// deferred.
func (o *Offer) Instructions() string {
	var sections []string
	for i, server := range o.servers {
		if server.hidden() {
			continue
		}
		status := describeServer(Server{}, o.Servers[i])
		if server.needs() != "" {
			status = ": not connected when this connection was opened, its tools are listed once the user has a " + server.needs() + " for it"
		} else if !o.Servers[i].Reachable { // a client keeps the instructions after the server has recovered
			status = ": unavailable when this connection was opened, its tools may be listed later: " + shorten(reasonForModel(server), maxDescriptionChars)
		}
		text := server.about()
		if len(o.servers) == 1 && status == "" {
			return text
		}
		section := "# Server " + server.Alias + status
		if text != "" {
			section += "\n\n" + text
		}
		sections = append(sections, section)
	}
	return strings.Join(sections, "\n\n")
}

// reasonForModel is like [reason], without the advice and the paths that only an operator needs.
func reasonForModel(server Server) string {
	if server.Unreachable == nil {
		return ""
	}
	return modeltext.Of(server.Unreachable)
}
