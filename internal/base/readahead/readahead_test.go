package readahead

import (
	"bytes"
	"crypto/rand"
	"io"
	"testing"
	"testing/iotest"
)

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

func TestReader_DeliversAllDataInFewReads(t *testing.T) {
	want, reads := make([]byte, 200_000), 0
	rand.Read(want)
	data := bytes.NewReader(want)
	source := readerFunc(func(p []byte) (int, error) {
		reads++
		return data.Read(p)
	})
	ahead := &Reader{Source: source}
	got, err := io.ReadAll(iotest.OneByteReader(ahead))
	if err != nil || !bytes.Equal(got, want) || reads > 6 || ahead.buffer != nil {
		t.Errorf("got %d bytes in %d reads, %v; holds a buffer: %v", len(got), reads, err, ahead.buffer != nil)
	}
}
