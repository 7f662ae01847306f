package mcpwire

import (
	"io"
	"net/http"
	"slices"

	"github.com/psych-systems/psych-go/internal/base/hostname"
	"github.com/psych-systems/psych-go/internal/mcp/oauth"
)

const maxRedirects = 10

// roundTrip sends a request and follows its redirects. It follows only those that keep the method and body and stay on
// the server's origin, because no other origin may receive the credential. Any other redirect is returned as the
// response. A response that demands a token with a nonstandard status is returned as a 401.
//
// It follows redirects itself instead of using [http.Client], which does extra work on every request in case that
// request is redirected.
func (x *httpExchange) roundTrip(request *http.Request) (*http.Response, error) {
	response, err := x.sendWithCookies(request)
	if err != nil {
		return nil, err
	}
	var challenge []string
	for hops := 0; isRedirect(response.StatusCode) && hops < maxRedirects; hops++ {
		if fields := oauth.ChallengeFields(response.Header); len(fields) > 0 {
			challenge = fields
		}
		next := x.wire.redirectRequest(request, response)
		if next == nil {
			break
		}
		_, _ = io.CopyN(io.Discard, response.Body, chunk)
		_ = response.Body.Close()
		if response, err = x.sendWithCookies(next); err != nil {
			return nil, err
		}
		request = next
	}
	x.correctStatus(response, challenge)
	return response, nil
}

func isRedirect(status int) bool {
	return status >= http.StatusMovedPermanently && status <= http.StatusPermanentRedirect
}

// redirectRequest returns the request to send after the given redirect response. It returns nil if the redirect must
// not be followed, because it is invalid, leaves the server's origin or would change the method.
func (w *wire) redirectRequest(request *http.Request, response *http.Response) *http.Request {
	switch response.StatusCode {
	case http.StatusTemporaryRedirect, http.StatusPermanentRedirect:
	case http.StatusMovedPermanently, http.StatusFound, http.StatusSeeOther:
		if request.Method != http.MethodGet {
			return nil // it would become a GET (RFC 9110 section 15.4)
		}
	default:
		return nil
	}
	location, err := request.URL.Parse(response.Header.Get("Location"))
	if err != nil || response.Header.Get("Location") == "" || !hostname.SameOrigin(location, w.target) {
		return nil
	}
	next := request.Clone(request.Context())
	next.URL = location
	next.Host = location.Host
	next.Response = response
	if request.GetBody != nil {
		if next.Body, err = request.GetBody(); err != nil {
			return nil
		}
	}
	response.Request = request
	return next
}

// sendWithCookies sends one request with the jar's cookies. It does not follow redirects.
func (x *httpExchange) sendWithCookies(request *http.Request) (*http.Response, error) {
	if x.jar == nil {
		return x.transport.RoundTrip(request)
	}
	response, err := x.transport.RoundTrip(x.withCookies(request))
	if err == nil && response.Header["Set-Cookie"] != nil {
		x.jar.SetCookies(request.URL, response.Cookies())
	}
	return response, err
}

// withCookies adds the jar's cookies to a copy of the request. A configured cookie takes
// precedence over one with the same name.
func (x *httpExchange) withCookies(request *http.Request) *http.Request {
	cookies := x.jar.Cookies(request.URL)
	if len(cookies) == 0 {
		return request
	}
	x.cookieMu.Lock()
	x.cookies = append(x.cookies, cookies...)
	x.cookieMu.Unlock()
	request = request.Clone(request.Context())
	configured, _ := http.ParseCookie(request.Header.Get("Cookie"))
	for _, cookie := range cookies {
		isConfigured := slices.ContainsFunc(configured, func(c *http.Cookie) bool { return c.Name == cookie.Name })
		if !isConfigured {
			request.AddCookie(cookie)
		}
	}
	return request
}
