package offer

import (
	"encoding/json"
	"strings"

	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/spec"
)

var (
	taskSchema, peerSchema = json.RawMessage(toolcall.AgentSchema), json.RawMessage(toolcall.PeerSchema)
	taskFilesSchema        = json.RawMessage(toolcall.AgentFilesSchema)
)

// AgentTools returns the tools that only a model is offered: a Spec's sub-agents, and the built-in tools that its
// fields turn on, such as ask_user.
func AgentTools(definition spec.Spec) (tools []HostTool) {
	class := toolkind.Get(toolkind.SubAgent).Class
	schema := taskSchema
	if definition.Files {
		schema = taskFilesSchema
	}
	for _, agent := range definition.Agents {
		tools = append(tools, HostTool{
			Name:        agent.Name,
			Description: agent.Description,
			InputSchema: schema,
			Class:       class,
			Kind:        toolkind.SubAgent,
		})
	}
	return append(tools, builtInTools(definition)...)
}

// builtInTools returns the built-in tools that a Spec's fields turn on.
func builtInTools(definition spec.Spec) (tools []HostTool) {
	granted := definition.ToolKinds()
	hasFileTool := false
	for _, row := range toolkind.Table {
		for _, defined := range row.Tools {
			if row.Reserved || granted[defined.Name] != row.Kind {
				continue
			}
			tool := HostTool{
				Name:        defined.Name,
				Description: defined.Description,
				InputSchema: defined.InputSchema,
				Class:       defined.Class,
				Kind:        row.Kind,
			}
			switch row.Kind {
			case toolkind.File:
				tool.Description += describePaths(definition.FileRoots(), defined, !hasFileTool)
				hasFileTool = true
			case toolkind.Skill:
				for _, skill := range definition.Skills {
					tool.skills = append(tool.skills, skill.Name)
				}
			}
			tools = append(tools, tool)
		}
	}
	return tools
}

var rootPurposes = map[string]string{
	filename.Files:  "this conversation's attachments and results; the user can download them",
	filename.Memory: "kept between conversations; to remember a fact, add it to /memory/MEMORY.md, which you are shown in each one",
	filename.Skills: "the files of skills; read-only",
}

// describePaths returns what the description of a file tool says about paths. Every request carries the descriptions, so
// only the first file tool lists the directories. Small models tend to give write_file a directory without a file name,
// so that tool has an example.
func describePaths(roots []string, tool toolkind.Tool, isFirst bool) (text string) {
	if isFirst {
		var described []string
		for _, root := range roots {
			if root != filename.Skills || tool.Class == narrow.ReadOnly {
				described = append(described, root+" ("+rootPurposes[root]+")")
			}
		}
		text = " In all file tools, a path starts with " + strings.Join(described, " or ") + "."
	}
	if tool.Name == toolkind.WriteFile {
		example := roots[0] + "NAME.md"
		if roots[0] == filename.Memory {
			example = filename.Memory + "MEMORY.md"
		}
		text += " The path ends with the file's name, as in " + example + "."
	}
	return text
}
