package elicitation

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/internal/base/hostname"
)

// Limits on the input that one call may request.
const (
	maxRequestBytes = 256 << 10
	maxRequests     = 32
	maxFields       = 128
	maxChoices      = 1024
)

// Method is the JSON-RPC method of an elicitation request.
const Method = "elicitation/create"

// Request is a form to fill in or a URL to visit.
type Request struct {
	// Key identifies the request in an answer.
	Key string
	// Message explains the request; it may be empty.
	Message string
	// URL is the page to visit; nil for a form. It is absolute, uses https or loopback, and has no
	// user information.
	URL *url.URL
	// Fields lists a form's fields in the server's order. A form without fields requests
	// confirmation.
	Fields []Field
}

// Punycode reports whether the URL's host is internationalized, literally or encoded (RFC 3492),
// and so could imitate a familiar host.
func (r Request) Punycode() bool {
	return r.URL != nil && slices.ContainsFunc(strings.Split(r.URL.Hostname(), "."), func(label string) bool {
		return strings.HasPrefix(strings.ToLower(label), "xn--") ||
			strings.ContainsFunc(label, func(r rune) bool { return r > unicode.MaxASCII })
	})
}

// Malformed is the error for an invalid request.
type Malformed struct {
	// Key identifies the request; empty if the error concerns all of them.
	Key string
	Why string
}

func (m *Malformed) Error() string {
	if m.Key == "" {
		return m.Why
	}
	return fmt.Sprintf("the request %q %s", m.Key, m.Why)
}

// Unsupported is the error for requests other than elicitation, such as sampling.
type Unsupported struct {
	// Methods is sorted and has no duplicates.
	Methods []string
}

func (u *Unsupported) Error() string {
	return "an answer to " + strings.Join(u.Methods, ", ") + " is required, which this client does not support"
}

// Parse parses an inputRequests object, keeping the server's order. It fails with [*Malformed],
// or with [*Unsupported] if all requests are valid but one is not an elicitation.
func Parse(raw []byte) ([]Request, error) {
	if len(raw) > maxRequestBytes {
		return nil, &Malformed{Why: fmt.Sprintf("the requests have more than %d bytes", maxRequestBytes)}
	}
	if !utf8.Valid(raw) {
		return nil, &Malformed{Why: "the requests are not UTF-8"}
	}
	members, err := membersOf(raw)
	switch {
	case err != nil:
		return nil, &Malformed{Why: "the requests are not an object: " + err.Error()}
	case len(members) == 0:
		return nil, &Malformed{Why: "there are no requests"}
	case len(members) > maxRequests:
		return nil, &Malformed{Why: fmt.Sprintf("there are more than %d requests", maxRequests)}
	}
	var requests []Request
	var others []string
	for _, member := range members {
		request, method, err := parseRequest(member)
		switch {
		case err != nil:
			return nil, err
		case method != Method:
			others = append(others, method)
		default:
			requests = append(requests, request)
		}
	}
	if len(others) > 0 {
		slices.Sort(others)
		return nil, &Unsupported{slices.Compact(others)}
	}
	return requests, nil
}

func parseRequest(member member) (Request, string, error) {
	malformed := func(why string) (Request, string, error) { return Request{}, "", &Malformed{member.name, why} }
	var wire struct {
		Method string `json:"method"`
		Params struct {
			Mode            *string         `json:"mode"`
			Message         string          `json:"message"`
			URL             string          `json:"url"`
			RequestedSchema json.RawMessage `json:"requestedSchema"`
		} `json:"params"`
	}
	if err := json.Unmarshal(member.value, &wire); err != nil {
		return malformed("cannot be read: " + describeJSONError(err))
	}
	switch wire.Method {
	case Method:
	case "sampling/createMessage", "roots/list":
		return Request{}, wire.Method, nil
	default:
		return malformed("has an unknown method")
	}
	request := Request{Key: member.name, Message: wire.Params.Message}
	var why string
	switch mode := wire.Params.Mode; {
	case mode == nil, *mode == "form":
		request.Fields, why = parseSchema(wire.Params.RequestedSchema)
	case *mode == "url":
		request.URL, why = parseURL(wire.Params.URL)
	default:
		why = "has an unknown mode"
	}
	if why != "" {
		return malformed(why)
	}
	return request, Method, nil
}

func parseURL(text string) (*url.URL, string) {
	page, err := url.Parse(text)
	switch {
	case err != nil || page.Hostname() == "" || page.Opaque != "":
		return nil, "has an invalid URL"
	case page.User != nil:
		return nil, "has a URL with user information"
	case page.Scheme != "https" && !(page.Scheme == "http" && hostname.IsLoopback(page.Hostname())):
		return nil, "has a URL that does not use https"
	}
	return page, ""
}

// member is a name and value in a JSON object.
type member struct {
	name  string
	value json.RawMessage
}

// membersOf returns an object's members in order. It rejects duplicate names.
func membersOf(raw []byte) ([]member, error) {
	decoder := json.NewDecoder(bytes.NewReader(raw))
	if opening, err := decoder.Token(); err != nil || opening != json.Delim('{') {
		return nil, errNoObject
	}
	var members []member
	seen := map[string]bool{}
	for decoder.More() {
		name, err := decoder.Token()
		if err != nil {
			return nil, errNoObject
		}
		decoded := member{name: name.(string)} // the decoder guarantees that a key is a string
		if err := decoder.Decode(&decoded.value); err != nil {
			return nil, errNoObject
		}
		if seen[decoded.name] {
			return nil, fmt.Errorf("it has %q twice", decoded.name)
		}
		seen[decoded.name] = true
		members = append(members, decoded)
	}
	if _, err := decoder.Token(); err != nil || decoder.InputOffset() != int64(len(bytes.TrimRight(raw, " \t\r\n"))) {
		return nil, errNoObject
	}
	return members, nil
}
