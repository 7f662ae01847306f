package offer

import (
	"slices"

	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/narrow"
)

// resourceTools holds the definitions of list_resources and read_resource, which [Server.Resources] adds to a server's
// tools. The server has no such tools. Instead, the connection to it turns a call of one into MCP requests for
// resources, such as resources/list or resources/read.
var resourceTools = []*messages.Tool{
	resourceTool(toolcall.ListResources,
		"List this server's resources, such as documents and schemas, and its URI templates. Read one with its read_resource tool.",
		`{"type":"object","properties":{"cursor":{"type":"string","description":"The next_cursor of the previous page. Omit it for the first page."}}}`),
	resourceTool(toolcall.ReadResource,
		"Read one of this server's resources. Use a URI from its list_resources tool, a URI template with its variables filled in, "+
			"or a link to a resource in a result of this server.",
		`{"type":"object","properties":{"uri":{"type":"string","description":"The URI of the resource."}},"required":["uri"]}`),
}

func resourceTool(name, description, schema string) *messages.Tool {
	return &messages.Tool{
		Name:        name,
		Description: description,
		InputSchema: []byte(schema),
		Class:       string(narrow.ReadOnly),
		Idempotent:  true,
		Chars:       int64(len(name) + len(description) + len(schema)),
	}
}

// withResourceTools returns a copy of a server's tool list with list_resources and read_resource at its end. If the
// server has its own tool with one of those names, that name is not added, even if the policy or the pins exclude the
// server's tool. For example, a server with its own read_resource gains only list_resources. The list of a server that
// is unreachable or closed to the tenant is returned unchanged.
//
// The tools are added here and not by the connection, because Specs with and without them share one connection and its
// tool list.
func withResourceTools(alias string, listed *messages.Snapshot) *messages.Snapshot {
	if listed.GetEtag() == "" { // the server is unreachable, or closed for the tenant
		return listed
	}
	extended := &messages.Snapshot{
		Etag:         listed.GetEtag(),
		Instructions: listed.GetInstructions(),
		Tools:        slices.Clip(listed.GetTools()),
		AppTools:     listed.GetAppTools(),
		SkippedTools: listed.GetSkippedTools(),
		Stale:        listed.GetStale(),
	}
	for _, added := range resourceTools {
		public := narrow.PublicName(alias, added.GetName())
		if !slices.ContainsFunc(listed.GetTools(), func(own *messages.Tool) bool { return narrow.PublicName(alias, own.GetName()) == public }) {
			extended.Tools = append(extended.Tools, added)
		}
	}
	return extended
}
