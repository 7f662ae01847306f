package client

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"io"
	"maps"
	"net/http"
	"slices"
	"weak"
)

// Base64 is a JSON string that consists of Prefix and the encoding of Data. Data is encoded while the
// request is sent, so a request holds no copy of its images.
type Base64 struct {
	Prefix string
	Data   []byte
}

// body is the JSON of a request. splices holds the parts that are inserted while the request is sent, sorted by offset.
// text holds the rest.
type body struct {
	text    []byte
	splices []splice
}

// splice is data that is inserted into a body's text, at the offset at, while the body is being sent. That saves a copy
// of the data. If verbatim is set, data is the JSON of earlier messages and is sent unchanged. Otherwise it is an image
// or file, and is sent in base64.
type splice struct {
	at       int
	data     []byte
	verbatim bool
}

func (b body) length() int64 {
	length := len(b.text)
	for _, s := range b.splices {
		if s.verbatim {
			length += len(s.data)
		} else {
			length += base64.StdEncoding.EncodedLen(len(s.data))
		}
	}
	return int64(length)
}

// open returns a reader of the text with its splices inserted. The reader drops its references to the body once it
// reaches the end, so that the body can be garbage collected.
func (b body) open() io.Reader {
	var readers []io.Reader
	start := 0
	for _, s := range b.splices {
		var data io.Reader = &base64Reader{data: s.data}
		if s.verbatim {
			data = bytes.NewReader(s.data)
		}
		readers = append(readers, bytes.NewReader(b.text[start:s.at]), data)
		start = s.at
	}
	// After sending a body, net/http copies its rest to check that there is none. The method WriteTo of a MultiReader would
	// allocate 32 KiB for that, so the struct hides it.
	return struct{ io.Reader }{io.MultiReader(append(readers, bytes.NewReader(b.text[start:]))...)}
}

// maxHeldBody is the size of the largest body that stays in memory while its response streams. net/http can send such a
// body in one write with its headers. A larger one is released; see [encoded.open].
const maxHeldBody = 32 << 10

// encodeBody returns the JSON body of e.request, and a function that makes a decoder for the response. Every call
// returns the same bytes.
func (e *encoded) encodeBody() (*body, func() Decoder, error) {
	object, newDecoder, err := e.api.Encode(e.request)
	if err != nil {
		return nil, nil, err
	}
	object = withUser(object, e.api.UserField, e.user)
	if object, err = addExtra(object, e.request.ExtraBody); err != nil {
		return nil, nil, err
	}
	result, err := object.encode()
	return &result, newDecoder, err
}

// header returns the HTTP headers that this request needs in addition to the endpoint's, or nil.
func (e *encoded) header() http.Header {
	if e.api.Header == nil {
		return nil
	}
	return e.api.Header(e.request)
}

// open returns a reader of the body. A response can take minutes, and thousands of Runs may be waiting for one, so open
// keeps only a weak pointer to the body afterwards. If a retry needs the body after it was garbage collected, open encodes
// it again.
func (e *encoded) open() io.Reader {
	e.mu.Lock()
	defer e.mu.Unlock()
	current := cmp.Or(e.body, e.released.Value())
	if current == nil {
		var err error
		if current, _, err = e.encodeBody(); err != nil {
			return failingReader{err}
		}
	}
	e.body = nil
	e.released = weak.Make(current)
	return current.open()
}

type failingReader struct{ err error }

func (r failingReader) Read([]byte) (int, error) { return 0, r.err }

// sameRequest reports whether two requests have the same body and headers.
func sameRequest(a, b *encoded) bool {
	digest := func(e *encoded) []byte {
		hash := sha256.New()
		_, _ = io.Copy(hash, e.open()) // the same request was encoded before
		return hash.Sum(nil)
	}
	return a.length == b.length && maps.EqualFunc(a.header(), b.header(), slices.Equal) && bytes.Equal(digest(a), digest(b))
}

// base64Reader encodes data as it is read. The standard library has only a writer.
type base64Reader struct {
	data []byte
	// pending is the unread part of buffer.
	buffer, pending []byte
}

func (r *base64Reader) Read(p []byte) (int, error) {
	const step = 3 * 8 << 10 // a multiple of 3 needs no padding
	if len(r.pending) == 0 {
		if len(r.data) == 0 {
			return 0, io.EOF
		}
		n := min(step, len(r.data))
		r.buffer = base64.StdEncoding.AppendEncode(r.buffer[:0], r.data[:n])
		r.data = r.data[n:]
		r.pending = r.buffer
	}
	n := copy(p, r.pending)
	r.pending = r.pending[n:]
	return n, nil
}
