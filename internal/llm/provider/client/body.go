package client

import (
	"bytes"
	"encoding/base64"
	"io"
)

// Base64 is a JSON string that consists of Prefix and the encoding of Data. Data is encoded while the
// request is sent, so a request holds no copy of its images.
type Base64 struct {
	Prefix string
	Data   []byte
}

// body is an encoded request.
type body struct {
	text    []byte
	splices []splice
}

// splice is data whose encoding belongs at an offset of a body's text.
type splice struct {
	at   int
	data []byte
}

func (b body) length() int64 {
	length := len(b.text)
	for _, s := range b.splices {
		length += base64.StdEncoding.EncodedLen(len(s.data))
	}
	return int64(length)
}

func (b body) open() io.Reader {
	var readers []io.Reader
	start := 0
	for _, s := range b.splices {
		readers, start = append(readers, bytes.NewReader(b.text[start:s.at]), &base64Reader{data: s.data}), s.at
	}
	return io.MultiReader(append(readers, bytes.NewReader(b.text[start:]))...)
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
		r.data, r.pending = r.data[n:], r.buffer
	}
	n := copy(p, r.pending)
	r.pending = r.pending[n:]
	return n, nil
}
