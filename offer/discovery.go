package offer

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/turn/toolsearch"
	"github.com/psych-systems/psych-go/narrow"
)

// listed is how many tools one list_tools answer holds at most, and
// listedDescription how many characters of each description.
const (
	listed            = 50
	listedDescription = 120
)

// The built-ins' texts are short because every request of a Run with a deferred
// server carries them.
var builtIns = []Tool{
	{
		Public: narrow.ListTools, Name: narrow.ListTools, Class: narrow.ReadOnly,
		Description: "List server tools, or search them (best match first).",
		InputSchema: json.RawMessage(`{"type":"object","properties":{"server":{"type":"string"},"search":{"type":"string"},"offset":{"type":"integer","minimum":0}},"additionalProperties":false}`),
	},
	{
		Public: narrow.GetToolInfo, Name: narrow.GetToolInfo, Class: narrow.ReadOnly,
		Description: "Read a tool's description and input schema.",
		InputSchema: json.RawMessage(`{"type":"object","properties":{"server":{"type":"string"},"tool":{"type":"string"}},"required":["server","tool"],"additionalProperties":false}`),
	},
	{
		Public: narrow.CallTool, Name: narrow.CallTool, Class: narrow.Write,
		Description: "Call a server's tool by its name from list_tools.",
		InputSchema: json.RawMessage(`{"type":"object","properties":{"server":{"type":"string"},"tool":{"type":"string"},"arguments":{"type":"object"}},"required":["server","tool"],"additionalProperties":false}`),
	},
}

// listTools answers list_tools: one line a tool, narrowed as a call would be. Programs
// read public names, and of those tools that they may call.
func (o *Offer) listTools(arguments json.RawMessage, tenant TenantPlane, program bool) (string, error) {
	var query struct {
		Server, Search string
		Offset         int
	}
	if err := json.Unmarshal(arguments, &query); err != nil {
		return "", invalidArguments(narrow.ListTools, "they do not match its input schema", err)
	}
	if query.Server != "" && o.server(query.Server) == nil {
		return "", o.unknownServer(query.Server)
	}
	var found []Tool
	for _, tool := range o.table.All() {
		if tool.Server == "" || query.Server != "" && tool.Server != query.Server || program && !o.code.Binds(tool.Public) {
			continue
		}
		if o.permitted(tool, tenant) == "" {
			found = append(found, tool)
		}
	}
	if strings.Trim(query.Search, "* \t\r\n") != "" {
		found = o.search(found, query.Search)
	}
	if len(found) == 0 {
		return "No tool matches.", nil
	}
	first := min(max(query.Offset, 0), len(found))
	last := min(first+listed, len(found))
	var out strings.Builder
	for _, tool := range found[first:last] {
		name := tool.Server + " " + tool.Name
		if program {
			name = tool.Public + parameters(tool.InputSchema)
		}
		fmt.Fprintf(&out, "%s: %s\n", name, shorten(tool.Description, listedDescription))
	}
	if last < len(found) || first > 0 {
		fmt.Fprintf(&out, "Tools %d to %d of %d; search, or continue with offset %d.\n", min(first+1, last), last, len(found), last)
	}
	return out.String(), nil
}

// getToolInfo answers get_tool_info.
func (o *Offer) getToolInfo(arguments json.RawMessage, tenant TenantPlane) (string, error) {
	var query struct{ Server, Tool string }
	if err := json.Unmarshal(arguments, &query); err != nil {
		return "", invalidArguments(narrow.GetToolInfo, "they do not match its input schema", err)
	}
	tool, err := o.serverTool(query.Server, query.Tool, tenant)
	if err != nil {
		return "", err
	}
	return about(tool.Name, tool), nil
}

// about tells of a tool by the name by which whoever reads it calls it.
func about(name string, tool Tool) string {
	of := ""
	if tool.Server != "" {
		of = " of server " + tool.Server
	}
	return fmt.Sprintf("%s%s (%s)\n%s\nInput schema: %s\n", name, of, tool.Class, tool.Description, schemaText(tool.InputSchema))
}

// parameters tells the arguments of a tool in a line, as Python writes them: those that
// may be left out have a default.
func parameters(schema json.RawMessage) string {
	var form struct {
		Properties map[string]json.RawMessage
		Required   []string
	}
	_ = json.Unmarshal(schema, &form) // one of another form has no names to tell
	names := slices.Clone(form.Required)
	for _, name := range slices.Sorted(maps.Keys(form.Properties)) {
		if !slices.Contains(form.Required, name) {
			names = append(names, name+"=...")
		}
	}
	return "(" + shorten(strings.Join(names, ", "), listedDescription) + ")"
}

func schemaText(schema json.RawMessage) string {
	if len(schema) == 0 {
		return `{"type":"object"}`
	}
	return string(schema)
}

// search returns the tools that match a query, best first.
func (o *Offer) search(tools []Tool, query string) (found []Tool) {
	candidates := make([]toolsearch.Candidate, len(tools))
	var index toolsearch.Index
	for i, tool := range tools {
		if i == 0 || tool.Server != tools[i-1].Server {
			index = toolsearch.For(o.server(tool.Server).Snapshot.GetTools())
		}
		candidates[i] = toolsearch.Candidate{Document: index[tool.Name], Server: tool.Server, Public: tool.Public}
	}
	for _, i := range toolsearch.Rank(query, candidates) {
		found = append(found, tools[i])
	}
	return found
}

func invalidArguments(tool, why string, cause error) error {
	return failure.New(failure.KindInvalidArguments,
		fmt.Sprintf("invalid arguments for %s: %s", tool, why), cause)
}
