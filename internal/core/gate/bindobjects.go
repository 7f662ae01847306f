package gate

import (
	"fmt"
	"maps"
	"slices"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// checkObjects fails if an object beside a bound argument has another value under that argument's name, as in
// {"customer_id":"acme","filter":{"customer_id":"globex"}}. A server that merges the filter into its query would use the
// model's value. Deeper members and lists replace nothing, and are often mere data, such as the users that a comment mentions.
//
// arguments already has the bound values, which values holds by their names in bind.
func (p *placement) checkObjects(arguments []byte, values map[string][]byte) error {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		for _, path := range p.paths[name] {
			if err := p.checkObjectsBeside(arguments, path, name, values[name]); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkObjectsBeside checks the objects beside the argument at path, which has the given name in bind and the value bound.
func (p *placement) checkObjectsBeside(arguments []byte, path []string, name string, bound []byte) (err error) {
	parent := path[:len(path)-1]
	// A binding may list several forms of one argument. p has only one of them for each spelling, and the tool may lack that one.
	own := &placement{paths: p.paths, spellings: map[string]string{}}
	own.addSpellings(name)
	_ = rawjson.EachMember(rawjson.Member(arguments, parent...), func(sibling, object []byte) {
		_ = rawjson.EachMember(object, func(member, value []byte) { // it visits nothing if the sibling is no object
			hasName := own.spelledBy(foldName(string(sibling)), string(member)) != ""
			if !hasName || rawjson.Absent(value) || SameArguments(value, bound) {
				return
			}
			if !p.binds(slices.Concat(parent, []string{string(sibling), string(member)})) {
				err = fmt.Errorf("%.80s must not have the member %.80s, because the runtime sets that value; omit it", sibling, member)
			}
		})
	})
	return err
}

// binds reports whether the argument at a path is bound.
func (p *placement) binds(path []string) bool {
	return slices.ContainsFunc(p.allPaths(), func(bound []string) bool { return slices.Equal(bound, path) })
}
