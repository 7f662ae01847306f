package run

import (
	"fmt"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/internal/core/ondemand"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// listings holds the state of a turn's requests for its servers' tools. Only its methods read or change that state, and an
// index is a server's position in the Spec. The [turnRunner] decides what to request and when to retry.
type listings struct {
	entries []listing
	// loginErrors holds the reasons why logins that the last turn's results demanded have failed, by server; see calllogin.go.
	loginErrors map[string]error
}

// listing is the state of the request for one server's tools.
type listing struct {
	listed
	// requestID identifies the current attempt. It is "" until the server's target is known.
	requestID string
	done      bool
	// retries counts all retries. rekeys counts only the retries caused by a stale pool key, and is limited to
	// messages.MaxRekeys. A key becomes stale when a credential is rotated or a new OAuth grant is issued.
	retries, rekeys int
	// failingSince is the time of the first retryable failure, or zero.
	failingSince time.Time
	// skipsLogin means that the login that a result demanded has failed for a reason that the user cannot remove, or
	// that the turn is a report, which needs no login.
	skipsLogin bool
	// held is the request for a stdio server's tools, until the turn knows the targets of its other stdio servers.
	held *getCatalogue
	// lacksSlot means that the latest request to a stdio server failed for a lack of capacity.
	lacksSlot bool
	// isSpared means that a scheduled Run has accepted a cached list while it retried another server. isReopened means that
	// the other server is back, so this one must respond too; see catchup.go.
	isSpared, isReopened bool
}

// listed is what a turn has learned about a server.
type listed struct {
	server   *spec.Server
	snapshot *messages.Snapshot
	err      error
	// seemedConnected means that the server has on_demand, and that the stores had the user's grant or secret for it.
	seemedConnected bool
	// isRemoved means that the turn has none of the server's tools because of toolcall.ErrServerRemoved.
	isRemoved bool
	// process is the target of a stdio server for which the turn books a slot, or nil; see processes.go.
	process *messages.Target
}

func (l *listed) isStdio() bool { return l.server.Launcher != "" }

// start discards the previous listings, and opens one for each server.
func (l *listings) start(servers []spec.Server) {
	l.entries = make([]listing, len(servers))
	for i := range servers {
		l.entries[i].server = &servers[i]
	}
}

// results yields each server's index and what is known about it.
func (l *listings) results(yield func(int, listed) bool) {
	for i := range l.entries {
		if !yield(i, l.entries[i].listed) {
			return
		}
	}
}

// of returns the result for the server with the given alias, and whether the model may know of that server.
func (l *listings) of(alias string) (_ listed, known bool) {
	for _, found := range l.results {
		if found.server.Name == alias {
			return found, !ondemand.IsForbidden(found.err)
		}
	}
	return listed{}, false
}

func (l *listings) isDone(index int) bool { return l.entries[index].done }

// allDone reports whether every listing has succeeded, failed or been postponed.
func (l *listings) allDone() bool {
	return !slices.ContainsFunc(l.entries, func(listing listing) bool { return !listing.done })
}

// newRequest starts an attempt, and returns its ID.
func (l *listings) newRequest(runID string, turn, index int) string {
	listing := &l.entries[index]
	listing.requestID = fmt.Sprintf("%s/%d/%d", runID, turn, index)
	if listing.retries > 0 {
		listing.requestID += fmt.Sprintf("/again%d", listing.retries)
	}
	return listing.requestID
}

// awaiting returns the index of the listing that waits for the response to a request, if there is one.
func (l *listings) awaiting(requestID string) (index int, found bool) {
	index = slices.IndexFunc(l.entries, func(listing listing) bool { return listing.requestID == requestID && !listing.done })
	return index, index >= 0
}

func (l *listings) noteConnected(index int, connected bool) {
	l.entries[index].seemedConnected = connected
}

func (l *listings) noteRemoved(index int) { l.entries[index].isRemoved = true }

// finish stores a server's tools, or the reason why the turn has none.
func (l *listings) finish(index int, snapshot *messages.Snapshot, err error) {
	listing := &l.entries[index]
	listing.snapshot = snapshot
	listing.err = err
	listing.done = true
	if ondemand.IsLeftOut(err) {
		delete(l.loginErrors, listing.server.Name)
	}
}

// postpone ends a listing without a result, because the Run will wait and then list all servers again.
func (l *listings) postpone(index int) { l.entries[index].done = true }

// retry abandons the current attempt, so that a late response to it is ignored.
func (l *listings) retry(index int) {
	l.entries[index].requestID = ""
	l.entries[index].retries++
}

// spare notes that a listing accepts a cached list for now. It returns false if the listing has been reopened.
func (l *listings) spare(index int) bool {
	listing := &l.entries[index]
	listing.isSpared = !listing.isReopened
	return listing.isSpared
}

// reopenSpared prepares another attempt for each spared listing, and returns their indexes.
func (l *listings) reopenSpared() (indexes []int) {
	for i := range l.entries {
		if listing := &l.entries[i]; listing.isSpared {
			listing.isSpared = false
			listing.isReopened = true
			listing.done = false
			l.retry(i)
			indexes = append(indexes, i)
		}
	}
	return indexes
}

func (l *listings) retries(index int) int { return l.entries[index].retries }

// noteFailure notes a retryable failure, and returns the time since the listing's first one.
func (l *listings) noteFailure(index int, now time.Time) time.Duration {
	listing := &l.entries[index]
	if listing.failingSince.IsZero() {
		listing.failingSince = now
	}
	return now.Sub(listing.failingSince)
}

func (l *listings) noteStaleKey(index int) { l.entries[index].rekeys++ }

func (l *listings) rekeys(index int) int { return l.entries[index].rekeys }

func (l *listings) skipLogin(index int) { l.entries[index].skipsLogin = true }

func (l *listings) skipsLogin(index int) bool { return l.entries[index].skipsLogin }

// noteLoginError remembers why a login to a server has just failed. The next listing of its tools then waits for the
// user without another attempt, which could prompt them twice.
func (l *listings) noteLoginError(alias string, err error) {
	if l.loginErrors == nil {
		l.loginErrors = map[string]error{}
	}
	l.loginErrors[alias] = err
}

// takeLoginError returns that error, or nil, and forgets it.
func (l *listings) takeLoginError(index int) error {
	alias := l.entries[index].server.Name
	err := l.loginErrors[alias]
	delete(l.loginErrors, alias)
	return err
}

// hold keeps the request to a stdio server until [listings.takeHeld] returns it.
func (l *listings) hold(index int, request getCatalogue) {
	listing := &l.entries[index]
	listing.process = request.target
	listing.held = &request
	listing.lacksSlot = false
}

// takeHeld returns the held requests and their indexes, once every stdio server has a target or has failed.
func (l *listings) takeHeld() (requests []getCatalogue, indexes []int) {
	awaitsTarget := func(listing listing) bool { return listing.isStdio() && !listing.done && listing.requestID == "" }
	if slices.ContainsFunc(l.entries, awaitsTarget) {
		return nil, nil
	}
	for i := range l.entries {
		if listing := &l.entries[i]; listing.held != nil {
			requests = append(requests, *listing.held)
			indexes = append(indexes, i)
			listing.held = nil
		}
	}
	return requests, indexes
}

// lacksProcessTarget reports whether a stdio server's listing was postponed before its target was known.
func (l *listings) lacksProcessTarget() bool {
	return slices.ContainsFunc(l.entries, func(listing listing) bool {
		hasResult := listing.snapshot != nil || listing.err != nil
		return listing.isStdio() && listing.process == nil && !hasResult
	})
}

// awaitsProcesses reports whether a stdio server has yet to list its tools.
func (l *listings) awaitsProcesses() bool {
	return slices.ContainsFunc(l.entries, func(listing listing) bool { return listing.process != nil && !listing.done })
}

// noteCapacity notes whether an attempt, which has ended with err, found no slot for its process.
func (l *listings) noteCapacity(index int, err error) {
	listing := &l.entries[index]
	listing.lacksSlot = listing.isStdio() && lacksCapacity(err)
}

// partialProcesses returns the targets of the stdio servers that got a slot, if another got none.
func (l *listings) partialProcesses() (targets []*messages.Target) {
	if !slices.ContainsFunc(l.entries, func(listing listing) bool { return listing.lacksSlot }) {
		return nil
	}
	for _, listing := range l.entries {
		if listing.process != nil && !listing.lacksSlot {
			targets = append(targets, listing.process)
		}
	}
	return targets
}
