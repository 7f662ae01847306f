package toolcall

import "github.com/tidwall/gjson"

// PeerTool is the name of the only tool of a remote agent.
const PeerTool = "ask"

// AgentSchema is the input schema of a tool that delegates to another agent.
const AgentSchema = `{"type":"object","properties":{"task":{"type":"string","minLength":1,` +
	`"description":"The complete task. The agent sees nothing else of this conversation."}},"required":["task"],"additionalProperties":false}`

// AgentFilesSchema is [AgentSchema] with the argument files, for the sub-agents of a Spec that has /files.
const AgentFilesSchema = `{"type":"object","properties":{"task":{"type":"string","minLength":1,` +
	`"description":"The complete task. Apart from the listed files, the agent sees nothing else of this conversation."},` +
	`"files":{"type":"array","maxItems":256,"items":{"type":"string"},` +
	`"description":"The paths of the files that the agent needs, such as /files/sales.csv. It gets copies."}},` +
	`"required":["task"],"additionalProperties":false}`

// AgentFiles returns the paths that a call of a sub-agent lists.
func AgentFiles(arguments []byte) (paths []string) {
	for _, path := range gjson.GetBytes(arguments, "files").Array() {
		paths = append(paths, path.String())
	}
	return paths
}
