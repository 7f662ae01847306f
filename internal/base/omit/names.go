package omit

import (
	"unicode"
	"unicode/utf8"
)

// byName maps the names of members to segments. A vendor may write SSN for ssn, or nationalId for national_id, so it ignores
// case and the separators between words.
type byName map[string]states

func (m byName) get(name []byte) states {
	var buffer [64]byte // most names then need no allocation
	return m[string(appendFolded(buffer[:0], name))]
}

func (m byName) add(name string, added states) {
	folded := string(appendFolded(nil, []byte(name)))
	m[folded] = m[folded].or(added)
}

// appendFolded appends a name in lower case and without the separators between its words. It keeps those at the start,
// because _id is not id.
func appendFolded(folded, name []byte) []byte {
	isAtStart := true
	for len(name) > 0 {
		r, size := utf8.DecodeRune(name)
		name = name[size:]
		isSeparator := r == '_' || r == '-' || unicode.IsSpace(r)
		if !isSeparator {
			isAtStart = false
		}
		if !isSeparator || isAtStart {
			folded = utf8.AppendRune(folded, unicode.ToLower(r))
		}
	}
	return folded
}
