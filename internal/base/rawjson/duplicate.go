package rawjson

// DuplicateName returns a name that occurs twice in one object of a valid JSON text, at any
// depth. Decoders disagree about which of the two values counts (RFC 8259 section 4).
func DuplicateName(text []byte) (name string, found bool) {
	type member struct {
		object int
		name   string
	}
	seen := map[member]bool{}
	var open []int // the offsets of the enclosing objects
	for c := (cursor{data: text}); c.next() != 0; {
		start := c.at
		switch text[start] {
		case '{':
			open = append(open, start)
		case '}':
			open = open[:len(open)-1]
		case '"':
			_, _ = c.text() // the text is valid
			if quoted := text[start:c.at]; c.pass(':') {
				name, _ = String(quoted)
				key := member{open[len(open)-1], name}
				if seen[key] {
					return name, true
				}
				seen[key] = true
			}
			continue
		}
		c.at++
	}
	return "", false
}
