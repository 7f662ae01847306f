package control

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"

	"go.uber.org/zap"
	"golang.org/x/net/netutil"

	"github.com/psych-systems/psych-go/cluster/mutualtls"
	"github.com/psych-systems/psych-go/failure"
)

const (
	maxHeaderBytes = 8 << 10
	maxConnections = 64
	// ioTimeout limits a handshake, reading a request and writing a response.
	ioTimeout   = 5 * time.Second
	idleTimeout = 30 * time.Second
	// clusterTimeout limits a call of [Node.Cluster].
	clusterTimeout = 10 * time.Second
	// closeTimeout is how long Close waits for requests in flight.
	closeTimeout = 5 * time.Second
)

// TLS names a node's PEM files; see [mutualtls.Files].
type TLS = mutualtls.Files

// Options configures [Serve].
type Options struct {
	// Listen is HOST:PORT. Port 0 picks a free port; see [Server.Address].
	Listen string
	// TLS names the node's certificate and key, and the cluster's CA.
	TLS TLS
	// Node handles the requests. It is required. If it has a method ReloadFailed(error), that is called once for each
	// change after which the TLS files cannot be loaded.
	Node Node
	// Logger receives errors, and rejected connections at debug level; nil disables logging.
	Logger *zap.Logger
}

// Server is a running endpoint.
type Server struct {
	node    Node
	logger  *zap.Logger
	http    *http.Server
	address string
	// lifetime is canceled when the server closes, which also cancels a drain.
	lifetime context.Context
	cancel   context.CancelFunc
	done     sync.WaitGroup

	mu           sync.Mutex
	currentDrain *drain // running or succeeded; nil before the first drain and after a failure
}

// Serve starts the endpoint, which runs until ctx is done or [Server.Close] is called. It
// fails with [failure.SpecInvalid] if it cannot load the files or listen.
func Serve(ctx context.Context, o Options) (*Server, error) {
	o.Logger = cmp.Or(o.Logger, zap.NewNop())
	keeper, err := mutualtls.Open(o.TLS, func(err error) {
		o.Logger.Error("cannot reload the certificate; keeping the current one", zap.Error(err))
		if node, ok := o.Node.(interface{ ReloadFailed(error) }); ok {
			node.ReloadFailed(err)
		}
	})
	if err != nil {
		return nil, err
	}
	// net/http logs each rejected connection. Anyone can cause those, so use the debug level.
	errorLog, err := zap.NewStdLogAt(o.Logger, zap.DebugLevel)
	if err != nil {
		return nil, err
	}
	var listening net.ListenConfig
	listener, err := listening.Listen(ctx, "tcp", o.Listen)
	if err != nil {
		return nil, failure.New(failure.KindSpecInvalid, "the control endpoint cannot listen at "+strconv.Quote(o.Listen)+": "+reasonOf(err), err)
	}
	s := &Server{node: o.Node, logger: o.Logger, address: listener.Addr().String()}
	s.lifetime, s.cancel = context.WithCancel(ctx)
	s.http = &http.Server{
		Handler:           s.handler(),
		MaxHeaderBytes:    maxHeaderBytes,
		ReadHeaderTimeout: ioTimeout,
		ReadTimeout:       ioTimeout,
		WriteTimeout:      ioTimeout + clusterTimeout,
		IdleTimeout:       idleTimeout,
		ErrorLog:          errorLog,
	}
	secured := tls.NewListener(netutil.LimitListener(listener, maxConnections), &tls.Config{
		MinVersion: tls.VersionTLS13,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
			config := keeper.Server()
			config.NextProtos = []string{"http/1.1"}
			return config, nil
		},
	})
	s.done.Go(func() {
		if err := s.http.Serve(secured); !errors.Is(err, http.ErrServerClosed) {
			s.logger.Error("the control endpoint stopped", zap.Error(err))
		}
	})
	s.done.Go(func() {
		<-s.lifetime.Done()
		s.stop()
	})
	return s, nil
}

// Address returns the address that the endpoint listens on.
func (s *Server) Address() string { return s.address }

// Close stops the endpoint, cancels any drain in progress, and waits for its goroutines.
func (s *Server) Close() {
	s.mu.Lock()
	s.cancel()
	s.mu.Unlock()
	s.done.Wait()
}

// stop waits up to closeTimeout for requests in flight, then closes all connections.
func (s *Server) stop() {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	if s.http.Shutdown(ctx) != nil {
		_ = s.http.Close()
	}
}
