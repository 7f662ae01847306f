package main

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/cloudwego/eino/components/tool"
	"github.com/cloudwego/eino/schema"
	"github.com/eino-contrib/jsonschema"
	"github.com/mark3labs/mcp-go/client"
	"github.com/mark3labs/mcp-go/client/transport"
	"github.com/mark3labs/mcp-go/mcp"
)

// remoteTool is a tool of the MCP server. Its result is the server's text, as on the benchmark's other sides.
type remoteTool struct {
	session    *client.Client
	definition *schema.ToolInfo
}

// Info implements [tool.BaseTool].
func (t *remoteTool) Info(context.Context) (*schema.ToolInfo, error) { return t.definition, nil }

// InvokableRun implements [tool.InvokableTool].
func (t *remoteTool) InvokableRun(ctx context.Context, arguments string, _ ...tool.Option) (string, error) {
	var call mcp.CallToolRequest
	call.Params.Name = t.definition.Name
	call.Params.Arguments = json.RawMessage(arguments)
	result, err := t.session.CallTool(ctx, call)
	if err != nil {
		return "", err
	}
	return mcp.GetTextFromContent(result.Content[0]), nil
}

// listTools opens one session, which all chats share, and returns the server's tools and their definitions.
func listTools(ctx context.Context, web *http.Client, url string) (tools []tool.BaseTool, definitions []*schema.ToolInfo, err error) {
	session, err := client.NewStreamableHttpClient(url, transport.WithHTTPBasicClient(web))
	if err != nil {
		return nil, nil, err
	}
	if err := session.Start(ctx); err != nil {
		return nil, nil, err
	}
	var hello mcp.InitializeRequest
	hello.Params.ClientInfo = mcp.Implementation{Name: "bench", Version: "1"}
	if _, err := session.Initialize(ctx, hello); err != nil {
		return nil, nil, err
	}
	list, err := session.ListTools(ctx, mcp.ListToolsRequest{})
	if err != nil {
		return nil, nil, err
	}
	for _, listed := range list.Tools {
		encoded, err := json.Marshal(listed.InputSchema)
		if err != nil {
			return nil, nil, err
		}
		var parameters jsonschema.Schema
		if err := json.Unmarshal(encoded, &parameters); err != nil {
			return nil, nil, err
		}
		definition := &schema.ToolInfo{Name: listed.Name, Desc: listed.Description, ParamsOneOf: schema.NewParamsOneOfByJSONSchema(&parameters)}
		tools = append(tools, &remoteTool{session, definition})
		definitions = append(definitions, definition)
	}
	return tools, definitions, nil
}
