package membudget

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/internal/base/fair"
)

const (
	// maxUploadTime limits the time from the start of a body to its end, including the waits for memory.
	maxUploadTime = 10 * time.Minute
	// uploadGrace is how far an upload may fall behind minRate, and how long it may keep other work waiting.
	uploadGrace = 30 * time.Second
	// discardTimeout limits the wait for more of a body that has been rejected.
	discardTimeout = time.Second
	// minChunk and maxChunk limit the steps by which an upload's buffer grows.
	minChunk, maxChunk = 1 << 10, 64 << 10
)

var (
	// ErrTooSlow is the error of an [Upload] whose client sends too slowly.
	ErrTooSlow = errors.New("the request body arrived too slowly; send it again on a faster connection, or send less")
	// ErrBusy is the error of an [Upload] that has kept other work waiting for too long, or has itself waited too long
	// for memory.
	ErrBusy = errors.New("the server is too busy to receive the request body at this speed; send it again later")
)

// Upload reads the body of a request for as long as it keeps arriving, and fails with [ErrTooSlow] or [ErrBusy] otherwise.
//
// Its limits replace the server's ReadTimeout, and the server's WriteTimeout restarts when the body ends. If the
// ResponseWriter does not support deadlines, the server's timeouts still apply, so errors from setting one are ignored.
type Upload struct {
	// Awaited, if set, reports whether something other than a request for memory waits for the upload to end, such as
	// a shutdown.
	Awaited func() bool

	ctx        context.Context
	account    *Account
	body       io.Reader
	controller *http.ResponseController
	// announced is the request's Content-Length, and writeTimeout is the server's.
	announced    int64
	writeTimeout time.Duration
	// deadline is the time by which the whole body must have arrived.
	deadline time.Time
	// before is the account's usage before the upload.
	before int64

	client Peer
	// behind is how far the client has fallen behind minRate. delaying is how long other work has now waited for the client.
	behind, delaying time.Duration
	ended            bool
}

// NewUpload starts to receive a request's body. Reading more than limit bytes fails with [http.MaxBytesError]. account may
// be nil. The caller must call [Upload.Finish] before it responds.
func NewUpload(account *Account, controller *http.ResponseController, r *http.Request, limit int64) *Upload {
	u := &Upload{
		ctx:        r.Context(),
		account:    account,
		body:       http.MaxBytesReader(nil, r.Body, limit),
		controller: controller,
		announced:  r.ContentLength,
		deadline:   time.Now().Add(maxUploadTime),
		before:     account.Used(),
	}
	u.client.Abort = u.abort
	if deadline, ok := u.ctx.Deadline(); ok && deadline.Before(u.deadline) {
		u.deadline = deadline
	}
	if server, ok := u.ctx.Value(http.ServerContextKey).(*http.Server); ok {
		u.writeTimeout = server.WriteTimeout
	}
	u.restartWriteTimeout(u.deadline)
	return u
}

// Finish gives the response the server's whole WriteTimeout.
func (u *Upload) Finish() {
	if u.ended {
		// After the body, net/http keeps reading to detect a disconnect. A deadline would then cancel a streaming response.
		_ = u.controller.SetReadDeadline(time.Time{})
	}
	// A request that has waited for memory will probably wait again, so it keeps the later deadline from NewUpload.
	if u.account.Waited() == 0 {
		u.restartWriteTimeout(time.Now())
	}
}

func (u *Upload) restartWriteTimeout(at time.Time) {
	if u.writeTimeout > 0 {
		_ = u.controller.SetWriteDeadline(at.Add(u.writeTimeout))
	}
}

func (u *Upload) abort() { _ = u.controller.SetReadDeadline(expired) }

