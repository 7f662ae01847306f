package ratelimit

import (
	"math"
	"time"
)

const (
	// maxPause limits how long rejections stop a queue or a user, whatever the endpoint requests. They may concern only
	// the rejected requests, and only another request can show that. minPause is the first pause if it requests none.
	minPause, maxPause = 250 * time.Millisecond, 3 * time.Second
	// testTimeout is how long a queue waits for the response to the first request after a pause. A rejection comes
	// quickly, whereas a model may take long to start its response.
	testTimeout = time.Second
	// maxInterval limits the time that one request uses up, so that a huge one cannot stop the others.
	maxInterval = 15 * time.Second
	// timerSlack is how late a request may be sent without lowering the rate.
	timerSlack = 10 * time.Millisecond

	// Each rejection adds 1 to the pressure, and each request subtracts tolerance. So the pressure grows only while more
	// than that fraction of the requests is rejected.
	tolerance = 0.6
	// Pacing starts at the pressure maxEvidence, which random rejections practically never reach. From then on, the pressure
	// minEvidence lowers the rate by the fraction cut. That threshold doubles whenever a lower rate has not helped.
	minEvidence, maxEvidence = 2, 10
	cut                      = 0.7
	// startRate is the rate at which pacing starts.
	startRate = 4
	// If rejections continue at the fraction futile of the peak rate, the rate is not their cause. The peak follows a
	// higher rate by at most the fraction peakIncrease for each request.
	futile, peakIncrease = 0.4, 0.01
	// After an incident, a few random rejections can keep a low rate from rising, and never make it fall far enough to be
	// futile. So once the phase [steady] has lasted for maxSteady, a rejection that requests no delay ends it.
	maxSteady = time.Minute

	// The rate changes in steps. A request is one step if its interval is from shortStep to longStep, a part of one if that
	// is shorter, and up to maxSteps if it is longer. [steps] gives the reasons.
	shortStep, longStep = 50 * time.Millisecond, 100 * time.Millisecond
	maxSteps            = 5
	// A rejection lowers the rate by the fraction decrease, and each step raises it by the fraction increase. After
	// calmSteps without a rejection, the increase grows with the square of the steps.
	decrease, increase = 0.1, 0.001
	calmSteps          = 20
)

// phase is how far a [pace] is in its search for the limit.
type phase int

const (
	// watching delays nothing. It ends when most requests are rejected.
	watching phase = iota
	// rising raises the rate quickly, and ignores single rejections. It too ends when most requests are rejected.
	rising
	// steady follows the limit in small steps. It ends if the rate has fallen far and the rejections continue, or as
	// [maxSteady] describes.
	steady
)

// pace estimates an endpoint's limit from its rejections, and spaces requests accordingly. It does no I/O.
//
// Some providers reject a part of the requests whatever their rate. Slowing down at each rejection would then end in an
// outage. So only the phase [steady] does that, and the pace leaves that phase if slowing down does not help.
type pace struct {
	phase phase
	// steadySince is when the phase [steady] last started.
	steadySince time.Time
	// rate is the permitted cost per second, or 0 while watching. peak is the highest rate in the phase [steady].
	rate, peak float64
	costs      costs
	// calm counts the steps since the latest rejection. A request counts as at least one.
	calm float64
	// pressure is described at [tolerance], and was last updated at pressureAt. The pace acts when it reaches evidence.
	pressure, evidence float64
	pressureAt         time.Time
	// unpressed is the rate at which the pressure began to grow.
	unpressed float64

	// sentAt is when the latest request was sent, and usedUntil is the end of the time that the sent requests have used up.
	sentAt, usedUntil time.Time
	pausedUntil       time.Time
	// pause is the length of the latest pause. It doubles while the tests fail.
	pause time.Duration

	// Requests are numbered from 1, and sent is the latest number. The requests up to stale were sent before the latest
	// pause, so their rejections are no news. The request stale+1 tests the limit.
	sent, stale uint64
	// lowered is the value of sent at the latest decrease. The requests up to it were sent at the earlier rate.
	lowered uint64
}

func newPace() pace { return pace{evidence: maxEvidence, costs: costs{byteWeight: firstByteWeight}} }

func (p *pace) isPacing() bool { return p.phase != watching }

// interval returns the time that a request of the given size uses up.
func (p *pace) interval(bytes int) time.Duration {
	return time.Duration(min(p.costs.of(bytes)/p.rate, maxInterval.Seconds()) * float64(time.Second))
}

// readyAt returns the earliest time at which a request may be sent. A request waits for its interval beforehand, because
// a provider at its limit has no tokens left for a large one until the others have paused.
//
// A request that overtakes a larger one uses part of the time that the latter has waited. Such requests get at most half the
// rate, so that the larger one progresses too.
func (p *pace) readyAt(bytes int, overtakes bool) time.Time {
	if !p.isPacing() {
		return time.Time{}
	}
	interval := p.interval(bytes)
	ready := later(p.pausedUntil, p.usedUntil.Add(interval))
	if overtakes {
		return later(ready, p.sentAt.Add(2*interval))
	}
	return ready
}

// send records that a request is sent, and returns its number. The rate rises now, and not after the response, which
// may take minutes. A rejection more than reverts that.
func (p *pace) send(bytes int, overtakes bool, now time.Time) uint64 {
	p.costs.observe(bytes)
	p.sent++
	p.press(-tolerance, now)
	if !p.isPacing() {
		return p.sent
	}
	interval := p.interval(bytes)
	p.sentAt = now
	p.usedUntil = p.usedUntil.Add(interval)
	if overtakes || now.Sub(p.usedUntil) <= timerSlack {
		p.raise(interval)
	} else {
		p.usedUntil = now // the rate is not used up, so there is no reason to raise it
	}
	if p.isTest(p.sent) {
		p.pausedUntil = now.Add(testTimeout)
	}
	return p.sent
}

