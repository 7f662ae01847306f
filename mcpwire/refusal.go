package mcpwire

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"mime"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/bounded"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/oauth"
)

// JSON-RPC error codes that have a meaning of their own (MCP 2026-07-28, "Error
// Codes"). Drafts of that revision used the legacy numbers, which mean other
// things to other servers: they count only where the error's shape agrees.
const (
	codeParse                   = -32700
	codeInvalidRequest          = -32600
	codeMethodNotFound          = -32601
	codeInvalidParams           = -32602
	codeInternal                = -32603
	codeHeaderMismatch          = -32020
	codeMissingCapability       = -32021
	codeUnsupportedVersion      = -32022
	codeDraftHeaderMismatch     = -32001
	codeDraftMissingCapability  = -32003
	codeDraftUnsupportedVersion = -32004
	codeURLElicitationRequired  = -32042

	// longestServerText bounds, in runes, what a sentence repeats of a server's words.
	longestServerText = 300
)

// modernCode is the code of 2026-07-28 for an error, told by its number or, for a
// draft's number, by its number and shape; 0 for any other error.
func (e *ServerError) modernCode() int64 {
	switch e.Code {
	case codeHeaderMismatch, codeMissingCapability, codeUnsupportedVersion:
		return e.Code
	case codeDraftHeaderMismatch:
		if text := strings.ToLower(e.Message); strings.Contains(text, "header") &&
			(strings.Contains(text, "mismatch") || strings.Contains(text, "match")) {
			return codeHeaderMismatch
		}
	case codeDraftMissingCapability:
		if e.hasData("requiredCapabilities") {
			return codeMissingCapability
		}
	case codeDraftUnsupportedVersion:
		if e.hasData("supported") {
			return codeUnsupportedVersion
		}
	}
	return 0
}

// asksForModern says that the server wants a modern revision which is spoken here.
func (e *ServerError) asksForModern() bool {
	return e.modernCode() == codeUnsupportedVersion && slices.ContainsFunc(supported(e.Data), func(version string) bool {
		return version >= version20260728 && speaks(version)
	})
}

func (e *ServerError) hasData(member string) bool {
	found := false
	err := rawjson.EachMember(e.Data, func(name, value []byte) {
		found = found || string(name) == member && !rawjson.Absent(value)
	})
	return err == nil && found
}

// standard says that the code is JSON-RPC's own or MCP's for a request that is not carried
// out. All others are anybody's, a gateway's among them.
func (e *ServerError) standard() bool {
	switch e.Code {
	case codeParse, codeInvalidRequest, codeMethodNotFound, codeInvalidParams:
		return true
	}
	return e.modernCode() != 0
}

// refused is a JSON-RPC error as a fault.
func (o *Options) refused(e *ServerError) *Fault {
	text := excerpt(e.Message)
	kind, predicate := failure.KindMcpProtocolError, fmt.Sprintf("returned error %d: %s", e.Code, text)
	if text == "" {
		predicate = fmt.Sprintf("returned error %d", e.Code)
	}
	switch {
	case e.modernCode() == codeHeaderMismatch:
		kind, predicate = failure.KindMcpHeaderMismatchError, "reported a mismatch between the request's headers and body: "+text
	case e.modernCode() == codeMissingCapability:
		kind, predicate = failure.KindMcpMissingClientCapabilityError, "needs "+capabilities(e.Data)+", which this client does not support"
	case e.modernCode() == codeUnsupportedVersion:
		kind, predicate = failure.KindMcpUnsupportedProtocolVersion, "shares no protocol revision with this client"+revisions(e.Data)
	case e.Code == codeURLElicitationRequired:
		kind, predicate = failure.KindMcpInputRequiredError, e.consentRequest()
	default:
		predicate += e.details()
	}
	fault := o.fault(ClassRefused, kind, strings.TrimRight(predicate, ": "), false, nil)
	fault.Server = e
	return fault
}

func capabilities(data []byte) string {
	var wire struct {
		RequiredCapabilities map[string]json.RawMessage `json:"requiredCapabilities"`
	}
	if json.Unmarshal(data, &wire) != nil || len(wire.RequiredCapabilities) == 0 {
		return "a capability"
	}
	return "the capability " + excerpt(strings.Join(slices.Sorted(maps.Keys(wire.RequiredCapabilities)), ", "))
}

func revisions(data []byte) string {
	spoken := supported(data)
	if len(spoken) == 0 {
		return ""
	}
	return "; it supports " + excerpt(strings.Join(spoken, ", "))
}

// supported is the revisions in an error's data; none where it does not say.
func supported(data []byte) []string {
	var wire struct {
		Supported []string `json:"supported"`
	}
	if json.Unmarshal(data, &wire) != nil {
		return nil
	}
	return wire.Supported
}

