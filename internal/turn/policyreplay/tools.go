package policyreplay

import (
	"context"
	"encoding/json"

	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/internal/turn/tooldefs"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
)

// turnsPerReader is the number of turns after which the cached tool definitions are dropped, to limit their memory.
const turnsPerReader = 1000

// turnTools is what the journal has about the tools of one turn. It lacks those that the user could not call.
type turnTools struct {
	turn journal.TurnStarted
	// definitions holds the tools of each server by its alias, and those of no server under "". It is empty for most
	// calls of gateway clients, and in the Runs of early releases.
	definitions map[string][]tooldefs.Tool
}

func (t *tester) readTools(ctx context.Context, turn journal.TurnStarted) (turnTools, error) {
	if t.turnsRead%turnsPerReader == 0 {
		t.definitions = tooldefs.Reader{Store: t.Store}
	}
	t.turnsRead++
	tools := turnTools{turn: turn, definitions: map[string][]tooldefs.Tool{}}
	others, err := t.definitions.Others(ctx, turn)
	if err != nil {
		return turnTools{}, err
	}
	if others != nil {
		tools.definitions[""] = others.Tools
	}
	for i, server := range turn.Servers {
		set, err := t.definitions.Server(ctx, turn, i)
		if err != nil {
			return turnTools{}, err
		}
		if set != nil {
			tools.definitions[server.Name] = set.Tools
		}
	}
	return tools, nil
}

// schemaOf returns a tool's input schema, or nil if it was not recorded.
func (t turnTools) schemaOf(tool gate.Tool) json.RawMessage {
	if tool.Kind == toolkind.File { // the arguments with which a program saves a large file only describe it
		return nil
	}
	for _, defined := range t.definitions[tool.Server] {
		if tool.Full == defined.Name || tool.Full == tool.Server+"__"+defined.Name {
			return defined.OwnSchema()
		}
	}
	return nil
}

func (t turnTools) list() (tools []gate.Tool) {
	for _, shown := range t.turn.Tools {
		tools = append(tools, gate.NewTool(shown.Name, shown.Server, shown.Tool, ""))
	}
	for _, server := range t.turn.Servers {
		for _, defined := range t.definitions[server.Name] {
			tools = append(tools, gate.NewTool(narrow.PublicName(server.Name, defined.Name), server.Name, defined.Name, ""))
		}
	}
	return tools
}
