// Package origin normalizes the web origins that operators configure.
package origin

import (
	"net/url"
	"strings"
	"unicode"
)

var defaultPorts = map[string]string{"http": ":80", "https": ":443"}

// Normalize returns an origin as a browser sends it, or "" if text is not SCHEME://HOST[:PORT]
// in ASCII. It accepts upper case, a default port and a trailing slash.
func Normalize(text string) string {
	text = strings.ToLower(strings.TrimSuffix(text, "/"))
	parsed, err := url.Parse(text)
	if err != nil || parsed.Hostname() == "" || text != parsed.Scheme+"://"+parsed.Host || strings.HasSuffix(text, ":") ||
		strings.ContainsFunc(text, func(r rune) bool { return r == '*' || r == ',' || r > unicode.MaxASCII }) {
		return ""
	}
	return strings.TrimSuffix(text, defaultPorts[parsed.Scheme])
}
