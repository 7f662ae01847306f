package gateway

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/gateway/internal/mcpserver"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
)

// outcome returns the response for a Run that has ended; failed is the Run's error.
func (c *toolCall) outcome(run *psych.Run, failed error) ([]byte, error) {
	var turn journal.TurnStarted
	for record := range run.Records() {
		switch entry := record.Entry.(type) {
		case journal.TurnStarted:
			turn = entry
		case journal.ToolCallFinished:
			if entry.ParentCallID == "" {
				return resultOf(c.message.Name, turn, entry)
			}
		}
	}
	return nil, cmp.Or(failed, errors.New("the run ended without a result"))
}

func resultOf(name string, turn journal.TurnStarted, finished journal.ToolCallFinished) ([]byte, error) {
	switch refused := finished.Outcome == journal.OutcomeRefused && finished.Error != nil; {
	case finished.Abridged:
		return errorResult("the call finished with the outcome " + string(finished.Outcome) + ", but its result cannot be read from the journal"), nil
	case finished.Raw != nil:
		return finished.Raw, nil
	case finished.RawError != nil:
		return nil, serverError(finished.RawError)
	case refused && finished.Error.Kind == failure.KindMcpHeaderMismatchError:
		return nil, mcpserver.Errorf(mcpserver.CodeHeaderMismatch, "%s", finished.Error.Message)
	case !refused || !isUnknownTool(finished.Error):
		return composedResult(finished), nil
	case slices.ContainsFunc(turn.Tools, func(tool journal.OfferedTool) bool { return tool.Name == name }):
		return errorResult("there is no such tool" + unreachable(turn.Servers)), nil // call_tool exists, but its target does not
	}
	for _, server := range turn.Servers {
		if server.Needs != "" && narrow.CanBeOf(name, server.Name) {
			return errorResult(fmt.Sprintf("%s was not called, because the server %q is not connected: %s", name, server.Name, howToConnect[server.Needs])), nil
		}
		if !server.Reachable && narrow.CanBeOf(name, server.Name) { // the tool may well exist, so this is no protocol error
			return errorResult(fmt.Sprintf("%s was not called, because the server %q is unavailable: %s", name, server.Name, server.Reason)), nil
		}
	}
	return nil, unknownTool(name, turn.Servers)
}

// howToConnect holds the advice for each thing that an on-demand server can need.
var howToConnect = map[string]string{
	journal.NeedsLogin:  "the user must connect it in the console",
	journal.NeedsSecret: "an administrator must store the user's key for it",
}

// serverError relays a server's JSON-RPC error.
func serverError(raw []byte) error {
	relayed := &mcpserver.Error{}
	if err := json.Unmarshal(raw, relayed); err != nil {
		return err
	}
	if relayed.Code != mcpserver.CodeMissingCapability { // the request to the gateway was valid
		relayed.Status = http.StatusOK
	}
	return relayed
}

// composedResult builds an MCP tool result when there is no server result to relay: for a host tool, a
// built-in tool or a failed call.
func composedResult(finished journal.ToolCallFinished) []byte {
	content := []mcp.Content{&mcp.TextContent{Text: finished.Result}}
	if len(finished.Parts) > 0 {
		content = nil
	}
	for _, part := range finished.Parts {
		switch {
		case len(part.Data) == 0:
			content = append(content, &mcp.TextContent{Text: part.Text})
		case strings.HasPrefix(part.MediaType, "image/"):
			content = append(content, &mcp.ImageContent{Data: part.Data, MIMEType: part.MediaType})
		case strings.HasPrefix(part.MediaType, "audio/"):
			content = append(content, &mcp.AudioContent{Data: part.Data, MIMEType: part.MediaType})
		default:
			content = append(content, &mcp.EmbeddedResource{Resource: &mcp.ResourceContents{
				URI:      "attachment:///" + url.PathEscape(cmp.Or(part.Name, part.Digest)),
				MIMEType: part.MediaType,
				Blob:     part.Data,
			}})
		}
	}
	result := mcpserver.Object{"content": content}
	if finished.Outcome != journal.OutcomeOK {
		result["isError"] = true
	}
	if json.Valid(finished.Structured) {
		result["structuredContent"] = finished.Structured
	}
	return result.Encode()
}

func errorResult(text string) []byte {
	return composedResult(journal.ToolCallFinished{Outcome: journal.OutcomeError, Result: text})
}

// unknownTool reports a missing tool. The message is the same whether or not other callers have the tool.
func unknownTool(name string, servers []journal.OfferedServer) error {
	return mcpserver.Errorf(mcpserver.CodeInvalidParams, "there is no tool %.*q%s", maxToolName, name, unreachable(servers))
}

// isUnknownTool reports whether a call was rejected because its tool does not exist or the caller may not use
// it.
func isUnknownTool(why *journal.Error) bool {
	return why != nil && (why.Kind == failure.KindUnknownTool || why.Kind == failure.KindAccessDenied)
}

// unreachable returns an error message suffix that names each unreachable server and the reason, or "" if there is none.
func unreachable(servers []journal.OfferedServer) string {
	var suffix strings.Builder
	for _, server := range servers {
		if !server.Reachable && server.Needs == "" {
			fmt.Fprintf(&suffix, "; the tools of %s are currently unavailable: %s", server.Name, server.Reason)
		}
	}
	return suffix.String()
}
