package chat

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/core/runmeta"
)

// metadataHeader is the request header that sets the metadata of a new Run.
const metadataHeader = "Psych-Metadata"

// ReadMetadata sets r.Metadata from the header Psych-Metadata, if the request has it. Even an empty header replaces all
// metadata of the body, so that a relay can decide the values without parsing the body.
func (r *Request) ReadMetadata(header http.Header) error {
	lines := header.Values(metadataHeader)
	if len(lines) == 0 {
		return nil
	}
	if len(lines) > 1 {
		return agentrun.Invalid("the request has several %s headers; a relay must replace the client's header, not add to it", metadataHeader)
	}
	metadata, err := parseMetadata(lines[0])
	if err != nil {
		return agentrun.Invalid("%s: %v", metadataHeader, err)
	}
	if len(r.Metadata) > 0 {
		r.Ignore("metadata")
	}
	r.Metadata = metadata
	r.hasMetadataHeader = true
	return nil
}

var errMalformedMetadata = agentrun.Invalid("encode the entries like a URL's query, as in workspace=w1&page=%%2Fmy+tasks")

// parseMetadata decodes entries that are encoded like a URL's query.
//
// It is stricter than [url.ParseQuery], which accepts spaces. A proxy may join two headers into "workspace=a, workspace=b",
// and that must not be read as one entry.
func parseMetadata(text string) (map[string]string, error) {
	if text == "" {
		return nil, nil
	}
	needsEscaping := func(c rune) bool { return c <= ' ' || c > '~' || c == ';' }
	if strings.ContainsFunc(text, needsEscaping) {
		return nil, errMalformedMetadata
	}
	metadata := map[string]string{}
	for entry := range strings.SplitSeq(text, "&") {
		encodedKey, encodedValue, hasValue := strings.Cut(entry, "=")
		key, keyErr := url.QueryUnescape(encodedKey)
		value, valueErr := url.QueryUnescape(encodedValue)
		if !hasValue || keyErr != nil || valueErr != nil {
			return nil, errMalformedMetadata
		}
		if _, repeated := metadata[key]; repeated {
			return nil, agentrun.Invalid("the key %.80q is repeated", key)
		}
		metadata[key] = value
	}
	if err := checkUnreserved(metadata); err != nil {
		return nil, err
	}
	return metadata, runmeta.Check(metadata)
}

// checkUnreserved rejects a client's metadata if it has a key with which the runtime links Runs to messages.
func checkUnreserved(metadata map[string]string) error {
	for key := range metadata {
		if strings.HasPrefix(key, labelPrefix) {
			return agentrun.Invalid("metadata keys that start with %q are reserved", labelPrefix)
		}
	}
	return nil
}
