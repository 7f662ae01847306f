package connection

import (
	"strings"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/messages"
)

// statusDelay is how long the connection waits after a change before it reports its status to the pool. A burst of
// calls then causes one status message instead of one for each call.
const statusDelay = 20 * time.Millisecond

// status holds the data that the connection reports to the pool in addition to the machine's state.
type status struct {
	// due is true while a report is scheduled. reported is the previous report, kept to suppress duplicates.
	due      bool
	reported statusSnapshot
	// processes is the previous report about stdio processes, or nil.
	processes *toolcall.Processes
	// server is the alias by which the most recent request referred to the server.
	server string
	// catalogue holds the version, ETag and fetch time of the tool list that the status describes, without the tools.
	catalogue *messages.Snapshot
	tools     int
	// bytes is the total size of the names, descriptions and input schemas of the tools that the status describes.
	bytes int64
	// grant is the latest status from tokenrefresh, or nil.
	grant *messages.GrantStatus
	// loggedOpen is true if the latest log entry about the breaker says that it is open. loggedOpenAt is when that was last logged.
	loggedOpen   bool
	loggedOpenAt time.Time
	// childGaveUpAt is when a child was last stopped for crashing too often, or zero.
	childGaveUpAt time.Time
}

// statusSnapshot holds the parts of a status report that can change. It is comparable, so that reportStatus can skip a
// report that equals the previous one.
type statusSnapshot struct {
	state, breaker, server, version, lastError string
	catalogue                                  *messages.Snapshot
	grant                                      *messages.GrantStatus
	received                                   uint64
	running, waiting                           int
	listing, ownSession                        bool
	evidence                                   evidence
}

// onPublished records the size and version of a tool list that a catalog has just fetched, for the connection's status.
// The status describes only one list, and prefers that of the shared session. If there is a shared session, a private
// session's list is recorded only when the status has no list yet.
func (c *connection) onPublished(ctx actor.Context, snapshot *messages.Snapshot) {
	c.machine.noteSuccess(time.Now())
	c.listings.stall = stall{}
	if shared, known := c.slots[""]; !known || ctx.Sender().GetId() == shared.catalog.GetId() || c.status.catalogue == nil {
		c.status.tools = len(snapshot.GetTools())
		c.status.bytes = 0
		for _, tool := range snapshot.GetTools() {
			c.status.bytes += int64(len(tool.GetName()) + len(tool.GetDescription()) + len(tool.GetInputSchema()))
		}
		c.status.catalogue = &messages.Snapshot{
			Version:         snapshot.GetVersion(),
			Etag:            snapshot.GetEtag(),
			TtlMs:           snapshot.GetTtlMs(),
			FetchedUnixMs:   snapshot.GetFetchedUnixMs(),
			ProtocolVersion: snapshot.GetProtocolVersion(),
		}
	}
	c.scheduleStatus()
}

func (c *connection) onFailed(ctx actor.Context, why error) {
	outage := false
	for _, s := range c.slots {
		if s.holder.listingOutage.Swap(false) {
			outage = true
		}
		if s.holder.staleKey.CompareAndSwap(true, false) {
			c.machine.onStaleKey()
		}
	}
	c.machine.onListingFailed(why, outage, time.Now())
	if failure.KindOf(why) == failure.KindMcpServerUnreachable {
		c.checkIfSuspect()
	}
	c.applyAll(ctx, nil)
}

// scheduleStatus schedules a status report to the pool, unless one is already scheduled.
func (c *connection) scheduleStatus() {
	if !c.status.due {
		c.status.due = true
		c.work.After(statusDelay, statusDue{})
	}
}

// crashesShownFor is how long the status mentions that a child has crashed too often.
const crashesShownFor = time.Minute

// showChildCrashes makes the status mention that a child has crashed too often. The sessions stay ready meanwhile, and the
// child's replacement may even list the tools, so the connection would otherwise look healthy while its requests fail.
func (c *connection) showChildCrashes() {
	c.status.childGaveUpAt = time.Now()
	c.scheduleStatus()
	c.work.After(crashesShownFor, statusDue{})
}

