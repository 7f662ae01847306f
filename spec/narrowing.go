package spec

import (
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/prefixset"
	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/narrow"
)

// allowList is a list of patterns of public names, indexed so that applying it takes almost linear time.
type allowList struct {
	grant    narrow.Grant
	patterns prefixset.Set
}

func (a Agent) validateAllow(path string, found *strictyaml.Problems) {
	if a.Allow == nil {
		return
	}
	if len(a.Allow) == 0 {
		found.Add(path, "allow lists no tools; omit it to permit all tools of the agent's Spec")
	}
	grants := a.Spec.grantsAny()
	for i, pattern := range a.Allow {
		if !narrow.ValidPattern(pattern) || !printable(pattern, "") {
			found.Add(strictyaml.Index(path, i), "the pattern %.80q must be a public name (server__tool), or a prefix followed by \"*\"", pattern)
		} else if !grants(pattern) {
			found.Add(strictyaml.Index(path, i), "the pattern %.80q matches no tool that the Spec of the agent %.80q grants; use public names such as server__tool", pattern, a.Name)
		}
	}
}

// grantsAny returns a function that reports whether s grants a tool whose public name matches a valid pattern.
func (s Spec) grantsAny() func(pattern string) bool {
	// whole holds the patterns of the servers that are not restricted, and listed all other names and patterns.
	var whole []string
	listed := slices.Concat(s.Tools, s.fileTools())
	for _, agent := range s.Agents {
		listed = append(listed, agent.Name)
	}
	for _, server := range s.withPeersAsServers().MCPServers {
		prefix := narrow.Prefix(server.Name)
		switch {
		case server.isPeer():
			listed = append(listed, prefix+toolcall.PeerTool)
		case len(server.Allow) == 0, slices.Contains(server.Allow, "*"):
			whole = append(whole, prefix+"*")
		default:
			for _, own := range server.Allow {
				listed = append(listed, prefix+own)
			}
		}
	}
	servers := narrow.Of(whole...)
	tools := narrow.Of(listed...)
	granted := prefixset.Of(slices.Concat(whole, listed))
	return func(pattern string) bool {
		stem, open := strings.CutSuffix(pattern, "*")
		// The last byte is dropped because a server's bare prefix, such as shop__, names no tool.
		isGranted := servers.Permits(pattern[:len(pattern)-1]) || tools.Permits(pattern)
		coversGranted := open && len(granted.WithPrefix(stem)) > 0
		switches := s // narrowSwitches changes its receiver
		return isGranted || coversGranted || switches.narrowSwitches(narrow.Of(pattern))
	}
}

// narrowed returns a copy of s that grants only the tools whose public names match one of the patterns. A nil
// list matches all.
func (s Spec) narrowed(patterns []string) Spec {
	if patterns == nil {
		return s
	}
	allow := allowList{narrow.Of(patterns...), prefixset.Of(patterns)}
	s.Tools = slices.DeleteFunc(slices.Clone(s.Tools), func(name string) bool { return !allow.grant.Permits(name) })
	s.Agents = slices.DeleteFunc(slices.Clone(s.Agents), func(agent Agent) bool { return !allow.grant.Permits(agent.Name) })
	s.narrowSwitches(allow.grant)
	s.narrowFileTools(allow.grant)
	servers := s.withPeersAsServers().MCPServers
	s.MCPServers = nil
	s.Peers = nil
	for _, server := range servers {
		if left, ok := server.narrowed(allow); ok {
			s.MCPServers = append(s.MCPServers, left)
		}
	}
	return s
}

// narrowed returns the server with only the tools whose public names the list permits, and reports whether any may be
// left.
func (s Server) narrowed(allow allowList) (Server, bool) {
	left := s
	left.Allow = s.permitted(allow)
	if len(left.Allow) == 0 {
		return s, false
	}
	if s.isPeer() {
		return s, left.Grant().Permits(toolcall.PeerTool)
	}
	return left, true
}

// permitted intersects the server's Allow with a list. It returns patterns of the server's own tool names.
func (s Server) permitted(allow allowList) (both []string) {
	own := s.Allow
	prefix := narrow.Prefix(s.Name)
	if len(own) == 0 {
		own = []string{"*"}
	}
	// A pattern that matches another pattern as if it were a name covers all of its names.
	grant := s.Grant()
	for _, pattern := range allow.patterns.WithPrefix(prefix) {
		if local := pattern[len(prefix):]; local != "" && grant.Permits(local) {
			both = append(both, local)
		}
	}
	for _, pattern := range own {
		if allow.grant.Permits(prefix + pattern) {
			both = append(both, pattern)
		}
	}
	return both
}
