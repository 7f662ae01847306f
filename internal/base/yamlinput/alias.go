package yamlinput

import (
	"fmt"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"
)

const (
	// MaxExpansion limits the total size of what aliases refer to. A node counts as
	// nodeSize plus its text.
	MaxExpansion = 8 << 20
	nodeSize     = 32
)

// Problem describes a node that could not be resolved.
type Problem struct {
	Node    ast.Node
	Message string
}

// Resolve replaces the anchors, aliases, merge keys and !!str tags in a tree with their
// values. Aliased nodes are shared. A node that cannot be resolved stays in the tree, so
// that a caller can reject only the entry that contains it.
func Resolve(root ast.Node) (ast.Node, []Problem) { return ResolveWithin(root, MaxExpansion) }

// ResolveWithin is like [Resolve], with another limit than [MaxExpansion].
func ResolveWithin(root ast.Node, limit int) (ast.Node, []Problem) {
	r := resolver{limit: limit, anchors: map[string]ast.Node{}}
	root = r.resolve(root)
	return root, r.problems
}

type resolver struct {
	anchors         map[string]ast.Node
	expanded, limit int
	problems        []Problem
}

func (r *resolver) reject(node ast.Node, message string) ast.Node {
	r.problems = append(r.problems, Problem{node, message})
	return node
}

func (r *resolver) resolve(node ast.Node) ast.Node {
	switch node := node.(type) {
	case *ast.AnchorNode:
		name := node.Name.GetToken().Value
		delete(r.anchors, name) // a value cannot contain itself
		value := r.resolve(node.Value)
		r.anchors[name] = value
		return value
	case *ast.AliasNode:
		target := r.anchors[node.Value.GetToken().Value]
		if target == nil {
			return r.reject(node, `the alias refers to no earlier anchor; quote a string that starts with "*"`)
		}
		if !r.charge(target, 0) {
			return r.reject(node, fmt.Sprintf("aliases expand to more than %d MiB or %d levels", r.limit>>20, MaxDepth))
		}
		return target
	case *ast.TagNode:
		return r.resolveTag(node)
	case *ast.SequenceNode:
		for i, value := range node.Values {
			node.Values[i] = r.resolve(value)
		}
	case *ast.MappingNode:
		for _, entry := range node.Values {
			if key, ok := r.resolve(entry.Key).(ast.MapKeyNode); ok {
				entry.Key = key
			}
			entry.Value = r.resolve(entry.Value)
		}
		r.merge(node)
	}
	return node
}

func (r *resolver) resolveTag(node *ast.TagNode) ast.Node {
	if node.Start.Value == "!!str" {
		switch value := r.resolve(node.Value).(type) {
		case *ast.LiteralNode:
			return value
		case *ast.StringNode, *ast.IntegerNode, *ast.FloatNode, *ast.BoolNode:
			return String(value.GetToken().Value, value)
		}
	}
	return r.reject(node, `tags other than !!str are not supported; quote a string that starts with "!"`)
}

// String returns a quoted string at the position of another node.
func String(value string, at ast.Node) ast.Node {
	return ast.String(token.DoubleQuote(value, value, at.GetToken().Position))
}

// charge adds the size of a resolved node to the total that aliases have expanded to. It reports whether the
// size and depth are still within their limits.
func (r *resolver) charge(node ast.Node, depth int) bool {
	r.expanded += nodeSize + len(node.GetToken().Value)
	if r.expanded > r.limit || depth > MaxDepth {
		return false
	}
	switch node := node.(type) {
	case *ast.LiteralNode:
		return r.charge(node.Value, depth)
	case *ast.SequenceNode:
		for _, value := range node.Values {
			if !r.charge(value, depth+1) {
				return false
			}
		}
	case *ast.MappingNode:
		for _, entry := range node.Values {
			if !r.charge(entry.Key, depth+1) || !r.charge(entry.Value, depth+1) {
				return false
			}
		}
	}
	return true
}

// merge applies a mapping's merge key. The mapping's own entries take precedence over merged ones, and an
// earlier merged mapping takes precedence over a later one.
func (r *resolver) merge(mapping *ast.MappingNode) {
	var entries []*ast.MappingValueNode
	var merge *ast.MappingValueNode
	for _, entry := range mapping.Values {
		switch {
		case entry.Key.Type() != ast.MergeKeyType:
			entries = append(entries, entry)
		case merge != nil:
			r.reject(entry.Key, "a mapping may have only one merge key; write <<: [*a, *b]")
			return
		default:
			merge = entry
		}
	}
	if merge == nil {
		return
	}
	sources := []ast.Node{merge.Value}
	if list, ok := merge.Value.(*ast.SequenceNode); ok {
		sources = list.Values
	}
	taken := map[string]bool{}
	marked := 0
	for _, node := range sources {
		source, ok := node.(*ast.MappingNode)
		if !ok {
			r.reject(merge.Key, "the value of a merge key must be a mapping or a list of mappings")
			return
		}
		// Duplicates within one source are kept, for the caller to reject.
		for ; marked < len(entries); marked++ {
			taken[entries[marked].Key.GetToken().Value] = true
		}
		for _, entry := range source.Values {
			if !taken[entry.Key.GetToken().Value] {
				entries = append(entries, entry)
			}
		}
	}
	mapping.Values = entries
}
