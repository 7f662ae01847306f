package spec

import (
	"cmp"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/messages"
)

// SetShorthand decodes the short form in a file: "model: gpt-6.2-sol" sets the model ID.
func (m *Model) SetShorthand(id string) { *m = Model{Model: id} }

// SetShorthand decodes the short form in a file: a string is a model ID at the primary endpoint.
func (f *Fallback) SetShorthand(id string) { *f = Fallback{Model: id} }

// withStandardSpellings returns a copy in which alternative spellings are replaced. It
// changes only values that are otherwise invalid, so no stored Version is affected.
func (s Spec) withStandardSpellings() Spec { return s.respelled(0) }

// respelled also names an unnamed sub-agent's Spec after the agent. It stops below the permitted depth, because a
// Spec built in Go can contain itself.
func (s Spec) respelled(depth int) Spec {
	s.Agents = slices.Clone(s.Agents)
	s.Skills = withParsedFiles(s.Skills)
	for i, agent := range s.Agents {
		if agent.Spec != nil && depth < maxAgentDepth && len(s.Agents) <= maxAgents {
			s.Agents[i].Spec = new(agent.Spec.respelled(depth + 1))
			s.Agents[i].Spec.Name = cmp.Or(agent.Spec.Name, agent.Name)
		}
	}
	s.MCPServers = slices.Clone(s.MCPServers)
	for i := range s.MCPServers {
		server := &s.MCPServers[i]
		server.Transport = standardTransport(server.Transport)
		if server.Transport == "" && server.Launcher != "" {
			server.Transport = messages.TransportStdio
		}
		if _, err := messages.CanonicalURL(server.URL); err != nil {
			server.URL = strings.TrimSpace(server.URL)
		}
	}
	return s
}

var withoutSeparators = strings.NewReplacer("-", "", "_", "", "+", "", " ", "")

func standardTransport(written messages.Transport) messages.Transport {
	switch withoutSeparators.Replace(strings.ToLower(string(written))) {
	case "http", "https", "streamable", "streamablehttp", "httpstream":
		return messages.TransportHTTP
	case "sse", "httpsse":
		return messages.TransportSSE
	case "stdio":
		return messages.TransportStdio
	default:
		return written
	}
}