// press changes the pressure. A burst of requests makes it negative, which offsets those of them that are rejected a moment
// later. That credit soon fades, because earlier successes must not hide a limit that has just been reached.
func (p *pace) press(change float64, now time.Time) {
	if p.pressure <= 0 {
		p.unpressed = p.rate
		p.pressure *= math.Exp(-now.Sub(p.pressureAt).Seconds() / minPause.Seconds())
	}
	p.pressure += change
	p.pressureAt = now
}

// raise increases the rate after a request with the given interval.
func (p *pace) raise(interval time.Duration) {
	quick := min(interval.Seconds(), 0.25) // it about triples the rate in a second
	if p.phase == rising {
		p.rate *= 1 + quick
		return
	}
	// Many steps without a rejection suggest that the rate is far below the limit.
	taken := steps(interval)
	p.calm += max(taken, 1)
	if p.calm > calmSteps {
		p.evidence = minEvidence
	}
	acceleration := max(p.calm/calmSteps, 1)
	p.rate *= 1 + min(taken*increase*acceleration*acceleration, quick, decrease)
	// The provider's allowance lets the rate exceed the limit for a few requests. That must not count as a peak.
	p.peak = max(p.peak, min(p.rate, p.peak*(1+peakIncrease)))
}

// steps returns how much a request with the given interval counts when the rate changes.
//
// At a high rate many requests are in flight before the first response, and full steps would make the rate oscillate.
// At a low rate a request counts for more, so that the rate rises with time. Processes that share a limit get about the
// same number of rejections, whatever their shares. If the rate rose with each request, the smaller share would keep falling.
func steps(interval time.Duration) float64 {
	if interval < shortStep {
		return interval.Seconds() / shortStep.Seconds()
	}
	return min(max(interval.Seconds()/longStep.Seconds(), 1), maxSteps)
}

// wasPaced reports whether a request has waited for the pace, and was sent after the latest pause.
func (p *pace) wasPaced(number uint64) bool { return p.isPacing() && number > p.stale }

func (p *pace) isTest(number uint64) bool { return p.isPacing() && number == p.stale+1 }

// pass records that a request was not rejected because of the shared limit.
func (p *pace) pass(number uint64) {
	if p.isTest(number) {
		p.pausedUntil = time.Time{}
	}
}

// reject records that the shared limit may have rejected the request with the given number.
func (p *pace) reject(number uint64, bytes int, retryAfter time.Duration, now time.Time) {
	if number <= p.stale {
		return
	}
	if p.isTest(number) {
		p.stop(max(retryAfter, 2*p.pause), now)
		return
	}
	p.press(1, now)
	switch {
	case p.pressure < p.evidence && p.phase == steady:
		p.slowDown(number, bytes, retryAfter, now)
	case p.pressure < p.evidence:
	case p.isPacing():
		p.rate = min(p.rate, p.unpressed)
		p.lower(cut, bytes)
		if p.phase == rising {
			p.peak = p.rate
			p.steadySince = now
		}
		p.phase = steady
		p.stop(retryAfter, now)
	default:
		p.phase = rising
		p.rate = max(p.costs.of(bytes), startRate)
		p.evidence = minEvidence
		p.stop(retryAfter, now)
	}
}

// slowDown handles a single rejection in the phase [steady].
func (p *pace) slowDown(number uint64, bytes int, retryAfter time.Duration, now time.Time) {
	// The rejected size shows how much sizes matter. The rate of a typical request stays the same.
	factor := p.costs.reject(bytes)
	p.rate *= factor
	p.peak *= factor
	p.calm = 0
	interval := p.interval(bytes)
	if number > p.lowered { // otherwise it was sent before the latest decrease, which may already be enough
		p.lower(decrease*min(steps(interval), 1), bytes)
	}
	mayBeRandom := retryAfter == 0 && now.Sub(p.steadySince) >= maxSteady
	if p.rate < futile*p.peak || mayBeRandom {
		p.rate = p.peak
		p.phase = rising
		p.evidence = min(2*p.evidence, maxEvidence)
		return
	}
	p.relieve(interval, retryAfter, now)
}

// relieve leaves a gap of at most maxPause after the rejection of a request with the given interval.
//
// Some providers count a rejected request too, and the next request should not pay for that, so each rejection adds a
// turn. A further step lets the provider's allowance recover, so that the requests that bypass the queue are accepted. If
// the provider has requested a delay, other processes may have to share that allowance, and the gap has more steps.
func (p *pace) relieve(interval, retryAfter time.Duration, now time.Time) {
	step := min(interval, longStep)
	gap := max(p.usedUntil.Sub(now), 0) + interval + step
	if retryAfter > 0 {
		gap += (maxSteps - 1) * step
	}
	p.usedUntil = now.Add(min(gap, maxPause))
}

// lower reduces the rate, but not below one request of the given size per maxInterval.
func (p *pace) lower(fraction float64, bytes int) {
	p.rate = min(p.rate, max(p.rate*(1-fraction), p.costs.of(bytes)/maxInterval.Seconds()))
	p.lowered = p.sent
}

// stop starts a pause, after which a single request tests the limit.
func (p *pace) stop(length time.Duration, now time.Time) {
	p.pause = min(max(length, minPause), maxPause)
	p.pausedUntil = now.Add(p.pause)
	p.usedUntil = now
	p.stale = p.sent
	p.pressure = 0
	p.calm = 0
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
