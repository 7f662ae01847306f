package mcpwire

import (
	"net/url"
	"strings"
	"unicode"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/truncate"
)

const (
	// maxConsentURLs limits how many URLs are shown for an error that asks the user to visit a web page; see
	// [ServerError.consentRequest].
	maxConsentURLs = 4
	// maxConsentURL is the maximum length in bytes of a URL that the server asks the user to visit. A longer URL is
	// omitted from the error message, because a truncated one would be useless.
	maxConsentURL = 4096
	// maxErrorData limits how many runes of a JSON-RPC error's data member are quoted in an error message.
	maxErrorData = 2048
)

// details returns the error's data member as text to append to an error message, in the form " (data: ...)", or "" if
// it has none.
func (e *ServerError) details() string {
	if rawjson.Absent(e.Data) {
		return ""
	}
	return " (data: " + truncate.Line(string(e.Data), maxErrorData) + ")"
}

// consentRequest returns an error message that lists the web pages which the user must open before the server runs the
// call (URL elicitation, MCP 2025-11-25). This client never fetches those pages.
func (e *ServerError) consentRequest() string {
	pages := e.consentPages()
	request := "requires the user to visit a page first: " + excerpt(e.Message)
	if len(pages) == 0 {
		return request + e.details()
	}
	return strings.TrimRight(request, ": ") + ": " + strings.Join(pages, " and ")
}

// consentPages returns the message and the URL of each page that the error's data asks the user to open.
func (e *ServerError) consentPages() (pages []string) {
	for _, page := range append(gjson.GetBytes(e.Data, "elicitations").Array(), gjson.ParseBytes(e.Data)) {
		if link := page.Get("url").Str; isWebURL(link) && len(pages) < maxConsentURLs {
			pages = append(pages, strings.TrimSpace(excerpt(page.Get("message").Str)+" "+link))
		}
	}
	return pages
}

func isWebURL(link string) bool {
	if len(link) > maxConsentURL || strings.ContainsFunc(link, func(r rune) bool { return r == unicode.ReplacementChar || !unicode.IsPrint(r) }) {
		return false
	}
	parsed, err := url.Parse(link)
	return err == nil && isAbsoluteHTTP(parsed)
}

func isAbsoluteHTTP(u *url.URL) bool {
	return u.Host != "" && (u.Scheme == "https" || u.Scheme == "http")
}
