package leaseholder

import (
	"slices"
	"sync"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/internal/base/panics"
)

// notifier calls Changed and Lost serially on its own goroutine, so that a slow callback does not delay
// renewals. Either callback may be nil.
type notifier struct {
	changed func([]membership.Member)
	lose    func(error)
	log     *zap.Logger

	mu sync.Mutex
	// pending holds the member lists not yet delivered, oldest first.
	pending [][]membership.Member
	// why is the reason for a lost membership, until it is delivered to Lost. It takes priority over pending.
	why error
	// running is set while the goroutine runs. After ended is set, nothing is delivered.
	running, ended bool
}

func newNotifier(changed func([]membership.Member), lose func(error), log *zap.Logger) *notifier {
	return &notifier{changed: changed, lose: lose, log: log}
}

func (n *notifier) members(list []membership.Member) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.pending = append(n.pending, list)
	n.wake()
}

// lost reports a loss instead of any pending lists.
func (n *notifier) lost(why error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.why = why
	n.wake()
}

// stop prevents further callbacks.
func (n *notifier) stop() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.ended = true
}

// wake starts the goroutine if needed. The caller holds mu.
func (n *notifier) wake() {
	if !n.running && !n.ended {
		n.running = true
		go n.run()
	}
}

func (n *notifier) run() {
	for call := n.take(); call != nil; call = n.take() {
		n.deliver(call)
	}
}

func (n *notifier) deliver(call func()) {
	defer panics.Recover(n.log, nil)
	call()
}

// take returns the next callback, or nil if the goroutine should exit.
func (n *notifier) take() func() {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case n.ended:
	case n.why != nil:
		n.ended = true
		if n.lose != nil {
			why := n.why
			return func() { n.lose(why) }
		}
	case len(n.pending) > 0:
		list := n.pending[0]
		n.pending = n.pending[1:]
		if n.changed == nil {
			return func() {}
		}
		return func() { n.changed(slices.Clone(list)) }
	}
	n.running = false
	return nil
}
