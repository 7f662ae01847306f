// Package gateway serves the tools of published Specs to MCP clients, with the same
// connections, policy, approvals and records as a Run in the caller's scope.
//
// A client connects to /mcp/SPEC over Streamable HTTP, in any protocol revision.
// It sees what a model would see, so a large server's tools are behind list_tools,
// get_tool_info and call_tool. Each call is a short Run without a model. Definitions, results,
// progress, cancellation and elicitation are relayed. Any process that shares the journal can
// serve any request.
//
// At /mcp/SPEC/agent, the client sees one tool instead, which gives a task to the agent. Such a
// call is an ordinary Run with a model, and can continue a conversation.
//
// # Authentication
//
// Every request needs a bearer token; see package access. The token is never forwarded:
// servers receive the credentials that the Spec names. Clients without a token are
// directed to the authorization server (RFC 9728).
//
// # Approvals
//
// If a call needs approval, the caller is an approver and the client supports elicitation,
// the gateway prompts the user and records the decision. Otherwise it
// rejects the call immediately, with the reason. The Run of an agent is not rejected: it stays
// suspended, and the result names it and what it waits for.
package gateway
