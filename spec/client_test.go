package spec_test

import (
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/spec"
)

func TestParse_ClientToolsReserveTheirPrefix(t *testing.T) {
	for _, text := range []string{
		"mcp_servers: [{name: client, url: https://example.com/}]",
		"tools: [client]",
		"tools: [client__find]",
		"agents: [{name: client__find, description: d, spec: {model: m}}]",
	} {
		parse(t, "name: s\nmodel: m\n"+text)
		_, err := spec.Parse("f", []byte("name: s\nmodel: m\nclient_tools: true\n"+text))
		if err == nil || !strings.Contains(err.Error(), "is reserved: with client_tools") {
			t.Errorf("%s: got %v", text, err)
		}
	}
	parse(t, "{name: s, model: m, client_tools: true, tools: [client_find, clients]}")
}
