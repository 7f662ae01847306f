package journal

// MCPRequest identifies a tools/call request in traces.
type MCPRequest struct {
	// ID is the JSON-RPC ID, as text.
	ID string `json:"id"`
	// ProtocolVersion is the MCP revision, or "" if it is unknown.
	ProtocolVersion string `json:"protocol_version,omitempty"`
}
