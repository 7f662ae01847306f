package demo

import (
	"context"
	"sync"

	"github.com/modelcontextprotocol/go-sdk/mcp"
)

// delay holds back the response to a call that has been executed, so that the demo can act while that call is in flight.
type delay struct {
	// started is closed when the call has been executed.
	started  chan struct{}
	released chan struct{}
	// release sends the response. It may be called again.
	release func()
}

// delayNextResponse delays the response to the shop's next tool call.
func (s *shop) delayNextResponse() *delay {
	d := &delay{started: make(chan struct{}), released: make(chan struct{})}
	d.release = sync.OnceFunc(func() { close(d.released) })
	s.nextDelay.Store(d)
	return d
}

// applyDelay is the [mcp.Middleware] that implements [shop.delayNextResponse].
func (s *shop) applyDelay(next mcp.MethodHandler) mcp.MethodHandler {
	return func(ctx context.Context, method string, request mcp.Request) (mcp.Result, error) {
		result, err := next(ctx, method, request)
		if method != methodCall {
			return result, err
		}
		if d := s.nextDelay.Swap(nil); d != nil {
			close(d.started)
			<-d.released
		}
		return result, err
	}
}
