package bounded

import (
	"io"
	"sync"
)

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
