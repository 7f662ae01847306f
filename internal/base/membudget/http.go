package membudget

import (
	"net/http"
	"slices"
	"sync"
	"time"
)

// writeSize is the size of the writes by which a [Response] measures its client's progress.
const writeSize = 32 << 10

// expired is a deadline that has passed.
var expired = time.Unix(1, 0)

// Response is a response that fails if its client stalls while a watched account keeps other work waiting; see [Peer].
type Response struct {
	http.ResponseWriter

	mu sync.Mutex
	// watched is replaced and never modified, so that a write can use it without the lock.
	watched []*watchedAccount
}

type watchedAccount struct {
	account *Account
	client  Peer
}

// Watch adds an account that holds memory until the response is written. stop removes it.
func (r *Response) Watch(account *Account) (stop func()) {
	abort := func() { _ = http.NewResponseController(r.ResponseWriter).SetWriteDeadline(expired) } // not every writer supports it
	added := &watchedAccount{account: account, client: Peer{Abort: abort}}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.watched = append(slices.Clip(r.watched), added)
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.watched = slices.DeleteFunc(slices.Clone(r.watched), func(watcher *watchedAccount) bool { return watcher == added })
	}
}

// Write implements [http.ResponseWriter].
func (r *Response) Write(p []byte) (written int, err error) {
	for first := true; err == nil && (first || written < len(p)); first = false {
		var n int
		n, err = r.transfer(func() (int, error) { return r.ResponseWriter.Write(p[written:min(written+writeSize, len(p))]) })
		written += n
	}
	return written, err
}

// FlushError is used by [http.ResponseController].
func (r *Response) FlushError() error {
	_, err := r.transfer(func() (int, error) { return 0, http.NewResponseController(r.ResponseWriter).Flush() })
	return err
}

// Flush implements [http.Flusher].
func (r *Response) Flush() { _ = r.FlushError() }

// Unwrap is used by [http.ResponseController].
func (r *Response) Unwrap() http.ResponseWriter { return r.ResponseWriter }

func (r *Response) transfer(write func() (int, error)) (int, error) {
	r.mu.Lock()
	watched := r.watched
	r.mu.Unlock()
	for _, watcher := range watched {
		watcher.client.Begin(watcher.account)
	}
	n, err := write()
	for _, watcher := range watched {
		err = watcher.client.End(n, err)
	}
	return n, err
}
