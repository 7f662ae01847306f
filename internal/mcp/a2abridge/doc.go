// Package a2abridge translates between MCP and A2A 1.0 or 0.3, so that a remote agent looks like an MCP server with
// one tool. An A2A task becomes a task of MCP's tasks extension, and the agent's questions become elicitation requests.
// The package does no I/O.
//
// It reads JSON in place instead of decoding it into a2a-go's types, which round the numbers in data parts and can
// take many times the memory of the response.
package a2abridge

import "github.com/psych-systems/psych-go/internal/base/rawjson"

// The values of the A2A-Version header.
const (
	Version       = "1.0"
	LegacyVersion = "0.3"
)

type object = map[string]any

// each visits the elements of an array. Any other value has none.
func each(array []byte, visit func(element []byte)) { _ = rawjson.EachElement(array, visit) }
