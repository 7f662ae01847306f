package mcpwire

import (
	"io"
	"net/http"

	"github.com/psych-systems/psych-go/internal/base/hostname"
)

// maxRedirects is how many redirects in a row are followed.
const maxRedirects = 10

// roundTrip sends a request and follows redirects, but only where the credential
// belongs, on the server's own origin, and only when the message goes along. The
// response of one that is not followed is a fault with the status that came.
//
// It is here, and not left to an [http.Client], because that prepares itself for
// redirects at each request.
func (x *span) roundTrip(request *http.Request) (*http.Response, error) {
	response, err := x.hop(request)
	if err != nil {
		return nil, err
	}
	for hops := 0; response.StatusCode >= 301 && response.StatusCode <= 308 && hops < maxRedirects; hops++ {
		next := x.wire.redirected(request, response)
		if next == nil {
			break
		}
		_, _ = io.CopyN(io.Discard, response.Body, chunk)
		_ = response.Body.Close()
		if response, err = x.hop(next); err != nil {
			return nil, err
		}
		request = next
	}
	return response, nil
}

// redirected is the request that a redirect asks for; nil for one that is not followed.
func (w *wire) redirected(request *http.Request, response *http.Response) *http.Request {
	switch response.StatusCode {
	case http.StatusTemporaryRedirect, http.StatusPermanentRedirect:
	case http.StatusMovedPermanently, http.StatusFound, http.StatusSeeOther:
		if request.Method != http.MethodGet {
			return nil // it would be made a GET (RFC 9110 section 15.4)
		}
	default:
		return nil
	}
	to, err := request.URL.Parse(response.Header.Get("Location"))
	if err != nil || response.Header.Get("Location") == "" || !hostname.SameOrigin(to, w.target) {
		return nil
	}
	next := request.Clone(request.Context())
	next.URL, next.Host, next.Response = to, to.Host, response
	if request.GetBody != nil {
		if next.Body, err = request.GetBody(); err != nil {
			return nil
		}
	}
	response.Request = request
	return next
}
