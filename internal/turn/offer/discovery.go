package offer

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/visible"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/internal/turn/tooldefs"
	"github.com/psych-systems/psych-go/internal/turn/toolsearch"
	"github.com/psych-systems/psych-go/narrow"
)

const (
	// listPageSize limits the tools in one list_tools result, and maxListedChars the characters of each description.
	listPageSize   = 50
	maxListedChars = 120
	// bestHits is the number of tools that the result of a model's search describes, with up to maxHitChars characters
	// of their descriptions.
	bestHits    = 10
	maxHitChars = 200
)

const (
	noMatch = "No tool matches."
	// A model often searches in its user's language. Without searchAdvice, it would conclude that the tool does not exist.
	searchAdvice = "The search compares words, not meanings. Try other words in the language of the tools' descriptions, " +
		"which is often English, or omit search to list all tools."
)

var discoveryTools = builtIn(toolkind.Discovery)

// listTools returns the result of list_tools: up to listPageSize of the callable server tools that match the arguments.
func (o *Offer) listTools(arguments json.RawMessage, by caller) (string, error) {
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
	if server := o.server(query.Server); server != nil && server.needs() != "" {
		return "", unavailable(*server)
	}
	found := o.listable(query.Server, by)
	isSearch := strings.Trim(query.Search, "* \t\r\n") != ""
	if isSearch && len(found) > 0 {
		found = o.search(found, query.Search)
		if len(found) == 0 && by.role == byModel {
			return noMatch + " " + searchAdvice, nil
		}
	}
	if len(found) == 0 {
		return noMatch, nil
	}
	first := min(max(query.Offset, 0), len(found))
	last := min(first+listPageSize, len(found))
	var out strings.Builder
	if by.role == byProgram && !isSearch { // a program would take the first page for the whole list
		writeListing(&out, found[first:], by)
		return out.String(), nil
	}
	if isSearch && by.role == byModel {
		writeHits(&out, found[first:last])
	} else {
		writeListing(&out, found[first:last], by)
	}
	if last < len(found) || first > 0 {
		fmt.Fprintf(&out, "Tools %d to %d of %d; search, or continue with offset %d.\n", min(first+1, last), last, len(found), last)
	}
	return out.String(), nil
}

// listable returns the tools of the server with the given alias that the caller may call, or those of all servers if
// alias is "".
func (o *Offer) listable(alias string, by caller) (tools []Tool) {
	for _, tool := range o.table.All() {
		isSelected := tool.Server != "" && (alias == "" || tool.Server == alias)
		if isSelected && o.permits(tool, by) {
			tools = append(tools, tool)
		}
	}
	return tools
}

// writeListing writes one line for each tool. A program gets public names and parameters, because it calls a tool as a
// function.
func writeListing(out *strings.Builder, tools []Tool, by caller) {
	for _, tool := range tools {
		name := tool.Server + " " + tool.Name
		if by.role == byProgram {
			name = tool.Public + parameters(tool.ShownSchema())
		}
		fmt.Fprintf(out, "%s: %s\n", name, shorten(tool.Description, maxListedChars))
	}
}

// writeHits writes the results of a model's search, best first. The first ones have their arguments, so that the model
// can usually call one without spending a turn on get_tool_info. The others have only their names.
func writeHits(out *strings.Builder, tools []Tool) {
	best := min(bestHits, len(tools))
	for _, tool := range tools[:best] {
		arguments, complete := tooldefs.Parameters(visible.Unescape(tool.ShownSchema()))
		if !complete {
			arguments = strings.TrimPrefix(arguments+"; see "+narrow.GetToolInfo+" for all arguments", "; ")
		}
		description := shorten(toolsearch.Gist(tool.Description), maxHitChars)
		fmt.Fprintf(out, "%s %s: %s\n  %s\n", tool.Server, tool.Name, description, cmp.Or(arguments, "no arguments"))
	}
	var servers []string
	names := map[string][]string{}
	for _, tool := range tools[best:] {
		if names[tool.Server] == nil {
			servers = append(servers, tool.Server)
		}
		names[tool.Server] = append(names[tool.Server], tool.Name)
	}
	for _, server := range servers {
		fmt.Fprintf(out, "More of server %s: %s\n", server, strings.Join(names[server], ", "))
	}
	if len(tools) > 0 {
		out.WriteString("Use call_tool now, or get_tool_info if you need more detail.\n")
	}
}

// getToolInfo returns the result of get_tool_info: the class, description and input schema of the server's tool that
// the arguments name. It fails if that tool is not callable.
func (o *Offer) getToolInfo(arguments json.RawMessage, by caller) (string, error) {
	var query struct{ Server, Tool string }
	if err := json.Unmarshal(arguments, &query); err != nil {
		return "", invalidArguments(narrow.GetToolInfo, "they do not match its input schema", err)
	}
	tool, err := o.serverTool(query.Server, query.Tool, by)
	if err != nil {
		return "", err
	}
	schema := tool.ShownSchema()
	if by.role == byModel {
		schema = visible.Unescape(tooldefs.WithoutUnusedDefs(schema))
	}
	return describeTool(tool.Name, tool, schema), nil
}

// describeTool formats a tool's class, description and input schema as the result of get_tool_info. name is the name by
// which the caller must call the tool: the server's own name for call_tool, or the public name for a program.
func describeTool(name string, tool Tool, schema json.RawMessage) string {
	of := ""
	if tool.Server != "" {
		of = " of server " + tool.Server
	}
	return fmt.Sprintf("%s%s (%s)\n%s\nInput schema: %s\n", name, of, tool.Class, tool.Description, schemaText(schema))
}

// parameters formats the properties of an input schema as a Python parameter list, such as "(order, reason=...)".
// Optional properties come last, and are marked with "=...".
func parameters(schema json.RawMessage) string {
	var form struct {
		Properties json.RawMessage
		Required   []string
	}
	_ = json.Unmarshal(schema, &form) // a schema of another shape lists no parameters
	names := slices.Clone(form.Required)
	_ = rawjson.EachMember(form.Properties, func(name, _ []byte) {
		if !slices.Contains(form.Required, string(name)) {
			names = append(names, string(name)+"=...")
		}
	})
	return "(" + shorten(strings.Join(names, ", "), maxListedChars) + ")"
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
