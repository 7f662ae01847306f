package gate

import (
	"slices"
	"strings"
)

// genericNames are the folded names that say nothing without their object: customer.id and order.id identify different things.
var genericNames = []string{"id", "uuid", "key", "name", "slug", "code", "number"}

// wrapperNames are the folded names of objects that only group a tool's arguments, so that params.id means the same as id.
var wrapperNames = []string{"params", "parameters", "args", "arguments", "input", "body", "filter", "filters", "where"}

// isWrapper reports whether the object with a folded name says nothing about its members. "" names the arguments as a whole.
func isWrapper(object string) bool { return object == "" || slices.Contains(wrapperNames, object) }

// lastName returns "customer_id" for "params.customer_id".
func lastName(name string) string { return name[strings.LastIndexByte(name, '.')+1:] }

// specificName is like [lastName], but keeps a generic name's object: it returns "owner.id" for "params.owner.id".
func specificName(name string) string {
	last := lastName(name)
	object, isNested := strings.CutSuffix(name, "."+last)
	if isNested && slices.Contains(genericNames, foldName(last)) {
		return lastName(object) + "." + last
	}
	return last
}

// addSpellings records the names that stand for a bound argument. Its paths must be known.
func (p *placement) addSpellings(name string) {
	p.spellings[foldName(name)] = name
	paths := p.paths[name]
	if len(paths) == 1 && len(paths[0]) == 1 { // "owner.id" may be a top-level argument, and its last part is then no name
		return
	}
	p.spellings[foldName(specificName(name))] = name
	for _, path := range paths {
		if len(path) > 1 && isWrapper(foldName(path[len(path)-2])) {
			p.spellings[foldName(lastName(name))] = name
		}
	}
}

// spelledBy returns the bound argument that a member stands for, or "". object is the folded name of the member's object.
func (p *placement) spelledBy(object, member string) string {
	folded := foldName(member)
	needsObject := slices.Contains(genericNames, folded) && !isWrapper(object)
	if bound := p.spellings[folded]; bound != "" && !needsObject {
		return bound
	}
	return p.spellings[object+folded] // customer.id for customer_id
}
