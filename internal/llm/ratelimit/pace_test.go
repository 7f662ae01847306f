package ratelimit

import (
	"testing"
	"time"
)

func steadyPace(rate float64) *pace { return &pace{phase: steady, rate: rate, evidence: maxEvidence} }

// sendAtFullRate sends a request as early as possible, and returns its number.
func (p *pace) sendAtFullRate() uint64 { return p.send(0, false, p.readyAt(0, false)) }

// Processes that share a limit are rejected about equally often, so the smaller share must not recover more slowly.
func TestPace_LowRateRisesAsFastAsAHighOne(t *testing.T) {
	growth := func(rate float64) float64 {
		p := steadyPace(rate)
		p.sent = 1 // the first request would test the limit
		for end := p.usedUntil.Add(5 * time.Second); p.usedUntil.Before(end); {
			p.sendAtFullRate()
		}
		return p.rate/rate - 1
	}
	if low, high := growth(2), growth(8); low < 0.9*high || high <= 0 {
		t.Errorf("in 5 s, 2 requests per second rose by %.3f, and 8 by %.3f", low, high)
	}
}

func TestPace_RequestsInFlightLowerTheRateOnce(t *testing.T) {
	p := steadyPace(10)
	for range 10 {
		p.sendAtFullRate()
	}
	now := p.usedUntil
	before := p.rate
	p.reject(7, 0, 0, now)
	once := p.rate
	p.reject(9, 0, 0, now)
	if once >= before || p.rate != once {
		t.Errorf("the rate went from %.2f to %.2f, and then to %.2f", before, once, p.rate)
	}
}

func TestPace_LateRejectionsDoNotAddUpToALongPause(t *testing.T) {
	p := steadyPace(10)
	for range 100 {
		p.sendAtFullRate()
	}
	now := p.usedUntil
	p.evidence = 100
	for number := uint64(2); number < 100; number += 2 {
		p.reject(number, 0, 0, now)
	}
	if gap := p.usedUntil.Sub(now); gap > maxPause {
		t.Errorf("the queue stops for %v", gap)
	}
}

func TestPace_RejectionLetsTheAllowanceRecover(t *testing.T) {
	p := steadyPace(10)
	p.sendAtFullRate()
	number := p.sendAtFullRate()
	now := p.usedUntil
	p.reject(number, 0, time.Millisecond, now)
	if gap := p.usedUntil.Sub(now); gap < 400*time.Millisecond {
		t.Errorf("at 10 per second, the gap after a rejection is %v", gap)
	}
}

// A single rejection must be enough to revert the latest increase, however long the pace has been without one.
func TestPace_OneRequestRaisesTheRateByAtMostOneDecrease(t *testing.T) {
	p := steadyPace(2)
	p.calm = 50 * calmSteps
	p.sendAtFullRate()
	if p.rate <= 2 || p.rate > 2*(1+decrease) {
		t.Errorf("the rate went from 2 to %.2f", p.rate)
	}
}

// A provider's allowance accepts a few requests above its limit. If their rate became the peak, the return to the limit
// would look as if slowing down did not help.
func TestPace_BriefRiseIsNoPeak(t *testing.T) {
	p := steadyPace(2)
	p.peak = p.rate
	p.calm = 50 * calmSteps
	p.sent = 1 // the first request would test the limit
	for range 12 {
		p.sendAtFullRate()
	}
	if p.rate < 2/futile || p.peak <= 2 || p.peak > 2.5 {
		t.Errorf("the rate went from 2 to %.2f, and the peak to %.2f", p.rate, p.peak)
	}
}