// longestErrorBody bounds, in bytes, what is read of the body of a status that is
// no success; a JSON-RPC error that is longer is not worth its reading.
const longestErrorBody = 64 << 10

// beginning reads a response's body as far as an error needs it, and closes it.
func (x *span) beginning(response *http.Response) []byte {
	defer response.Body.Close() //nolint:errcheck // nothing was written to it
	body, err := bounded.ReadAll(x.answering(response.Body), response.ContentLength, longestErrorBody)
	if err != nil {
		return nil
	}
	return body
}

// refusedStatus is an HTTP status outside 200 to 299 as a fault, of a request with an id
// or, with 0, of none that has one. The body may hold a JSON-RPC error.
func (x *span) refusedStatus(response *http.Response, id int64) *Fault {
	body := x.beginning(response)
	status, o := response.StatusCode, x.wire
	fault := o.statusFault(status, x.hasCredential())
	fault.said = excerpt(string(body))
	if told, answers := errorIn(body, id); told != nil && status != http.StatusUnauthorized {
		fault = x.refused(told)
		// A gateway that waited in vain for its server says so in these two words, or
		// without the request's id.
		fault.sent = status == http.StatusBadGateway || status == http.StatusGatewayTimeout ||
			status >= http.StatusInternalServerError && !answers
	}
	fault.Status = status
	fault.hint = backoff.Hint{Rejected: !isTransient(status), After: backoff.RetryAfter(response.Header, time.Now())}
	if status == http.StatusUnauthorized || status == http.StatusForbidden {
		fault.Challenge = oauth.ChallengeFields(response.Header)
		fault.tokenStatus = x.standardStatus(status, fault.Challenge)
		fault.version = x.version
		if fault.tokenStatus == http.StatusForbidden {
			fault.failure = failure.New(failure.KindInsufficientScope,
				o.subject()+" reported that the credential has insufficient scope", nil)
		}
	}
	return fault
}

// isTransient reports whether a status may be caused by an outage or overload. Proxies
// respond with 404 while a server is being redeployed.
func isTransient(status int) bool {
	switch status {
	case http.StatusNotFound, http.StatusRequestTimeout, http.StatusMisdirectedRequest, http.StatusTooEarly, http.StatusTooManyRequests:
		return true
	}
	return status >= http.StatusInternalServerError
}

func (o *Options) statusFault(status int, authorized bool) *Fault {
	kind, predicate := failure.KindMcpProtocolError, fmt.Sprintf("returned HTTP %d %s", status, http.StatusText(status))
	sent := false
	switch {
	case status == http.StatusUnauthorized && authorized:
		kind, predicate = failure.KindMcpServerUnreachable, "rejected the credential"
	case status == http.StatusUnauthorized:
		kind, predicate = failure.KindMcpServerUnreachable, "requires a token, but neither a credential nor OAuth is configured"
	case status >= 300 && status < 400:
		predicate = fmt.Sprintf("returned HTTP %d; only same-origin redirects that keep the method are followed", status)
	case status >= 500 || status < 200:
		kind, sent = failure.KindMcpServerUnreachable, true
	default:
		switch status {
		case http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusProxyAuthRequired,
			http.StatusRequestTimeout, http.StatusGone, http.StatusMisdirectedRequest, http.StatusTooEarly,
			http.StatusTooManyRequests, http.StatusUnavailableForLegalReasons:
			kind = failure.KindMcpServerUnreachable
		}
	}
	return o.fault(ClassStatus, kind, strings.TrimSpace(predicate), sent, nil)
}

// errorIn is the JSON-RPC error that a body holds, whatever its content type says, nil for
// none; answers says that it is the answer to the request with an id.
func errorIn(body []byte, id int64) (found *ServerError, answers bool) {
	if decodeInbound(bytes.TrimSpace(body), func(m *inbound) { found, answers = m.fault, m.answers(id) }) != nil {
		return nil, false
	}
	return found, answers
}

// mediaType is a content type without parameters, in lower case; "" when there
// is none or it cannot be read.
func mediaType(contentType string) string {
	switch contentType {
	case mediaJSON, mediaEventStream, "":
		return contentType
	}
	media, _, err := mime.ParseMediaType(contentType)
	if err != nil && media == "" {
		media, _, _ = strings.Cut(strings.ToLower(contentType), ";")
	}
	return strings.TrimSpace(media)
}

// excerpt is a stranger's text, fit for a sentence: one line, bounded, without
// control characters and without punctuation at its end that leads nowhere.
func excerpt(text string) string { return truncate.Line(text, longestServerText) }
