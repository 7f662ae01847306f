package mcpwire

import (
	"encoding/base64"
	"net/http"
	"slices"
	"strings"
)

// Canonical header names, and media types (MCP 2026-07-28, Streamable HTTP, "Request Metadata"; 2025-11-25,
// "Session Management").
const (
	fieldAccept        = "Accept"
	fieldAuthorization = "Authorization"
	fieldContentType   = "Content-Type"
	fieldLastEventID   = "Last-Event-Id"
	fieldMethod        = "Mcp-Method"
	fieldName          = "Mcp-Name"
	fieldParamPrefix   = "Mcp-Param-"
	fieldSession       = "Mcp-Session-Id"
	fieldVersion       = "Mcp-Protocol-Version"

	mediaJSON        = "application/json"
	mediaEventStream = "text/event-stream"
)

// negotiated holds what the client and server have agreed on: the protocol revision and the session ID. It is
// immutable, so replacing a lost session creates a new one.
type negotiated struct {
	version string
	// modern means revision 2026-07-28 or later, which has no session and sends metadata with each request.
	modern bool
	// session is the Mcp-Session-Id, or "".
	session string
	// label is as in [Session.Label]. It is "" if session is.
	label string
	// jar holds the cookies that were saved with a session that another connection opened. A load balancer may need
	// them to find that session, so its requests use this jar instead of the wire's. It is nil for other sessions.
	jar http.CookieJar
}

const (
	version20260728 = "2026-07-28"
	version20251125 = "2025-11-25"
	version20250618 = "2025-06-18"
	version20250326 = "2025-03-26"
	version20241105 = "2024-11-05"
)

func isSupportedVersion(version string) bool {
	return slices.Contains([]string{version20260728, version20251125, version20250618, version20250326, version20241105}, version)
}

type headerField struct{ Name, Value string }

// header holds a request's header fields in two parts. common holds those that many requests share, and must not be
// modified. own holds those of this request alone.
type header struct{ common, own []headerField }

var (
	jsonHeader = []headerField{{Name: fieldContentType, Value: mediaJSON}, {Name: fieldAccept, Value: mediaJSON + ", " + mediaEventStream}}
	// callHeader holds the header fields that are the same for every tool call in revision 2026-07-28.
	callHeader = append(slices.Clip(jsonHeader), headerField{Name: fieldVersion, Value: version20260728}, headerField{Name: fieldMethod, Value: methodCallTool})
)

func (a *negotiated) postHeader(m *Message) header {
	if (a == nil && m.Version < version20260728) || (a != nil && !a.modern) {
		return header{jsonHeader, a.sessionFields(m.Version)}
	}
	h := header{common: callHeader, own: make([]headerField, 0, 2+len(m.Headers))}
	if a == nil || a.version != version20260728 || m.Method != methodCallTool {
		h = header{jsonHeader, append(a.sessionFields(m.Version), headerField{Name: fieldMethod, Value: m.Method})}
	}
	if m.Name != "" {
		h.own = append(h.own, headerField{Name: fieldName, Value: encodeField(m.Name)})
	}
	h.own = append(h.own, m.Headers...)
	return h
}

func (a *negotiated) streamHeader(lastEventID string) header {
	own := append(a.sessionFields(""), headerField{Name: fieldAccept, Value: mediaEventStream})
	if lastEventID != "" {
		own = append(own, headerField{Name: fieldLastEventID, Value: lastEventID})
	}
	return header{own: own}
}

// sessionFields returns the protocol version and session ID header fields. The version argument is used only
// if the receiver is nil, that is, during negotiation.
func (a *negotiated) sessionFields(version string) []headerField {
	var fields []headerField
	if a != nil {
		version = a.version
	}
	if version != "" {
		fields = append(fields, headerField{Name: fieldVersion, Value: version})
	}
	if a != nil && a.session != "" {
		fields = append(fields, headerField{Name: fieldSession, Value: a.session})
	}
	return fields
}

const (
	base64Begin = "=?base64?"
	base64End   = "?="
)

// encodeField encodes the value of an Mcp-Name or Mcp-Param header. Text that HTTP cannot carry becomes base64
// between markers (2026-07-28, "Value Encoding").
func encodeField(text string) string {
	if fitsField(text) {
		return text
	}
	return base64Begin + base64.StdEncoding.EncodeToString([]byte(text)) + base64End
}

func fitsField(text string) bool {
	if text == "" {
		return true
	}
	if strings.HasPrefix(text, base64Begin) && strings.HasSuffix(text, base64End) {
		return false
	}
	return !strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' }) && text[0] != ' ' && text[len(text)-1] != ' '
}
