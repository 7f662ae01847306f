package mcpwire

import (
	"net/http"
	"net/url"
	"slices"
)

// sendWithCookies sends one request with the jar's cookies. It does not follow redirects.
func (x *httpExchange) sendWithCookies(request *http.Request) (*http.Response, error) {
	response, err := x.transport.RoundTrip(x.withCookies(request))
	if err == nil {
		x.storeCookies(request.URL, response)
	}
	return response, err
}

// withCookies adds the jar's cookies to a copy of the request. A configured cookie takes
// precedence over one with the same name.
func (x *httpExchange) withCookies(request *http.Request) *http.Request {
	cookies := x.cookiesFor(request.URL)
	if len(cookies) == 0 {
		return request
	}
	x.cookieMu.Lock()
	x.cookies = append(x.cookies, cookies...)
	x.cookieMu.Unlock()
	request = request.Clone(request.Context())
	configured, _ := http.ParseCookie(request.Header.Get("Cookie"))
	for _, cookie := range cookies {
		if !slices.ContainsFunc(configured, func(c *http.Cookie) bool { return c.Name == cookie.Name }) {
			request.AddCookie(cookie)
		}
	}
	return request
}

func (x *httpExchange) cookiesFor(target *url.URL) []*http.Cookie {
	if x.jar == nil {
		return nil
	}
	return x.jar.Cookies(target)
}

func (x *httpExchange) storeCookies(from *url.URL, response *http.Response) {
	if x.jar != nil && response.Header["Set-Cookie"] != nil {
		x.jar.SetCookies(from, response.Cookies())
	}
}
