package mcpwire

import (
	"bytes"
	"io"
	"net/http"
	"net/url"
	"sync/atomic"

	"github.com/psych-systems/psych-go/egress/http1"
)

var requestTemplate = &http.Request{Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1}

func (x *httpExchange) request(method string, target *url.URL, header header, body []byte) *http.Request {
	request := requestTemplate.WithContext(x.ctx)
	request.Method, request.URL, request.Host = method, target, target.Host
	fields := append(append(make([]http1.Field, 0, 16), header.common...), header.own...) // usually on the stack
	request.Header = make(http.Header, len(fields))
	values := make([]string, len(fields))
	for i, field := range fields {
		values[i] = field.Value
		request.Header[field.Name] = values[i : i+1 : i+1] // the capacity makes append copy
	}
	if body != nil {
		request.Body, request.ContentLength = x.newBody(body), int64(len(body))
		request.GetBody = func() (io.ReadCloser, error) {
			x.sent.Store(false) // the server did not process the previous attempt
			return x.newBody(body), nil
		}
	}
	return request
}

// requestBody records that the transport has started to read it. Until then the server has at most the
// headers, and cannot have executed anything.
type requestBody struct {
	bytes.Reader

	sent *atomic.Bool
}

func (x *httpExchange) newBody(body []byte) *requestBody {
	c := &requestBody{sent: &x.sent}
	c.Reset(body)
	return c
}

// Read implements [io.Reader].
func (c *requestBody) Read(p []byte) (int, error) {
	c.sent.Store(true)
	return c.Reader.Read(p)
}

// WriteTo implements [io.WriterTo].
func (c *requestBody) WriteTo(w io.Writer) (int64, error) {
	c.sent.Store(true)
	return c.Reader.WriteTo(w)
}

// Close implements [io.Closer].
func (*requestBody) Close() error { return nil }
