package secretname

import (
	"cmp"
	"net/url"
	"slices"
	"strings"
)

// maxShownSegment is the length of the longest path segment that [Path] shows. Words such as "streamable-http" are no
// longer, and keys are.
const maxShownSegment = 15

// Path returns a URL's path for a message. Some services put a key in the path, so an ellipsis replaces each long segment.
func Path(u *url.URL) string {
	segments := strings.Split(u.EscapedPath(), "/")
	for i, segment := range segments {
		if len(segment) > maxShownSegment {
			segments[i] = "…"
		}
	}
	return cmp.Or(strings.Join(segments, "/"), "/")
}

// Mask returns a text about the server at serverURL, with an ellipsis in place of each segment that [Path] would hide.
// It leaves the long segments of other URLs, such as "oauth-protected-resource".
func Mask(text, serverURL string) string {
	parsed, err := url.Parse(serverURL)
	if err != nil {
		return text
	}
	segments := strings.Split(parsed.EscapedPath(), "/")
	slices.SortFunc(segments, func(a, b string) int { return len(b) - len(a) }) // one may contain another
	for _, segment := range segments {
		if len(segment) > maxShownSegment {
			text = strings.ReplaceAll(text, segment, "…")
		}
	}
	return text
}

// URL returns a server's URL without user information, query and fragment, and with the path as in [Path]. It returns ""
// if raw has no host. The result has the server's address, so it must not be in an error that a model reads.
func URL(raw string) string {
	parsed, err := url.Parse(raw)
	if err != nil || parsed.Host == "" {
		return ""
	}
	return parsed.Scheme + "://" + parsed.Host + Path(parsed)
}

// Address returns a server's canonical address without its query, and with the path as in [Path]. Unlike [URL], it also
// accepts the address of a stdio server.
func Address(canonical string) string {
	address, _, _ := strings.Cut(canonical, "?")
	return Mask(address, address)
}

// Keys returns the path segments and query values of a URL that may be keys: those that are long, and are not just
// words. u may be nil.
func Keys(u *url.URL) []string {
	if u == nil {
		return nil
	}
	parts := strings.Split(u.Path, "/")
	for _, values := range u.Query() {
		parts = append(parts, values...)
	}
	return slices.DeleteFunc(parts, func(part string) bool { return len(part) <= maxShownSegment || isWords(part) })
}

// isWords reports whether a text consists of short lower-case words, as "customer-support-desk" does.
func isWords(text string) bool {
	words := strings.FieldsFunc(text, func(r rune) bool { return r == '-' || r == '_' || r == '.' })
	return !slices.ContainsFunc(words, func(word string) bool {
		return len(word) > maxShownSegment || strings.ContainsFunc(word, func(r rune) bool { return r < 'a' || r > 'z' })
	})
}
