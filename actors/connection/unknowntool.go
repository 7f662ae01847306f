package connection

import (
	"errors"
	"time"

	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/messages"
)

// unknownToolError is an error that may be a server's response to the call of a tool that it does not have.
type unknownToolError interface {
	error
	IsUnknownTool() bool
}

// saysUnknownTool reports whether the result or error of a call says that the server does not have its tool.
func saysUnknownTool(tool string, result *messages.ToolResult, err error) bool {
	if rejection, ok := errors.AsType[unknownToolError](err); ok {
		return rejection.IsUnknownTool()
	}
	return result.GetIsError() && toolcall.ResultSaysUnknownTool(result.GetText(), tool)
}

// The interval between two listings for unknown tools doubles from the first of these to the second.
const (
	minUnknownToolInterval = 2 * time.Second
	maxUnknownToolInterval = 5 * time.Minute
)

// unknownToolListings limits how often a slot lists its tools because the server has called one of them unknown. A server may
// keep listing a tool that it cannot find, and a tool's own error may have the same words. Each call would then cause a listing.
type unknownToolListings struct {
	// count is the number of such listings that have left the list with the given etag unchanged. last is the time of the latest.
	count int
	etag  string
	last  time.Time
}

// allow reports whether the tools may be listed now, and counts that listing. etag identifies the current list.
func (u *unknownToolListings) allow(etag string, now time.Time) bool {
	elapsed := now.Sub(u.last)
	if etag != u.etag || elapsed > 2*maxUnknownToolInterval {
		u.count = 0
	}
	if elapsed < backoff.Exponential(minUnknownToolInterval, maxUnknownToolInterval, u.count) {
		return false
	}
	u.count++
	u.etag = etag
	u.last = now
	return true
}
