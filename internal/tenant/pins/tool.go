package pins

import (
	"bytes"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/messages"
)

// tool is one definition of a tool.
type tool struct {
	name, description string
	// definition is a valid JSON object with all other members.
	definition []byte
	// digest covers the description and the definition, but not their formatting.
	digest rawjson.Digest
}

func newTool(name, description string, definition []byte) tool {
	both := append(append(rawjson.AppendQuoted([]byte{'['}, description), ','), definition...)
	return tool{name, description, definition, rawjson.DigestOf(append(both, ']'))}
}

func toolOf(listed *messages.Tool) tool {
	others := bytes.TrimSpace(listed.GetOtherMembers())
	if !rawjson.IsObject(others) { // a tool without its whole definition must match no pin
		others = []byte(`{"unknown members":true}`)
	}
	definition := rawjson.AppendMember(bytes.Clone(bytes.TrimSpace(others[:len(others)-1])), "inputSchema", listed.GetInputSchema())
	return newTool(listed.GetName(), listed.GetDescription(), []byte(rawjson.ValidText(append(definition, '}'))))
}

// standardMembers lists the members that MCP defines for a tool, besides its name and description.
var standardMembers = []string{"title", "annotations", "inputSchema", "outputSchema", "execution", "icons", "_meta"}

// differences names the members in which two definitions differ. The result has none of the server's own text.
func differences(a, b tool) string {
	var names []string
	if a.description != b.description {
		names = append(names, "description")
	}
	for _, name := range standardMembers {
		if rawjson.DigestOf(rawjson.Member(a.definition, name)) != rawjson.DigestOf(rawjson.Member(b.definition, name)) {
			names = append(names, name)
		}
	}
	if len(names) == 0 || nonstandardDigest(a) != nonstandardDigest(b) {
		names = append(names, "other members")
	}
	return strings.Join(names, ", ")
}

func nonstandardDigest(t tool) rawjson.Digest {
	rest := []byte{'{'}
	_ = rawjson.EachMember(t.definition, func(name, value []byte) { // the definition is an object
		if !slices.Contains(standardMembers, string(name)) {
			rest = rawjson.AppendMember(rest, string(name), value)
		}
	})
	return rawjson.DigestOf(append(rest, '}'))
}
