package mcpwire

import (
	"io"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// stopAfterReply handles a server that sends a whole JSON reply, and then never finishes the response. Once the value is
// complete, the reader waits only briefly for the end of the body.
//
// Another server sends a notification on the first line of the body, and the reply when its tool has finished. That body is
// read to its end, with the usual timeout.
func (a *idleReader) stopAfterReply() {
	source := &headReader{source: a.body}
	a.body = &rawjson.BodyReader{Body: source, OnComplete: func() {
		if gjson.GetBytes(source.head[:source.size], "method").Exists() {
			a.body = source
			return
		}
		a.timeout = min(a.timeout, drainTimeout)
	}}
}

// headReader keeps the first bytes that it reads, in which a notification names its method.
type headReader struct {
	source io.Reader
	head   [128]byte
	size   int
}

func (r *headReader) Read(p []byte) (int, error) {
	n, err := r.source.Read(p)
	r.size += copy(r.head[r.size:], p[:n])
	return n, err
}
