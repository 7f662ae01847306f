package spec

import (
	"bytes"
	"slices"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/internal/core/specbridge"
)

func init() {
	specbridge.Decode = func(canonical []byte, outputOrder string, origin specbridge.Origin) (any, int64, error) {
		decoded, err := decodeStored(canonical, outputOrder, origin)
		return decoded, decoded.retainedBytes(), err
	}
}

// decodeStored returns the Version of a stored Spec, after the checks that its origin needs.
func decodeStored(canonical []byte, outputOrder string, origin specbridge.Origin) (Version, error) {
	var written Spec
	source, err := strictyaml.DecodeJSON("definition", rawjson.Reorder(canonical, outputOrder), &written)
	if err != nil {
		return Version{}, err
	}
	if origin == specbridge.Intact && written.isComplete(0) {
		// A program can append any text with its hash to a journal. Only a canonical form comes from a Version.
		decoded, err := build(written, nil)
		if err == nil && bytes.Equal(decoded.canonical, canonical) {
			return decoded, nil
		}
	}
	written = written.withStandardSpellings()
	checked := written
	if origin == specbridge.Published {
		checked = written.withoutOutputSchemas()
	}
	found := validate(checked)
	checkFileValues(source, "$", written, &found)
	if err := source.First(found); err != nil {
		return Version{}, err
	}
	return build(written, nil)
}

// isComplete reports whether a Spec that is depth levels below the root has the structure on which [build] relies.
func (s Spec) isComplete(depth int) bool {
	if s.Name == "" || depth > maxAgentDepth {
		return false
	}
	return !slices.ContainsFunc(s.Agents, func(agent Agent) bool { return agent.Spec == nil || !agent.Spec.isComplete(depth+1) })
}

// withoutOutputSchemas returns a copy of s whose validation compiles no output schema. A schema that is not a JSON object
// stays, so that validation reports it.
func (s Spec) withoutOutputSchemas() Spec {
	if rawjson.IsObject([]byte(s.OutputSchema)) {
		s.OutputSchema = ""
	}
	s.Agents = slices.Clone(s.Agents)
	for i, agent := range s.Agents {
		if agent.Spec != nil {
			s.Agents[i].Spec = new(agent.Spec.withoutOutputSchemas())
		}
	}
	return s
}

// retainedBytes estimates the memory of a Version whose skills have no content.
func (v Version) retainedBytes() (total int64) {
	// A value, such as a tool's name, needs a header beside its text. Each text is in the Spec and in the canonical form.
	const perVersion, perServer, perValue, textCopies = 2048, 512, 32, 2
	if v.spec == nil {
		return 0
	}
	for _, part := range v.Tree() {
		values := bytes.Count(part.canonical, []byte{','})
		texts := textCopies*cap(part.canonical) + len(part.outputOrder) + len(part.prompt)
		total += int64(perVersion + perServer*len(part.spec.MCPServers) + perValue*values + texts)
	}
	return total
}
