// Package pins holds the tool definitions and server instructions that an operator has reviewed, and withholds
// everything else that a pinned server lists.
//
// A [Set] is the content of a pins file. A [Reviewer] applies the current Set to tool lists before a Run or a
// gateway client receives them.
package pins

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/messages"
)

// Set is an immutable set of pinned servers. A nil Set pins nothing.
type Set struct {
	servers map[identity]*Server
	// byEndpoint joins the servers that differ only in their query. It applies to a query that has no pins of its
	// own, so that a Spec cannot avoid the pins by adding one.
	byEndpoint map[string]*Server
}

// identity identifies a server regardless of how its URL is spelled.
type identity struct{ endpoint, query string }

// Server is the immutable set of what one server may list.
type Server struct {
	// address is the canonical URL without its query, or a launcher's address. query is a short digest of the
	// query, which may be confidential.
	address, query string
	// instructions holds the accepted texts. Having no instructions is always accepted.
	instructions []string
	// tools holds the accepted definitions by name. A name has several if the server lists it differently for
	// different callers.
	tools map[string][]tool
}

// splitQuery returns a canonical address without its query, and the query's digest.
func splitQuery(canonical string) (address, digest string) {
	address, query, _ := strings.Cut(canonical, "?")
	if query == "" {
		return address, ""
	}
	sum := sha256.Sum256([]byte(query))
	return address, hex.EncodeToString(sum[:4])
}

// Listed returns the pins that accept exactly what a server has listed. It ignores narrowed tools.
func Listed(canonical, instructions string, tools []*messages.Tool) *Server {
	s := &Server{tools: map[string][]tool{}}
	s.address, s.query = splitQuery(canonical)
	s.addInstructions(instructions)
	for _, tool := range tools {
		if !tool.GetNarrowed() {
			s.addTool(toolOf(tool))
		}
	}
	return s
}

// Snapshot returns the pinned tools as a server's list, for a check that cannot contact the server. The tools have only their
// names and input schemas. If a name has several definitions, the first one in the file counts.
func (s *Server) Snapshot() *messages.Snapshot {
	snapshot := &messages.Snapshot{Etag: "pinned"}
	for _, name := range slices.Sorted(maps.Keys(s.tools)) {
		schema := rawjson.Member(s.variants(name)[0].definition, "inputSchema")
		snapshot.Tools = append(snapshot.Tools, &messages.Tool{Name: name, InputSchema: schema})
	}
	return snapshot
}

func (s *Server) identity() identity { return identity{policy.Endpoint(s.address), s.query} }

func (s *Server) acceptsInstructions(text string) bool {
	return text == "" || slices.Contains(s.instructions, text)
}

func (s *Server) addInstructions(text string) {
	if !s.acceptsInstructions(text) {
		s.instructions = append(s.instructions, text)
	}
}

// find returns the pinned definition that equals t.
func (s *Server) find(t tool) (pinned tool, found bool) {
	at := slices.IndexFunc(s.tools[t.name], func(other tool) bool { return other.digest == t.digest })
	if at < 0 {
		return tool{}, false
	}
	return s.tools[t.name][at], true
}

func (s *Server) addTool(t tool) {
	if _, found := s.find(t); !found {
		s.tools[t.name] = append(s.tools[t.name], t)
	}
}

// join returns a server that accepts what either accepts, with the address of a. a may be nil.
func join(a, b *Server) *Server {
	if a == nil {
		return b
	}
	both := &Server{address: a.address, query: a.query, tools: map[string][]tool{}}
	for _, s := range []*Server{a, b} {
		for _, text := range s.instructions {
			both.addInstructions(text)
		}
		for _, variants := range s.tools {
			for _, t := range variants {
				both.addTool(t)
			}
		}
	}
	return both
}

// NewSet returns the set of the servers. Entries for the same server are joined.
func NewSet(servers ...*Server) *Set {
	set := &Set{servers: map[identity]*Server{}, byEndpoint: map[string]*Server{}}
	for _, s := range servers {
		id := s.identity()
		set.servers[id] = join(set.servers[id], s)
		set.byEndpoint[id.endpoint] = join(set.byEndpoint[id.endpoint], s)
	}
	return set
}

// sorted returns the servers in the order of the file.
func (s *Set) sorted() []*Server {
	if s == nil {
		return nil
	}
	return slices.SortedFunc(maps.Values(s.servers), func(a, b *Server) int {
		return cmp.Or(cmp.Compare(a.address, b.address), cmp.Compare(a.query, b.query))
	})
}

// For returns the pins that apply to a canonical address, or nil if the server is not pinned.
func (s *Set) For(canonical string) *Server {
	if s == nil || len(s.servers) == 0 {
		return nil
	}
	address, query := splitQuery(canonical)
	return s.lookup(identity{policy.Endpoint(address), query})
}

func (s *Set) lookup(id identity) *Server {
	if s == nil {
		return nil
	}
	return cmp.Or(s.servers[id], s.byEndpoint[id.endpoint])
}

// Add returns a set that accepts what s or more accepts.
func (s *Set) Add(more *Set) *Set { return NewSet(append(s.sorted(), more.sorted()...)...) }

// Replace returns s with the servers of newer in place of its own entries for them. A definition that has not
// changed keeps its text, so that a server which reorders its lists causes no change to the file.
func (s *Set) Replace(newer *Set) *Set {
	servers := slices.DeleteFunc(s.sorted(), func(old *Server) bool { return newer.servers[old.identity()] != nil })
	for _, listed := range newer.sorted() {
		servers = append(servers, listed.withTextOf(s.lookup(listed.identity())))
	}
	return NewSet(servers...)
}

// withTextOf returns s with the text that old has for each equal definition. old may be nil.
func (s *Server) withTextOf(old *Server) *Server {
	if old == nil {
		return s
	}
	same := &Server{address: s.address, query: s.query, instructions: s.instructions, tools: map[string][]tool{}}
	for _, variants := range s.tools {
		for _, t := range variants {
			if pinned, found := old.find(t); found {
				t = pinned
			}
			same.addTool(t)
		}
	}
	return same
}

// Dropped returns the addresses of the servers that s pins and newer does not.
func (s *Set) Dropped(newer *Set) (addresses []string) {
	for _, old := range s.sorted() {
		if newer.lookup(old.identity()) == nil {
			addresses = append(addresses, old.address)
		}
	}
	return addresses
}
