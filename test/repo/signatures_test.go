package repo_test

import (
	"go/ast"
	"go/token"
	"path"
	"strconv"
	"strings"
)

// declaration is a function, method, field, type or variable. It has a name such as "New" or "Options.Store".
type declaration struct {
	file *ast.File
	// owner is the type that has the method or field, or "".
	owner, name string
	// visible is false if callers cannot use the declaration, even if they have a value of its owner.
	visible bool
	// signature holds the syntax that callers depend on.
	signature []ast.Node
	// doc is the text of its comments, including that of its group.
	doc string
}

// signatures returns each declaration of a package that callers can reach, with an internal type that it mentions, or
// "". Callers reach an unexported type, and its exported members, through any reachable declaration that mentions it.
//
// It reads only syntax, because type checking every package would take much longer.
func signatures(files []*ast.File) map[string]string {
	var all []declaration
	for _, file := range files {
		for _, decl := range file.Decls {
			for _, d := range declarationsOf(decl) {
				d.file = file
				all = append(all, d)
			}
		}
	}
	found, mentioned := map[string]string{}, map[string]bool{}
	reachable := func(name string) bool { return ast.IsExported(name) || mentioned[name] }
	for before := -1; before != len(mentioned); {
		before = len(mentioned)
		for _, d := range all {
			switch {
			case d.visible && d.owner != "" && reachable(d.owner):
				found[d.owner+"."+d.name] = d.inspect(mentioned)
			case d.visible && d.owner == "" && reachable(d.name):
				found[d.name] = d.inspect(mentioned)
			}
		}
	}
	return found
}

// inspect returns an internal type in the signature, or "", and adds the package's own types in it to mentioned.
func (d declaration) inspect(mentioned map[string]bool) (internal string) {
	var visit func(ast.Node) bool
	visit = func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.Field: // its names are not types
			ast.Inspect(node.Type, visit)
			return false
		case *ast.SelectorExpr:
			if qualifier, ok := node.X.(*ast.Ident); ok && importsInternal(d.file, qualifier.Name) {
				internal = qualifier.Name + "." + node.Sel.Name
			}
			return false
		case *ast.Ident:
			mentioned[node.Name] = true
		}
		return true
	}
	for _, node := range d.signature {
		ast.Inspect(node, visit)
	}
	return internal
}

func importsInternal(file *ast.File, qualifier string) bool {
	for _, spec := range file.Imports {
		imported, _ := strconv.Unquote(spec.Path.Value)
		if spec.Name == nil && path.Base(imported) == qualifier || spec.Name != nil && spec.Name.Name == qualifier {
			return strings.Contains(imported+"/", "/internal/")
		}
	}
	return false
}

func declarationsOf(decl ast.Decl) (all []declaration) {
	switch decl := decl.(type) {
	case *ast.FuncDecl:
		d := declaration{name: decl.Name.Name, visible: decl.Name.IsExported(), signature: []ast.Node{decl.Type}, doc: decl.Doc.Text()}
		if decl.Recv != nil {
			d.owner = typeName(decl.Recv.List[0].Type)
		}
		return []declaration{d}
	case *ast.GenDecl:
		for _, spec := range decl.Specs {
			switch spec := spec.(type) {
			case *ast.TypeSpec:
				all = append(all, typeDeclarations(spec, decl.Doc.Text()+spec.Doc.Text())...)
			case *ast.ValueSpec:
				for i, name := range spec.Names {
					d := declaration{name: name.Name, visible: name.IsExported(), doc: decl.Doc.Text() + spec.Doc.Text() + spec.Comment.Text()}
					if spec.Type != nil {
						d.signature = []ast.Node{spec.Type}
					} else if decl.Tok == token.VAR && i < len(spec.Values) {
						d.signature = []ast.Node{sourceOfType(spec.Values[i])}
					}
					all = append(all, d)
				}
			}
		}
	}
	return all
}

// typeDeclarations returns a type, and its fields or interface methods.
func typeDeclarations(spec *ast.TypeSpec, doc string) (all []declaration) {
	own := declaration{name: spec.Name.Name, visible: true, doc: doc}
	if spec.TypeParams != nil {
		own.signature = append(own.signature, spec.TypeParams)
	}
	var members []*ast.Field
	switch definition := spec.Type.(type) {
	case *ast.StructType:
		members = definition.Fields.List
	case *ast.InterfaceType:
		members = definition.Methods.List
	default:
		own.signature = append(own.signature, definition)
	}
	for _, member := range members {
		signature := []ast.Node{member.Type}
		doc := member.Doc.Text() + member.Comment.Text()
		if len(member.Names) == 0 { // an embedded type promotes its members, even if it is unexported
			all = append(all, declaration{owner: own.name, name: typeName(member.Type), visible: true, signature: signature, doc: doc})
		}
		for _, name := range member.Names {
			all = append(all, declaration{owner: own.name, name: name.Name, visible: name.IsExported(), signature: signature, doc: doc})
		}
	}
	return append(all, own)
}

// typeName returns T for *T, T[P] and pkg.T.
func typeName(expr ast.Expr) string {
	switch expr := expr.(type) {
	case *ast.Ident:
		return expr.Name
	case *ast.SelectorExpr:
		return expr.Sel.Name
	case *ast.StarExpr:
		return typeName(expr.X)
	case *ast.IndexExpr:
		return typeName(expr.X)
	case *ast.IndexListExpr:
		return typeName(expr.X)
	}
	return ""
}

// sourceOfType returns the part of a variable's initializer that determines its type, such as pkg.New in pkg.New(1).
// If an internal function returns a public type, declare the variable with that type.
func sourceOfType(value ast.Expr) ast.Expr {
	switch value := value.(type) {
	case *ast.CallExpr:
		return value.Fun
	case *ast.CompositeLit:
		return value.Type
	case *ast.FuncLit:
		return value.Type
	case *ast.UnaryExpr:
		return sourceOfType(value.X)
	}
	return value
}
