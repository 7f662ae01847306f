package rawjson

import (
	"net/url"
	"strings"
)

var pointerEscapes = strings.NewReplacer("~1", "/", "~0", "~")

// PointerPath returns the names in a reference such as "#/$defs/user". It reports false if the reference is not a JSON
// pointer into its own document.
func PointerPath(reference string) (path []string, ok bool) {
	if reference == "#" {
		return nil, true
	}
	pointer, err := url.PathUnescape(reference)
	if err != nil || !strings.HasPrefix(pointer, "#/") {
		return nil, false
	}
	for name := range strings.SplitSeq(pointer[len("#/"):], "/") {
		path = append(path, pointerEscapes.Replace(name))
	}
	return path, true
}
