package leaseholder

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/base/panics"
)

// run feeds timers, renewal results and change hints to the machine until the membership ends.
func (m *Membership) run() {
	defer close(m.over)
	timer := time.NewTimer(0)
	defer timer.Stop()
	for m.alive.Err() == nil {
		select {
		case <-m.alive.Done():
		case <-timer.C:
			m.step(func(now moment) []effect { return m.machine.onTime(now) })
		case got := <-m.results:
			m.step(func(now moment) []effect { return m.renewed(got, now) })
		case <-m.hints:
			m.step(func(moment) []effect { m.machine.onChange(); return nil })
		}
		m.mu.Lock()
		next := m.machine.next()
		m.mu.Unlock()
		timer.Reset(next - m.now())
	}
}

func (m *Membership) renewed(got result, now moment) []effect {
	if got.err != nil {
		m.log.Warn("a lease could not be renewed", zap.Error(got.err))
		return m.machine.onRenewalFailed(now, got.err)
	}
	return m.machine.onRenewed(got.sent, now, got.members)
}

// step calls the machine under the lock, then applies its effects.
func (m *Membership) step(decide func(now moment) []effect) {
	m.mu.Lock()
	effects := decide(m.now())
	for _, effect := range effects {
		if extending, ok := effect.(extend); ok && !m.extend(extending.fence) {
			effects = m.machine.onExtendTooLate()
			break
		}
	}
	m.mu.Unlock()
	for _, effect := range effects {
		m.apply(effect)
	}
}

func (m *Membership) apply(effect effect) {
	switch wanted := effect.(type) {
	case renew:
		m.working.Go(func() { m.renew(wanted) })
	case publish:
		m.publish(wanted.members)
	case lose:
		m.lose(wanted)
	}
}

// renew sends a renewal. The send on m.results never blocks, because only one renewal is in flight.
func (m *Membership) renew(wanted renew) {
	ctx, cancel := context.WithTimeout(m.alive, wanted.timeout)
	defer cancel()
	members, err := panics.Call(m.log, func() ([]membership.Member, error) {
		return m.options.Leases.Renew(ctx, m.rules.id, m.rules.lease)
	})
	if err != nil && ctx.Err() != nil {
		err = fmt.Errorf("the membership store did not respond within %v: %w", wanted.timeout.Round(time.Millisecond), err)
	}
	m.results <- result{sent: wanted.sent, members: members, err: err}
}

func (m *Membership) publish(members []membership.Member) {
	var draining []string
	for _, member := range members {
		if member.Draining {
			draining = append(draining, member.Node)
		}
	}
	m.log.Info("the members of the cluster changed",
		zap.Int("members", len(members)),
		zap.Strings("joined", nodesOnlyIn(members, m.published)),
		zap.Strings("left", nodesOnlyIn(m.published, members)),
		zap.Strings("draining", draining))
	m.published = slices.Clone(members)
	m.notifier.members(members)
	select {
	case <-m.first:
	default:
		close(m.first)
	}
}

// nodesOnlyIn returns the node names of those members that are not among others. A restarted node is a new member.
func nodesOnlyIn(members, others []membership.Member) []string {
	var names []string
	for _, member := range members {
		if !slices.ContainsFunc(others, func(other membership.Member) bool { return other.ID == member.ID }) {
			names = append(names, member.Node)
		}
	}
	return names
}

// lose ends the membership. It makes Valid return false before it notifies the store or the caller.
func (m *Membership) lose(wanted lose) {
	m.fence.Store(0)
	m.mu.Lock()
	m.why = wanted.why
	m.mu.Unlock()
	m.log.Error("lost cluster membership; this node is fenced", zap.Error(wanted.why))
	if wanted.release {
		m.release(m.alive)
	}
	select {
	case <-m.first:
		m.notifier.lost(wanted.why)
	default: // Start returns the error
	}
	m.end()
}

// hint requests an early renewal, which rereads the list.
func (m *Membership) hint() {
	select {
	case m.hints <- struct{}{}:
	default: // one is already requested
	}
}

// watch calls hint whenever the store reports a possible change. If watching fails, regular renewals still
// read the list.
func (m *Membership) watch() {
	for m.alive.Err() == nil {
		err := panics.Do(m.log, func() error { return m.options.Leases.Watch(m.alive, m.hint) })
		if m.alive.Err() != nil {
			return
		}
		m.log.Warn("the members of the cluster cannot be watched", zap.Error(err))
		_ = backoff.Sleep(m.alive, m.rules.period()/2+rand.N(m.rules.period())) // the loop's condition notices a cancellation
	}
}
