package rawjson

import "io"

// Nesting tracks the bracket depth of a JSON object or array that arrives in chunks, so that a caller need not parse all of
// it again after each chunk. It does not validate the JSON. The zero value is ready to use.
type Nesting struct {
	depth           int
	quoted, escaped bool
	// broken is set once the text can no longer be one object or array, as in "{}x".
	closed, broken bool
}

// Closed reports whether the object or array is closed, and only white space follows it.
func (n *Nesting) Closed() bool { return n.closed }

// Add takes the next chunk of the text.
func (n *Nesting) Add(chunk []byte) {
	for _, c := range chunk {
		switch {
		case n.broken:
			return
		case n.escaped:
			n.escaped = false
		case n.quoted:
			n.escaped = c == '\\'
			n.quoted = c != '"'
		case c == ' ' || c == '\t' || c == '\n' || c == '\r':
		case n.closed:
			n.closed = false
			n.broken = true
		case c == '"':
			n.quoted = true
		case c == '{' || c == '[':
			n.depth++
		case c == '}' || c == ']':
			n.depth--
			n.closed = n.depth == 0
			n.broken = n.depth < 0
		}
	}
}

// BodyReader reads an HTTP body that holds one JSON object or array. Some servers send the whole value, and then never
// finish the response. So once the value is complete, BodyReader reports any error of Body as [io.EOF].
type BodyReader struct {
	Body io.Reader
	// OnComplete is called after each read that leaves the value complete and the body open. It should shorten the
	// timeout of the next read.
	OnComplete func()

	nesting Nesting
}

// Read implements [io.Reader].
func (r *BodyReader) Read(p []byte) (int, error) {
	n, err := r.Body.Read(p)
	if err == io.EOF {
		return n, err
	}
	r.nesting.Add(p[:n])
	if !r.nesting.Closed() {
		return n, err
	}
	if err != nil {
		return n, io.EOF
	}
	r.OnComplete()
	return n, nil
}
