package ratelimit

import (
	"cmp"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/messages"
)

const (
	// A user's requests enter the queue for holdTime when their score reaches fewRejections, and a tenant's at
	// manyRejections.
	fewRejections, manyRejections = 3, 8
	holdTime                      = 10 * time.Second
	// Each rejection adds 1 to a score, and each accepted request subtracts acceptCredit, down to minScore. Random
	// rejections then rarely make a busy user queue.
	acceptCredit, minScore = 2, -5
	// A sender is spared if sparedRequests of its requests in a row were accepted, while others had sparedRejections.
	sparedRequests, sparedRejections = 20, 12
	// longRetryAfter is the delay above which a limit counts as exhausted, as a daily limit may be.
	longRetryAfter = time.Minute
	// maxSenders limits the Runs, the users and the tenants that a queue remembers. A cancelled Run never clears its entry.
	maxSenders = 10_000
)

// senders remembers whose requests were rejected. A 429 need not come from the shared limit. For example, a provider also
// returns it for a request that is larger than its limit per minute, and a gateway for a user or a tenant who has reached
// a limit of their own. The error's text is not needed to tell these apart: only those who are rejected again and again
// have to queue, and the others pass.
type senders struct {
	runs    map[string]sender
	users   map[messages.Scope]sender
	tenants map[string]sender
	// pacedAccepts and pacedRejections count the results of paced requests.
	pacedAccepts, pacedRejections uint64
	// exhausted holds up to two users who have received a long Retry-After since any request was last accepted.
	exhausted []messages.Scope
}

// sender is a Run, a user or a tenant that has been rejected.
type sender struct {
	// rejections counts the consecutive rejections, and last is the latest.
	rejections int
	last       Rejection
	// score is described at [acceptCredit].
	score int
	// blamed counts the consecutive rejections of paced requests that each followed the acceptance of another paced request.
	blamed int
	// pacedAccepts and pacedRejections are the values in [senders] at the latest rejection.
	pacedAccepts, pacedRejections uint64
	// streak counts the consecutive paced requests that were accepted.
	streak int
	// heldUntil is when its requests may bypass the queue again. pausedUntil is when a user's next request may be sent.
	heldUntil, pausedUntil time.Time
	// root is the ID of a Run's root.
	root string
}

func newSenders() senders {
	return senders{runs: map[string]sender{}, users: map[messages.Scope]sender{}, tenants: map[string]sender{}}
}

// accept records that the endpoint has started a response for a user.
func (s *senders) accept(scope messages.Scope, wasPaced bool) {
	if wasPaced {
		s.pacedAccepts++
	}
	s.exhausted = nil
	countAccept(s.users, scope, wasPaced)
	countAccept(s.tenants, scope.Tenant, wasPaced)
}

func countAccept[K comparable](senders map[K]sender, key K, wasPaced bool) {
	found, known := senders[key]
	if !known {
		return
	}
	found.rejections = 0
	found.blamed = 0
	found.score = max(min(found.score, manyRejections)-acceptCredit, minScore)
	if wasPaced {
		found.streak++
	}
	senders[key] = found
}

// reject records a rejection. If a user keeps being rejected while others are accepted, reject pauses that user. It reports
// whether the Run or its user is so clearly the cause that the pace should ignore the rejection.
func (s *senders) reject(run *Run, rejection Rejection, wasPaced bool, now time.Time) (isOwn bool) {
	if rejection.RetryAfter > longRetryAfter && len(s.exhausted) < 2 && !slices.Contains(s.exhausted, run.Scope) {
		s.exhausted = append(s.exhausted, run.Scope)
	}
	if wasPaced {
		s.pacedRejections++
	}
	sender := s.withRejection(s.runs[run.ID], rejection, wasPaced)
	sender.root = run.Root
	remember(s.runs, run.ID, sender)

	user := s.withRejection(s.users[run.Scope], rejection, wasPaced)
	wasHeld := user.heldUntil.After(now)
	if user.score >= fewRejections {
		user.heldUntil = now.Add(holdTime)
	}
	if user.blamed >= fewRejections {
		growing := backoff.Exponential(minPause, maxPause, user.blamed-fewRejections+1)
		user.pausedUntil = now.Add(min(max(rejection.RetryAfter, growing), maxPause))
	}
	remember(s.users, run.Scope, user)

	// One user's rejections must not make their colleagues queue, so they count for the tenant only until that user is held.
	tenant := s.tenants[run.Scope.Tenant]
	tenant.streak = 0
	tenant.pacedRejections = s.pacedRejections
	if !wasHeld {
		tenant.score++
		if tenant.score >= manyRejections {
			tenant.heldUntil = now.Add(holdTime)
		}
	}
	remember(s.tenants, run.Scope.Tenant, tenant)
	return user.blamed >= manyRejections || sender.blamed >= manyRejections
}

func (s *senders) withRejection(found sender, rejection Rejection, wasPaced bool) sender {
	found.rejections++
	found.score++
	found.last = rejection
	found.streak = 0
	if wasPaced && s.pacedAccepts > found.pacedAccepts {
		found.blamed++
	}
	found.pacedAccepts = s.pacedAccepts
	found.pacedRejections = s.pacedRejections
	return found
}

func remember[K comparable](senders map[K]sender, key K, value sender) {
	if len(senders) >= maxSenders {
		clear(senders)
	}
	senders[key] = value
}

// isHeld reports whether a user or their tenant was rejected repeatedly a short while ago.
func (s *senders) isHeld(scope messages.Scope, now time.Time) bool {
	return s.users[scope].heldUntil.After(now) || s.tenants[scope.Tenant].heldUntil.After(now)
}

// isExhausted reports whether a user cannot expect a turn soon. Either their own latest request has received a long
// Retry-After, or those of several users have, and no request was accepted since.
func (s *senders) isExhausted(scope messages.Scope) bool {
	user := s.users[scope]
	return len(s.exhausted) > 1 || (user.rejections > 0 && user.last.RetryAfter > longRetryAfter)
}

// isSpared reports whether a user or a tenant keeps being accepted while others are rejected. The others then probably
// have a limit of their own.
func (s *senders) isSpared(sender sender) bool {
	return sender.streak >= sparedRequests && s.pacedRejections >= sender.pacedRejections+sparedRejections
}

// sizeOf returns the size with which a Run's request is paced. That is 0 if the Run is the cause of its rejections. Its
// request may be too large for any limit, and would make the others wait for its long interval at each retry.
func (s *senders) sizeOf(run *Run, bytes int) int {
	if s.runs[run.ID].blamed >= fewRejections {
		return 0
	}
	return bytes
}

// lastReason returns the error text of the latest rejection of a Run, or else of its user.
func (s *senders) lastReason(run *Run) string {
	return cmp.Or(s.runs[run.ID].last.Reason, s.users[run.Scope].last.Reason)
}
