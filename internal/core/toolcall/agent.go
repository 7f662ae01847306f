package toolcall

// PeerTool is the name of the only tool of a remote agent.
const PeerTool = "ask"

// AgentSchema is the input schema of a tool that delegates to another agent.
const AgentSchema = `{"type":"object","properties":{"task":{"type":"string","minLength":1,` +
	`"description":"The complete task. The agent sees nothing else of this conversation."}},"required":["task"],"additionalProperties":false}`
