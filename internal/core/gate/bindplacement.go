package gate

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/stable"
)

// placement describes where one input schema has some bound arguments. It is immutable, and holds no tenant's values.
type placement struct {
	// paths holds the places of each bound argument that the schema declares, by the argument's name in bind.
	paths map[string][][]string
	// spellings maps each result of [foldName] that stands for a bound argument to that argument's name.
	spellings map[string]string
	// demands holds what the schema requires of the value at each of paths, by the path with dots.
	demands map[string]demands
	// required holds the top-level objects that enclose a bound argument, and that the schema requires.
	required []string
	// hidden holds the paths of the optional arguments that no call may have.
	hidden [][]string
	// choices restricts the objects that have a bound member in only some alternatives. excluded holds the JSON pointers of the
	// other alternatives.
	choices  []choice
	excluded [][]string
	// conflict is the reason why the model could still choose a bound value, or "".
	conflict string
}

// allPaths returns the paths in the order of their arguments' names.
func (p *placement) allPaths() (paths [][]string) {
	for _, name := range slices.Sorted(maps.Keys(p.paths)) {
		paths = append(paths, p.paths[name]...)
	}
	return paths
}

// checkRequired fails if a call omits a required object, and has other arguments. A model often forgets to nest its arguments
// in params. If the object were added for the bound value, the call would pass validation, and the server would ignore them.
func (p *placement) checkRequired(arguments []byte) error {
	for _, name := range p.required {
		if !rawjson.Absent(rawjson.Member(arguments, name)) {
			continue
		}
		hasOthers := false
		_ = rawjson.EachMember(arguments, func(member, _ []byte) { // [slot.fill] rejects what is no object
			hasOthers = hasOthers || (string(member) != name && p.spellings[foldName(string(member))] == "")
		})
		if hasOthers {
			return fmt.Errorf("the required object %s is missing; nest the arguments as the tool's schema shows", name)
		}
	}
	return nil
}

// maxPlacements limits the cached placements. A typical one takes 1 KiB.
const maxPlacements = 8192

// placements caches the results of [place], so that a definition is searched once and not for each call. A key is a digest
// of all that the result depends on, so no entry gets stale, and tenants can share them.
var placements = struct {
	sync.Mutex
	byDigest map[[sha256.Size]byte]*placement
}{byDigest: map[[sha256.Size]byte]*placement{}}

// placementOf is [place] with a cache.
func placementOf(schema []byte, names []string) *placement {
	digest := sha256.Sum256(stable.Format("%q%s", names, schema))
	placements.Lock()
	found := placements.byDigest[digest]
	placements.Unlock()
	if found != nil {
		return found
	}
	found = place(schema, names)
	placements.Lock()
	defer placements.Unlock()
	for random := range placements.byDigest {
		if len(placements.byDigest) < maxPlacements {
			break
		}
		delete(placements.byDigest, random)
	}
	placements.byDigest[digest] = found
	return found
}

// demands names what a schema requires of a value. It has none of the schema's own values, such as an enum of all customers.
type demands struct{ types, keywords []string }

// with returns d with the demands of another subschema.
func (d demands) with(keywords map[string]any) demands {
	for _, name := range typesOf(keywords) {
		if name != "null" && !slices.Contains(d.types, name) {
			d.types = append(d.types, name)
		}
	}
	for _, name := range [...]string{
		"const", "enum", "pattern", "minLength", "maxLength", "minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "items", "minItems", "maxItems",
	} {
		if keywords[name] != nil && !slices.Contains(d.keywords, name) {
			d.keywords = append(d.keywords, name)
		}
	}
	return d
}

// explain returns why the schema has rejected a value.
func (d demands) explain(value []byte) string {
	actual := typeOfValue(value)
	hasType := slices.Contains(d.types, actual) || (actual == "integer" && slices.Contains(d.types, "number"))
	switch {
	case len(d.types) > 0 && !hasType:
		return fmt.Sprintf("has the type %s, but the tool's schema requires %s", actual, strings.Join(d.types, " or "))
	case len(d.keywords) > 0:
		return "does not satisfy the " + strings.Join(d.keywords, " or ") + " in the tool's schema"
	default:
		return "does not match the tool's schema"
	}
}

// typeOfValue returns the type of a bound value, as JSON Schema names it.
func typeOfValue(value []byte) string {
	switch rawjson.FirstByte(value) {
	case '"':
		return "string"
	case '[':
		return "array"
	case 't', 'f':
		return "boolean"
	}
	if strings.ContainsAny(string(value), ".e") {
		return "number"
	}
	return "integer"
}
