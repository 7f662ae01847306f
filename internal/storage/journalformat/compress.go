package journalformat

import (
	"bytes"
	"compress/zlib"
	"io"
	"sync"
)

const (
	// minCompressed is the smallest body for which compression saves enough to repay its CPU time.
	minCompressed = 512
	// MaxCompressed is the largest body that is compressed, so that a reader can expand one before it reserves memory.
	MaxCompressed = 64 << 10
	// level takes 30 µs for 2 KB. Higher ones save at most 4% more, and take twice as long for large bodies.
	level = 4
	// zlibHeader is the first byte of a compressed body. JSON never starts with it.
	zlibHeader = 0x78
)

// dictionary is zlib's preset dictionary: the keys that most records repeat. Stored records depend on it, so it must
// never change.
var dictionary = []byte(`{"spec":"","version":"","scope":{"tenant":"","principal":""},"input":"","owner":"owner_` +
	`","server":"","tool":"","class":"read-only","verdict":"allow","rule":"@default"}{"state":"completed","text":"` +
	`{"turn":1,"text":"","tool_calls":[{"call_id":"call_","name":"","arguments":{"":""}},{"call_id":"call_"}}],` +
	`"usage":{"input":,"output":,"cache_read":},"request_bytes":,"duration_ms":,"model":"` +
	`{"call_id":"call_","parent_call_id":"","name":"","outcome":"ok","result":"{\"id\":\"","error":null,"duration_ms":`)

// Compressor compresses the bodies of records and documents. The zero value is ready to use, by one goroutine at a time.
type Compressor struct{ writer *zlib.Writer }

// Compress returns a body in the zlib format. It returns the body unchanged if that is too small or too large, or would
// shrink by less than an eighth.
func (c *Compressor) Compress(body []byte) []byte {
	if len(body) < minCompressed || len(body) > MaxCompressed {
		return body
	}
	if c.writer == nil {
		c.writer, _ = zlib.NewWriterLevelDict(nil, level, dictionary) // the level is valid
	}
	compressed := bytes.NewBuffer(make([]byte, 0, len(body)/2))
	c.writer.Reset(compressed)
	if _, err := c.writer.Write(body); err != nil || c.writer.Close() != nil || compressed.Len() > len(body)-len(body)/8 {
		return body
	}
	return compressed.Bytes()
}

func isCompressed(body []byte) bool { return len(body) > 0 && body[0] == zlibHeader }

// readers holds zlib readers, each of which has 40 KB of buffers.
var readers sync.Pool

// Expand reverses [Compressor.Compress]. It returns any other body unchanged, including a damaged one, which the
// decoder then rejects.
func Expand(body []byte) []byte {
	if !isCompressed(body) {
		return body
	}
	var err error
	reader, pooled := readers.Get().(io.ReadCloser)
	if pooled {
		err = reader.(zlib.Resetter).Reset(bytes.NewReader(body), dictionary)
	} else {
		reader, err = zlib.NewReaderDict(bytes.NewReader(body), dictionary)
	}
	if err != nil {
		return body
	}
	defer readers.Put(reader)
	expanded, err := io.ReadAll(io.LimitReader(reader, MaxCompressed+1))
	if err != nil || len(expanded) > MaxCompressed {
		return body
	}
	return expanded
}