// shownError returns the error for the status, or "". A tenant can read it, so it omits the value of a child's panic.
func (c *connection) shownError() string {
	var parts []string
	if time.Since(c.status.childGaveUpAt) < crashesShownFor {
		parts = append(parts, "the connection's catalog or token refresh crashed repeatedly; the runtime's log has the cause")
	}
	if c.machine.lastError != nil {
		parts = append(parts, c.machine.lastError.Error())
	}
	return strings.Join(parts, "; its last error: ")
}

// shownEvidence returns the evidence for [connection.shownError]. That of a crash has no time, because the successes of other
// connections do not contradict it.
func (c *connection) shownEvidence() evidence {
	if time.Since(c.status.childGaveUpAt) < crashesShownFor {
		return evidence{unusable: true}
	}
	return c.machine.evidence
}

// openLogInterval is the least time between two log entries about an open breaker.
const openLogInterval = time.Minute

// logBreaker logs that the breaker has opened, or that it has closed after such an entry.
func (c *connection) logBreaker() {
	cause := c.breaker.openCause()
	id := zap.String("connection", c.id)
	server := zap.String("server", c.status.server)
	switch {
	case cause == nil && c.status.loggedOpen:
		c.status.loggedOpen = false
		c.deps.Logger.Warn("the circuit breaker has closed", id, server)
	case cause != nil && !c.status.loggedOpen && time.Since(c.status.loggedOpenAt) >= openLogInterval:
		c.status.loggedOpen = true
		c.status.loggedOpenAt = time.Now()
		c.deps.Logger.Warn("the circuit breaker has opened", id, server, zap.Error(cause))
	}
}

func (c *connection) reportStatus(ctx actor.Context) {
	c.status.due = false
	c.sweepLater()
	c.logBreaker()
	c.reportProcesses(ctx)
	catalogue := c.status.catalogue
	now := statusSnapshot{
		state:      c.machine.state().String(),
		breaker:    c.breaker.state(),
		server:     c.status.server,
		lastError:  c.shownError(),
		evidence:   c.shownEvidence(),
		version:    catalogue.GetProtocolVersion(),
		catalogue:  catalogue,
		grant:      c.status.grant,
		running:    c.machine.running.Total(),
		waiting:    c.machine.waiting.Total(),
		listing:    c.listing(),
		ownSession: c.retains(),
		received:   c.received.Load(),
	}
	for _, s := range c.slots {
		if version := s.holder.ProtocolVersion(); version != "" {
			now.version = version
		}
	}
	if now == c.status.reported {
		return
	}
	c.status.reported = now
	var checkedAt int64
	if !now.evidence.at.IsZero() {
		checkedAt = now.evidence.at.UnixMilli()
	}
	ctx.Send(ctx.Parent(), &messages.ConnectionStatus{
		Id:                     c.id,
		Key:                    c.key,
		Server:                 now.server,
		State:                  now.state,
		Breaker:                now.breaker,
		LastError:              now.lastError,
		ProtocolVersion:        now.version,
		ToolCount:              int64(c.status.tools),
		CatalogueBytes:         c.status.bytes,
		Etag:                   catalogue.GetEtag(),
		CatalogueVersion:       catalogue.GetVersion(),
		CatalogueFetchedUnixMs: catalogue.GetFetchedUnixMs(),
		CatalogueTtlMs:         catalogue.GetTtlMs(),
		CallsInFlight:          int64(now.running),
		CallsWaiting:           int64(now.waiting),
		Grant:                  now.grant,
		Listing:                now.listing,
		OwnSession:             now.ownSession,
		Received:               now.received,
		CheckedUnixMs:          checkedAt,
		Unusable:               now.evidence.unusable,
		Outage:                 now.evidence.outage,
	})
}
