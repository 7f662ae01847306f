package control

import (
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/failure"
)

// drain is one attempt to drain the node, shared by all requests that wait for it.
type drain struct {
	done chan struct{}
	// err is set before done is closed.
	err error
}

// startDrain starts a drain, or returns the one that is running or has succeeded.
func (s *Server) startDrain() *drain {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.currentDrain != nil {
		return s.currentDrain
	}
	running := &drain{done: make(chan struct{})}
	if s.lifetime.Err() != nil {
		running.err = failure.New(failure.KindInternal, "the node is shutting down", nil)
		close(running.done)
		return running
	}
	s.currentDrain = running
	s.done.Go(func() {
		defer close(running.done)
		defer func() {
			if panicked := recover(); panicked != nil {
				s.logger.Error("the node panicked while draining", zap.Any("panic", panicked), zap.Stack("stack"))
				running.err = failure.New(failure.KindInternal, "the node failed while draining", nil)
			}
			if running.err != nil {
				s.mu.Lock()
				defer s.mu.Unlock()
				s.currentDrain = nil // the next request retries
			}
		}()
		running.err = s.node.Drain(s.lifetime)
	})
	return running
}
