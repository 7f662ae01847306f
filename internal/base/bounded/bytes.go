package bounded

import (
	"fmt"
	"io"
	"slices"
	"sync"
)

// TooLargeError reports that the input exceeded a limit. The rest was not read.
type TooLargeError struct {
	// Limit is the allowed size in bytes.
	Limit int64
}

func (e *TooLargeError) Error() string {
	return fmt.Sprintf("more than the %d bytes allowed", e.Limit)
}

// maxTrustedHint is the largest size hint, in bytes, that is allocated before any data arrives.
const maxTrustedHint = 4 << 20

// Append appends piece to b, which the caller owns. If the result would exceed limit, it returns b unchanged
// and a [TooLargeError]. A limit of 0 means no limit.
//
// The capacity doubles up to a quarter of the limit and then jumps to the limit. Further doubling would hold
// almost twice the limit during the last copy.
func Append(b, piece []byte, limit int64) ([]byte, error) {
	need := int64(len(b)) + int64(len(piece))
	if limit > 0 && need > limit {
		return b, &TooLargeError{Limit: limit}
	}
	if need > int64(cap(b)) {
		capacity := max(2*int64(cap(b)), need)
		if limit > 0 && capacity > limit/4 {
			capacity = limit
		}
		b = slices.Grow(b, int(capacity)-len(b))
	}
	return append(b, piece...), nil
}

// ReadAll reads r until EOF. It returns a [TooLargeError] if the input exceeds limit, and otherwise any error
// from r. The hint is the announced size in bytes, or 0 or less if the size is unknown.
//
// A small input gets a buffer of its own size, and a large one a single buffer of the full allowed size.
// ReadAll therefore holds at most the limit plus a few megabytes, and copies only those megabytes.
func ReadAll(r io.Reader, hint, limit int64) ([]byte, error) {
	if limit > 0 && hint > limit {
		return nil, &TooLargeError{Limit: limit}
	}
	if hint > 0 && hint <= maxTrustedHint {
		return readRest(r, make([]byte, 0, hint+1), limit)
	}
	b, whole, err := collect(r, limit)
	if err != nil || whole {
		return b, err
	}
	capacity := max(hint, limit, 2*int64(len(b)))
	if hint > 0 {
		capacity = max(hint, int64(len(b)))
	}
	return readRest(r, slices.Grow(b, int(capacity)+1-len(b)), limit)
}

// readRest appends the rest of r to b. One spare byte of capacity distinguishes EOF from excess data.
func readRest(r io.Reader, b []byte, limit int64) ([]byte, error) {
	capacity := int64(0)
	if limit > 0 {
		capacity = limit + 1
	}
	for {
		if len(b) == cap(b) {
			grown, err := Append(b, []byte{0}, capacity)
			if err != nil {
				return nil, &TooLargeError{Limit: limit}
			}
			b = grown[:len(b)]
		}
		n, err := r.Read(b[len(b):cap(b)])
		b = b[:len(b)+n]
		switch {
		case limit > 0 && int64(len(b)) > limit:
			return nil, &TooLargeError{Limit: limit}
		case err == io.EOF:
			return b, nil
		case err != nil:
			return nil, err
		}
	}
}

// chunkSize is the read size in bytes while the total is unknown.
const chunkSize = 32 << 10

// maxChunkedBytes limits what is read in chunks, because the chunks and their copy briefly coexist.
const maxChunkedBytes = 3 << 20

// chunkPool reuses chunks, so that a read allocates only its result.
var chunkPool = sync.Pool{New: func() any { return new([chunkSize]byte) }}

// collect reads r in chunks until EOF or until it has read maxChunkedBytes. The whole result is true if it
// reached EOF. It returns the same errors as [ReadAll].
func collect(r io.Reader, limit int64) (b []byte, whole bool, err error) {
	var chunks []*[chunkSize]byte
	defer func() {
		for _, chunk := range chunks {
			chunkPool.Put(chunk)
		}
	}()
	size := 0
	for size < maxChunkedBytes {
		if size == len(chunks)*chunkSize {
			chunks = append(chunks, chunkPool.Get().(*[chunkSize]byte))
		}
		n, err := r.Read(chunks[len(chunks)-1][size%chunkSize:])
		size += n
		switch {
		case limit > 0 && int64(size) > limit:
			return nil, false, &TooLargeError{Limit: limit}
		case err == io.EOF:
			return join(chunks, size), true, nil
		case err != nil:
			return nil, false, err
		}
	}
	return join(chunks, size), false, nil
}

func join(chunks []*[chunkSize]byte, size int) []byte {
	b := make([]byte, 0, size)
	for _, chunk := range chunks {
		b = append(b, chunk[:min(chunkSize, size-len(b))]...)
	}
	return b
}
