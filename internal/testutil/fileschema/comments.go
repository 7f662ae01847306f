package fileschema

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
)

var word = regexp.MustCompile(`\w+`)

// readComments returns the doc comments of the struct fields in the given directories.
func readComments(dirs []string) (map[string]string, error) {
	var paths []string
	for _, dir := range dirs {
		found, _ := filepath.Glob(filepath.Join(dir, "*.go")) // the pattern is valid
		paths = append(paths, found...)
	}
	comments := map[string]string{}
	for _, path := range paths {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments)
		if err != nil {
			return nil, err
		}
		for node := range ast.Preorder(file) {
			if declared, ok := node.(*ast.TypeSpec); ok {
				addComments(comments, file.Name.Name, declared)
			}
		}
	}
	return comments, nil
}

func addComments(comments map[string]string, pkg string, declared *ast.TypeSpec) {
	structure, ok := declared.Type.(*ast.StructType)
	if !ok {
		return
	}
	var comment string
	for _, field := range structure.Fields.List {
		if field.Doc != nil {
			comment = strings.Join(strings.Fields(field.Doc.Text()), " ")
		}
		for _, name := range field.Names {
			// One comment may describe several consecutive fields.
			if slices.Contains(word.FindAllString(comment, -1), name.Name) {
				comments[pkg+"."+declared.Name.Name+"."+name.Name] = comment
			}
		}
	}
}

// withKeys replaces the names of a struct's fields with their keys in the file. After the first word, an
// acronym such as URL is left unchanged.
func withKeys(comment string, structure reflect.Type) string {
	words := 0
	return word.ReplaceAllStringFunc(comment, func(name string) string {
		words++
		field, _ := structure.FieldByName(name)
		key, _, _ := strings.Cut(field.Tag.Get("yaml"), ",")
		if key == "" || (words > 1 && name == strings.ToUpper(name)) {
			return name
		}
		return key
	})
}
