package toolcall

import "time"

// SettleTime is how long after a call's result the server may still announce that the call has changed its tools. go-sdk
// sends list_changed 10 ms after the change, and the TypeScript SDK sends it on another stream than the result.
const SettleTime = 50 * time.Millisecond

// Settling is an optional interface of a connection's session. With it, the catalog waits for such an announcement before
// it gives the tool list to the Run that made the call.
type Settling interface {
	// UnsettledSince returns the time of the Run's latest result from a tool that may change the list. It may return zero
	// if that was more than [SettleTime] ago. It must not block.
	UnsettledSince(runID string) time.Time
}
