package strictyaml

import (
	"regexp"
	"strconv"
	"strings"
)

// root is the path of the top-level value.
const root = "$"

// simpleKey matches a key that needs no quoting in a path.
var simpleKey = regexp.MustCompile(`^[A-Za-z0-9_-]+$`)

// Join returns the path of a mapping entry: path.key, or path["key"] if the key has characters
// other than letters, digits, "_" and "-".
func Join(path, key string) string { return string(appendKey([]byte(path), key)) }

func appendKey(path []byte, key string) []byte {
	if simpleKey.MatchString(key) {
		return append(append(path, '.'), key...)
	}
	return append(strconv.AppendQuote(append(path, '['), key), ']')
}

// Index returns the path of a list element, counted from 0.
func Index(path string, i int) string { return string(appendIndex([]byte(path), i)) }

func appendIndex(path []byte, i int) []byte {
	return append(strconv.AppendInt(append(path, '['), int64(i), 10), ']')
}

// steps splits $.a[0]["b.c"] into a, 0, b.c.
func steps(path string) []string {
	var names []string
	rest := strings.TrimPrefix(path, root)
	for rest != "" {
		if quoted, err := strconv.QuotedPrefix(strings.TrimPrefix(rest, "[")); err == nil && rest[0] == '[' {
			key, _ := strconv.Unquote(quoted)
			names = append(names, key)
			rest = strings.TrimPrefix(rest[1+len(quoted):], "]")
			continue
		}
		rest = strings.TrimLeft(rest, ".[]")
		end := strings.IndexAny(rest, ".[]")
		if end < 0 {
			end = len(rest)
		}
		if end > 0 {
			names = append(names, rest[:end])
		}
		rest = rest[end:]
	}
	return names
}

// displayPath formats a path for an error message.
func displayPath(path string) string {
	if path == root {
		return "the document"
	}
	return strings.TrimPrefix(strings.TrimPrefix(path, root), ".")
}
