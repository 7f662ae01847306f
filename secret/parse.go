package secret

import (
	"cmp"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/parser"
	"github.com/goccy/go-yaml/token"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/yamlinput"
)

const (
	// fileLevels is the nesting depth of a secrets file: tenant, principal, name.
	fileLevels = 3
	// maxKeys limits the keys of a secrets file, because parsing is quadratic in the keys of one mapping.
	maxKeys = 500_000
	// maxStrayTokens limits the nesting and the unsupported syntax in invalid entries.
	maxStrayTokens = 256

	unsupportedSyntax = "unexpected list, tag or unresolved alias; quote a string that starts with a special character"
)

var levelNames = [fileLevels]string{"the file", "a tenant", "a principal"}

// entry is a node in the tree of a secrets file: the root, a tenant, a principal or a secret. The file is
// parsed here, and not by a general decoder, because no error may quote its content.
type entry struct {
	children map[string]entry
	value    string
	// load is set instead of value if the secret is a reference.
	load reference
	// invalid disables the entry and all its children.
	invalid bool
}

// find returns a secret's entry, or the invalid entry that contains it, or the zero entry.
func (e entry) find(tenant, principal, name string) entry {
	for _, key := range [...]string{tenant, principal, name} {
		e = e.children[key]
		if e.invalid {
			break
		}
	}
	return e
}

// fileReader parses one file. Its errors give the file and line, and no content.
type fileReader struct {
	parsedFile
	path string
	// keys holds the tenant, principal and name of the entry that is being read.
	keys [fileLevels]string
	// problems describes the invalid entries.
	problems []error
}

// parsedFile is the content of a secrets file.
type parsedFile struct {
	entry
	references []referringSecret
	warnings   []string
	// files holds the paths of the {file: PATH} references.
	files []string
}

func parseFile(path string, data []byte) (parsedFile, []error, error) {
	data = yamlinput.Text(data)
	reader := &fileReader{path: path}
	if !utf8.Valid(data) {
		return parsedFile{}, nil, reader.at(nil, "the secrets file is not UTF-8 text; save it as UTF-8")
	}
	body, err := reader.parse(data)
	if err != nil || body == nil {
		return parsedFile{}, nil, err
	}
	body, _ = yamlinput.Resolve(body) // read rejects the entries that remain unresolved
	reader.entry = reader.read(body, 0)
	if reader.invalid {
		return parsedFile{}, nil, reader.problems[len(reader.problems)-1]
	}
	return reader.parsedFile, reader.problems, nil
}

// parse returns the file's single YAML document, or nil if the file is empty.
func (r *fileReader) parse(data []byte) (body ast.Node, err error) {
	defer func() { // the YAML parser panics on some malformed documents
		if recover() != nil {
			body = nil
			err = r.at(nil, "the secrets file is not YAML")
		}
	}()
	tokens := yamlinput.Tokenize(string(data))
	if err := r.checkComplexity(tokens); err != nil {
		return nil, err
	}
	parsed, err := parser.Parse(tokens, 0, parser.AllowDuplicateMapKey())
	if syntax, ok := errors.AsType[yaml.Error](err); ok {
		return nil, r.at(syntax.GetToken(), cmp.Or(yamlinput.Hint(data, syntax.GetToken().Position.Line), "invalid YAML syntax"))
	}
	if err != nil {
		return nil, r.at(nil, "the secrets file is not YAML")
	}
	for _, document := range parsed.Docs {
		switch {
		case document.Body == nil || document.Body.Type() == ast.CommentType:
		case body != nil:
			return nil, r.at(document.Body.GetToken(), "a second document starts here; a file may contain only one")
		default:
			body = document.Body
		}
	}
	return body, nil
}

// checkComplexity rejects input that is too costly for the parser, which recurses at each level of nesting.
func (r *fileReader) checkComplexity(tokens token.Tokens) error {
	var open, keys, stray, chained int
	for _, t := range tokens {
		switch t.Type {
		case token.MappingStartType, token.SequenceStartType:
			open++
			if open > maxStrayTokens {
				return r.at(t, "the secrets file is nested too deeply; its levels are tenant, principal and name")
			}
		case token.MappingEndType, token.SequenceEndType:
			open = max(open-1, 0)
		case token.MappingValueType:
			chained = 0
			keys++
			if keys > maxKeys {
				return r.at(t, fmt.Sprintf("a secrets file has at most %d keys", maxKeys))
			}
		case token.AnchorType, token.AliasType, token.TagType:
			chained++
			if chained > maxStrayTokens {
				return r.at(t, unsupportedSyntax)
			}
		case token.SequenceEntryType, token.MappingKeyType:
			stray++
			if stray > maxStrayTokens {
				return r.at(t, unsupportedSyntax)
			}
		case token.DirectiveType:
			return r.at(t, unsupportedSyntax)
		}
	}
	return nil
}

// read converts a node at a nesting level, where 0 is the file.
func (r *fileReader) read(node ast.Node, level int) entry {
	switch node.(type) {
	case *ast.SequenceNode, *ast.AnchorNode, *ast.AliasNode, *ast.TagNode:
		return r.reject(node, unsupportedSyntax)
	}
	if level == fileLevels {
		return r.readSecret(node)
	}
	switch mapping := node.(type) {
	case *ast.MappingNode:
		return r.readMapping(mapping.Values, level)
	case *ast.MappingValueNode:
		return r.readMapping([]*ast.MappingValueNode{mapping}, level)
	case *ast.NullNode:
		return entry{}
	default:
		return r.reject(node, levelNames[level]+" must be a mapping")
	}
}

func (r *fileReader) readMapping(pairs []*ast.MappingValueNode, level int) entry {
	children := make(map[string]entry, len(pairs))
	for _, pair := range pairs {
		switch pair.Key.(type) {
		case *ast.MergeKeyNode, *ast.MappingKeyNode, *ast.AnchorNode, *ast.AliasNode, *ast.TagNode:
			return r.reject(pair, unsupportedSyntax) // the key could mean any child
		}
		key := text(pair.Key)
		switch _, duplicate := children[key]; {
		case key == "":
			children[pair.Key.GetToken().Value] = r.reject(pair, "a key must be a string; quote a number")
		case duplicate:
			children[key] = r.reject(pair, "duplicate key in "+levelNames[level])
		default:
			r.keys[level] = key
			children[key] = r.read(pair.Value, level+1)
		}
	}
	return entry{children: children}
}

// reject records a problem and returns an invalid entry.
func (r *fileReader) reject(node ast.Node, why string) entry {
	r.problems = append(r.problems, r.at(node.GetToken(), why))
	return entry{invalid: true}
}

// text returns the value of a string scalar, and "" for any other node.
func text(node ast.Node) string {
	switch scalar := node.(type) {
	case *ast.StringNode:
		return scalar.Value
	case *ast.LiteralNode:
		return scalar.Value.Value
	default:
		return ""
	}
}

func (r *fileReader) at(t *token.Token, what string) error {
	line := 1
	if t != nil && t.Position != nil {
		line = t.Position.Line
	}
	return failure.New(failure.KindSpecInvalid, fmt.Sprintf("%s:%d: %s", r.path, line, what), nil)
}