// Fill appends to buffer until it has size bytes or the body ends. While it waits for the client, the account is charged
// only for the buffer. The result is charged [Copies] times, so that the caller can decode it. To continue, the caller
// passes a part of that result, and the charge drops to that of the buffer again.
func (u *Upload) Fill(buffer []byte, size int) ([]byte, error) {
	u.account.RefundTo(u.before + chargeFor(cap(buffer)))
	// Growing one slice would leave several times its size as garbage, so collect chunks and join them once.
	var chunks [][]byte
	total := len(buffer)
	for total < size && !u.ended {
		if len(buffer) == cap(buffer) {
			step := min(u.chunkSize(total), size-total)
			if err := u.chargeTo(chargeFor(total + step)); err != nil {
				return nil, err
			}
			if total > 0 {
				chunks = append(chunks, buffer)
			}
			buffer = make([]byte, 0, step)
		}
		end := min(cap(buffer), len(buffer)+size-total)
		n, err := u.Read(buffer[len(buffer):end])
		if err != nil && !u.ended {
			return nil, err
		}
		buffer = buffer[:len(buffer)+n]
		total += n
	}
	if err := u.chargeTo(int64(total) * Copies); err != nil {
		return nil, err
	}
	if chunks == nil {
		return buffer, nil
	}
	return slices.Concat(append(chunks, buffer)...), nil
}

// chunkSize returns the size of the next chunk, given the bytes so far. A small body of known length fits in the first.
func (u *Upload) chunkSize(total int) int {
	if total == 0 && u.announced > 0 {
		return int(min(u.announced, maxChunk-1)) + 1 // the spare byte lets a read report the end
	}
	return min(max(total, minChunk), maxChunk)
}

// chargeFor returns the charge for a buffer that is still being filled. Its start counts [Copies] times. Otherwise
// each of thousands of requests could hold all of freeBytes outside the budget.
func chargeFor(buffer int) int64 { return int64(buffer + min(buffer, maxChunk)*(Copies-1)) }

// chargeTo raises the upload's charge to the given bytes, and waits for the memory until the upload's deadline.
func (u *Upload) chargeTo(bytes int64) error {
	if u.account == nil || u.account.Used() >= u.before+bytes {
		return nil
	}
	// The wait is not the client's fault, and HTTP/2 cannot extend a deadline once it has passed. So lift it beforehand.
	u.account.OnWait = func() { _ = u.controller.SetReadDeadline(time.Time{}) }
	defer func() { u.account.OnWait = nil }()
	ctx, cancel := context.WithDeadline(u.ctx, u.deadline)
	defer cancel()
	if u.account.ChargeTo(ctx, u.before+bytes) != nil {
		// Before it responds, net/http discards part of the rest. It closes the connection gently only if that succeeds.
		_ = u.controller.SetReadDeadline(time.Now().Add(discardTimeout))
		return ErrBusy
	}
	return nil
}

// Read implements [io.Reader]. Unlike [Upload.Fill], it charges nothing.
func (u *Upload) Read(p []byte) (int, error) {
	if u.ended {
		return 0, io.EOF
	}
	allowed := min(time.Until(u.deadline), uploadGrace-u.behind)
	if u.delaysOthers() {
		allowed = min(allowed, uploadGrace-u.delaying)
	} else {
		u.delaying = 0
	}
	if allowed <= 0 {
		u.abort()
		return 0, u.timeoutError()
	}

	start := time.Now()
	_ = u.controller.SetReadDeadline(start.Add(allowed))
	u.client.Begin(u.account)
	n, err := u.body.Read(p)
	u.ended = errors.Is(err, io.EOF)
	err = u.client.End(n, err)

	took := time.Since(start)
	u.behind = fallBehind(u.behind, took, n, minRate)
	if u.delaysOthers() {
		u.delaying += took
	}
	switch {
	case u.ended:
		return n, io.EOF
	case errors.Is(err, ErrStalled):
		return n, ErrBusy
	case errors.Is(err, os.ErrDeadlineExceeded):
		return n, u.timeoutError()
	default:
		return n, err
	}
}

func (u *Upload) delaysOthers() bool {
	if u.Awaited != nil && u.Awaited() {
		return true
	}
	return u.account.holdsBudget() && u.account.delay() != fair.DelaysNone
}

// timeoutError returns the error of an upload that has run out of time. That is not the client's fault if the server
// has cut the time short for other work, or has used up much of it by waiting for memory.
func (u *Upload) timeoutError() error {
	if u.delaysOthers() || u.account.Waited() > uploadGrace {
		return ErrBusy
	}
	return ErrTooSlow
}
