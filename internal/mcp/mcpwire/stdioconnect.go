package mcpwire

import (
	"context"
	"errors"
	"io"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/membudget"
)

// Process is a running stdio server. Read, Write and Stop are called concurrently.
type Process interface {
	// ReadWriter reads from the server's standard output, and writes to its standard input.
	io.ReadWriter
	// Secrets returns the non-empty texts to redact from what the server sends.
	Secrets() []string
	// Retired is closed when the process should stop once it has no request in flight.
	Retired() <-chan struct{}
	// Stop ends the process, unblocks Read and Write, and returns a description of the exit status. The argument failed
	// is true if the process is stopped because it did not complete the negotiation, closed a pipe or stopped
	// responding.
	Stop(failed bool) (status string)
}

// ConnectStdio is like [Connect] for a server that start launches. It calls start again only if
// the process exits during the negotiation, or rejects Options.KnownVersion. The session owns the process
// and is lost when it exits.
//
// The HTTP options are ignored. Options.Authorize is called before each request and can
// reject it; its token is not used. ConnectTimeout applies only if ctx has no deadline.
func ConnectStdio(ctx context.Context, options Options, start func(context.Context) (Process, error)) (*Session, error) {
	options.fillDefaults()
	options.tenant = membudget.From(ctx)
	if _, limited := ctx.Deadline(); !limited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, options.ConnectTimeout)
		defer cancel()
	}
	attempt := func(version string, waitForProbe bool) (*Session, error) {
		process, err := start(ctx)
		if err != nil {
			return nil, err
		}
		exchanger := newStdio(options, process)
		session, err := handshake(ctx, exchanger, &options, "", version, waitForProbe)
		if errors.Is(err, errRetryProbe) {
			// The process has rejected initialize, so it has started by now and has agreed on no revision.
			session, err = handshake(ctx, exchanger, &options, "", "", true)
		}
		if err != nil {
			exchanger.Close()
		}
		return session, err
	}
	version := ""
	if isSupportedVersion(options.KnownVersion) && options.KnownVersion < version20260728 {
		version = version20251125
	}
	session, err := attempt(version, false)
	fault, failed := errors.AsType[*Fault](err)
	switch {
	case failed && version != "" && fault.Class == ClassRefused:
		return attempt("", true)
	case failed && version == "" && ctx.Err() == nil && fault.kind() == failure.KindMcpServerUnreachable:
		return attempt(version20251125, false) // some servers exit on any request before initialize
	default:
		return session, err
	}
}
