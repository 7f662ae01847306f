package mcpserver

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

const (
	// SessionHeader carries the session ID of a client older than 2026-07-28.
	SessionHeader = "Mcp-Session-Id"
	versionHeader = "Mcp-Protocol-Version"

	// stateless is the first revision without sessions, and lastWithBatches the last with batches.
	stateless, lastWithBatches = "2026-07-28", "2025-03-26"

	maxBody = 2 << 20
)

// Versions lists the supported revisions, newest first.
var Versions = []string{stateless, "2025-11-25", "2025-06-18", lastWithBatches, "2024-11-05"}

// Negotiate returns the revision with which to respond to initialize.
func Negotiate(requested string) string {
	if slices.Contains(Versions[1:], requested) {
		return requested
	}
	return Versions[1]
}

// IsStateless reports whether a request uses revision 2026-07-28 or later.
func IsStateless(r *http.Request) bool { return r.Header.Get(versionHeader) >= stateless }

// IsRebound reports whether a request reached a loopback address under another host name, as it
// does after DNS rebinding.
func IsRebound(r *http.Request) bool {
	local, ok := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	if !ok || !local.IP.IsLoopback() {
		return false
	}
	host, _, err := net.SplitHostPort(r.Host)
	if err != nil {
		host = strings.Trim(r.Host, "[]")
	}
	address, _ := netip.ParseAddr(host)
	return !address.IsLoopback() && !strings.EqualFold(host, "localhost")
}

// Read checks a POST request and parses its body, which it charges to the account of ctx. isStopping reports whether a
// shutdown has started.
func Read(ctx context.Context, w http.ResponseWriter, r *http.Request, isStopping func() bool) (parsed []Message, batch bool, err error) {
	version := r.Header.Get(versionHeader)
	switch accept := r.Header["Accept"]; {
	case !hasMediaType(r.Header["Content-Type"], "application/json"):
		return nil, false, rejection(http.StatusUnsupportedMediaType, "Content-Type must be application/json")
	case !hasMediaType(accept, "application/json", "application/*", "*/*") || !hasMediaType(accept, "text/event-stream", "text/*", "*/*"):
		return nil, false, rejection(http.StatusBadRequest, "Accept must include application/json and text/event-stream")
	}
	upload := membudget.NewUpload(membudget.From(ctx), http.NewResponseController(w), r, maxBody)
	upload.Awaited = isStopping
	defer upload.Finish()
	body, err := upload.Fill(nil, maxBody+1)
	if err != nil {
		return nil, false, bodyRejection(err)
	}
	if parsed, batch, err = Parse(body); batch && version > lastWithBatches {
		return nil, false, Errorf(CodeInvalidRequest, "revisions after %s do not allow batches", lastWithBatches)
	}
	return parsed, batch, err
}

// bodyRejection converts the error of a [membudget.Upload] to a response.
func bodyRejection(err error) error {
	if _, large := errors.AsType[*http.MaxBytesError](err); large {
		return rejection(http.StatusRequestEntityTooLarge, fmt.Sprintf("the request body exceeds %d bytes", maxBody))
	}
	switch {
	case errors.Is(err, membudget.ErrBusy):
		return rejection(http.StatusServiceUnavailable, err.Error())
	case errors.Is(err, membudget.ErrTooSlow):
		return rejection(http.StatusRequestTimeout, err.Error())
	default:
		return rejection(http.StatusBadRequest, "cannot read the request body")
	}
}

// CheckStreamRequest checks a GET request for the notification stream.
func CheckStreamRequest(r *http.Request) error {
	if !hasMediaType(r.Header["Accept"], "text/event-stream", "text/*", "*/*") {
		return rejection(http.StatusNotAcceptable, "Accept must include text/event-stream")
	}
	return nil
}

// ExpectsStream reports whether a request's Accept header names the event stream, as MCP requires. A script that
// sends only the default "*/*" of its HTTP library can probably read nothing but JSON.
func ExpectsStream(r *http.Request) bool {
	return hasMediaType(r.Header["Accept"], "text/event-stream")
}

func hasMediaType(values []string, wanted ...string) bool {
	for _, value := range values {
		for item := range strings.SplitSeq(value, ",") {
			if media, _, _ := strings.Cut(item, ";"); slices.Contains(wanted, strings.ToLower(strings.TrimSpace(media))) {
				return true
			}
		}
	}
	return false
}

// Validate checks a request's arguments and revision, and the metadata and headers that the
// revision requires.
func (m *Message) Validate(header http.Header) error {
	// Arguments are forwarded unchanged. With a duplicate name, the upstream server could read a different
	// value than the one that was checked and approved.
	if name, found := rawjson.DuplicateName(m.Arguments); found {
		return Errorf(CodeInvalidParams, "the arguments have the duplicate key %.128q; send each key once", name)
	}
	switch version := header.Get(versionHeader); {
	case m.Version != "" && m.Version != version:
		return Errorf(CodeHeaderMismatch, "header %s must be %.32q, as in _meta", versionHeader, m.Version)
	case version != "" && !slices.Contains(Versions, version):
		return &Error{
			Code:    CodeUnsupportedVersion,
			Message: "unsupported protocol version",
			Data:    Object{"supported": Versions, "requested": version}.Encode(),
		}
	case version < stateless:
		return nil
	case m.Version == "" || rawjson.FirstByte(m.Capabilities) != '{':
		return Errorf(CodeInvalidParams, "_meta must have %s and %s", mcp.MetaKeyProtocolVersion, mcp.MetaKeyClientCapabilities)
	case m.ClientInfo != nil && m.ClientInfo[0] != '{':
		return Errorf(CodeInvalidParams, "%s must be an object", mcp.MetaKeyClientInfo)
	case header.Get("Mcp-Method") != m.Method:
		return Errorf(CodeHeaderMismatch, "header Mcp-Method must be %.128q", m.Method)
	case m.Method == "tools/call" && !headerEquals(header.Get("Mcp-Name"), m.Name):
		return Errorf(CodeHeaderMismatch, "header Mcp-Name must be %.128q", m.Name)
	case m.Method == "resources/read" && !headerEquals(header.Get("Mcp-Name"), m.URI()):
		return Errorf(CodeHeaderMismatch, "header Mcp-Name must be %.256q", m.URI())
	}
	return nil
}

// URI returns the uri of a resources/read request, or "".
func (m *Message) URI() string { return rawjson.Text(m.Params, "uri") }

func headerEquals(value, want string) bool {
	return value == want || value == "=?base64?"+base64.StdEncoding.EncodeToString([]byte(want))+"?="
}
