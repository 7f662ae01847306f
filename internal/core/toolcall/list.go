package toolcall

import (
	"errors"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/narrow"
)

const (
	// OptionalServerWait limits the wait for the tools of an optional server that no call needs yet.
	OptionalServerWait = 3 * time.Second
	// onDemandServerWait replaces OptionalServerWait for a server with on_demand. The user has connected it and expects its
	// tools, and the first message of a day may have to refresh a token before it can open a session.
	onDemandServerWait = 10 * time.Second
	// SlowServerWait replaces both for a server that was unavailable the last time.
	SlowServerWait = 100 * time.Millisecond
)

// BriefWait returns how long a turn waits for the tools of an optional server that no call needs yet. onDemand specifies
// whether the server has on_demand.
func BriefWait(onDemand bool) time.Duration {
	if onDemand {
		return onDemandServerWait
	}
	return OptionalServerWait
}

// ErrForbiddenURL is a cause of the error for a server whose URL the egress policy forbids as the Spec has it, before any
// DNS lookup.
var ErrForbiddenURL = errors.New("the egress policy forbids the server's URL")

// ErrServerRemoved is a cause of the error for a server that a Run's Version has, but the published Version lacks, if its
// secret now belongs to other hosts. Such a server gets no request.
var ErrServerRemoved = errors.New("the server is not in the published Spec")

// IsServerFailure reports whether a listing failed because the server is unreachable or responded with something other
// than its tools, such as a maintenance page. A turn then continues without an optional server.
//
// It returns false if this deployment's settings caused the failure, as with a missing credential or a list above the size
// limit. Such a server is healthy, and would otherwise be left out of every Run.
func IsServerFailure(err error) bool {
	switch failure.KindOf(err) {
	case failure.KindEgressDenied: // the server's owner decides what its name resolves to, and which issuer it names
		return !errors.Is(err, ErrForbiddenURL)
	case failure.KindMcpServerUnreachable, failure.KindMcpProtocolError, failure.KindMcpHeaderMismatchError,
		failure.KindMcpMissingClientCapabilityError, failure.KindMcpUnsupportedProtocolVersion,
		failure.KindMcpInputRequiredError, failure.KindInsufficientScope:
		return true
	default:
		return false
	}
}

// Names reports whether a call names the server with the given alias: in the tool's name, in the "server"
// argument of a discovery tool, or in a tool name inside a program.
func Names(tool, arguments, alias string) bool {
	if narrow.CanBeOf(tool, alias) {
		return true
	}
	return rawjson.Text([]byte(arguments), "server") == alias || strings.Contains(arguments, narrow.Prefix(alias))
}

// ErrMalformedList is the cause of a failed listing whose response did not say which tools the server has.
// The previous list is then the best information available.
var ErrMalformedList = errors.New("the tool list is malformed")

// ErrRevisionMayHang is a cause of the error for a session of revision 2026-07-28 whose first listing has timed out. Some
// servers and gateways negotiate that revision, but respond only in an older one.
var ErrRevisionMayHang = errors.New("the server has never listed its tools in the negotiated revision")

// EmptyListEtag is the etag of a list in which the server has sent no tools: the SHA-256 hash of nothing.
const EmptyListEtag = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"

// ToolDeclarer is an optional interface of a connection's session.
type ToolDeclarer interface {
	// DeclaresTools reports whether the server has the capability tools. One that lacks it is not expected to list any later.
	DeclaresTools() bool
}

// Hurried is an optional interface of a connection's session.
type Hurried interface {
	// WantListBy tells the session that a turn stops waiting for the tool list at a time. The session then omits the checks of
	// the list that would make it late. It must not block.
	WantListBy(time.Time)
}
