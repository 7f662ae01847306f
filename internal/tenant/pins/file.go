package pins

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/messages"
)

// written is the form of a pins file. Texts are lists of lines.
type written struct {
	Servers []struct {
		Server       string   `yaml:"server"`
		Query        string   `yaml:"query"`
		Instructions []string `yaml:"instructions"`
		Tools        []struct {
			Name        *string  `yaml:"name"`
			Description []string `yaml:"description"`
			Definition  string   `yaml:"definition"`
		} `yaml:"tools" blank:"ok"`
	} `yaml:"servers"`
}

// Parse reads a pins file. It fails with a [failure.SpecInvalid] that starts with FILE:LINE.
func Parse(file string, data []byte) (*Set, error) {
	var in written
	source, err := strictyaml.DecodeLarge(file, data, &in, nil)
	if err != nil {
		return nil, err
	}
	if in.Servers == nil {
		return nil, source.Invalid("$", "servers is missing; to pin nothing, write servers: []")
	}
	servers := make([]*Server, len(in.Servers))
	for i, entry := range in.Servers {
		path := strictyaml.Index("$.servers", i)
		canonical, err := messages.CanonicalAddress(entry.Server)
		if err != nil {
			return nil, source.Invalid(path+".server", "%v", err)
		}
		servers[i] = Listed(canonical, strings.Join(entry.Instructions, "\n"), nil)
		if entry.Query != "" {
			servers[i].query = entry.Query
		}
		for j, t := range entry.Tools {
			switch at := strictyaml.Index(path+".tools", j); {
			case t.Name == nil:
				return nil, source.Invalid(at, "the tool's name is missing")
			case !rawjson.IsObject([]byte(t.Definition)):
				return nil, source.Invalid(at+".definition", "the tool's definition must be a JSON object")
			}
			servers[i].addTool(newTool(*t.Name, strings.Join(t.Description, "\n"), []byte(t.Definition)))
		}
	}
	return NewSet(servers...), nil
}

const header = `# Reviewed tool definitions. A server in this file can offer only these tools and instructions.
# "runtime pin" rewrites the file and does not keep comments.
`

// Encode returns the file's content. Equal sets have equal content. It fails if [Parse] would not return the same
// set, for example because the file is too large.
func (s *Set) Encode() ([]byte, error) {
	data := s.encode()
	again, err := Parse("the new pins file", data)
	if err == nil && !bytes.Equal(again.encode(), data) {
		err = failure.New(failure.KindInternal, "the pins cannot be written without loss", nil)
	}
	return data, err
}

func (s *Set) encode() []byte {
	servers := s.sorted()
	if len(servers) == 0 {
		return []byte(header + "servers: []\n")
	}
	out := bytes.NewBufferString(header + "servers:\n")
	for _, server := range servers {
		writeItem(out, "  ", server.heading(0))
		if len(server.tools) > 0 {
			out.WriteString("    tools:\n")
		}
		for _, name := range slices.Sorted(maps.Keys(server.tools)) {
			for _, t := range server.variants(name) {
				writeItem(out, "      ", t.lines())
			}
		}
		for i := 1; i < len(server.instructions); i++ { // an entry has only one text
			writeItem(out, "  ", server.heading(i))
		}
	}
	return out.Bytes()
}

// variants returns a tool's definitions in an order that does not depend on the server's.
func (s *Server) variants(name string) []tool {
	return slices.SortedFunc(slices.Values(s.tools[name]), func(a, b tool) int { return bytes.Compare(a.digest[:], b.digest[:]) })
}

// heading formats the server's address and its instructions with the given index, if it has them.
func (s *Server) heading(index int) []string {
	lines := []string{"server: " + quoteYAML(s.address)}
	if s.query != "" {
		lines = append(lines, "query: "+quoteYAML(s.query))
	}
	if index < len(s.instructions) {
		lines = append(lines, textLines("instructions", s.instructions[index])...)
	}
	return lines
}

// writeItem writes the lines of a mapping as an item of a list.
func writeItem(out *bytes.Buffer, indent string, lines []string) {
	marker := "- "
	for _, line := range lines {
		fmt.Fprintf(out, "%s%s%s\n", indent, marker, line)
		marker = "  "
	}
}
