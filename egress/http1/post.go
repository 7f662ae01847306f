package http1

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"sync/atomic"
)

// Field is a header field.
type Field struct{ Name, Value string }

// Post is a POST request.
//
// Deprecated: Use [http.Request].
type Post struct {
	Target *url.URL
	// Common and Fields together form the header.
	Common, Fields []Field
	Text           []byte
	// Limit is the size of the largest response that may be returned as text.
	Limit int64
	// Sent is set before the first byte of Text is written.
	Sent *atomic.Bool
	// Request returns the equivalent request.
	Request func() *http.Request
}

// Poster is an [http.RoundTripper] that also sends a [Post].
//
// Deprecated: Use [http.RoundTripper].
type Poster interface {
	http.RoundTripper
	// Post sends p. For a JSON response with status 200, it may return only the body, as text. Otherwise it
	// returns the response.
	Post(ctx context.Context, p *Post) (text []byte, answer *http.Response, err error)
}

// TakesPost reports whether text has between 1 byte and 32 KiB.
//
// Deprecated: A Transport accepts any request.
func TakesPost(text []byte) bool { return 0 < len(text) && len(text) <= maxBody }

// Post implements [Poster]. It always returns the response.
func (t *Transport) Post(ctx context.Context, p *Post) (text []byte, answer *http.Response, err error) {
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteHeaders: func() { p.Sent.Store(true) }})
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, p.Target.String(), bytes.NewReader(p.Text))
	if err != nil {
		return nil, nil, err
	}
	request.GetBody = func() (io.ReadCloser, error) {
		p.Sent.Store(false)
		return io.NopCloser(bytes.NewReader(p.Text)), nil
	}
	for _, field := range slices.Concat(p.Common, p.Fields) {
		request.Header.Add(field.Name, field.Value)
	}
	answer, err = t.RoundTrip(request)
	return nil, answer, err
}
