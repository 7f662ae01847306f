package endpoint

import (
	"errors"
	"fmt"
)

const (
	// maxResponseBytes limits an unstreamed response, one event of a stream, and the content
	// of a whole stream.
	maxResponseBytes = 32 << 20
	// maxStreamBytes limits a stream with its framing, which is often 100 times its content.
	// It ends a stream that never adds content.
	maxStreamBytes = 512 << 20
)

var errStreamTooLong = errors.New("the stream is too long")

// tooLarge returns the fault for an exceeded limit. It is not retried.
func tooLarge(what string, limit int) *Fault {
	return &Fault{Predicate: fmt.Sprintf("sent %s that is too large (over %d MiB)", what, limit>>20)}
}

// meteredAnswer is an [Answer] that measures its content.
type meteredAnswer interface {
	Answer
	ContentBytes() int
}

// limitedAnswer fails once its content exceeds maxResponseBytes.
type limitedAnswer struct{ meteredAnswer }

// Take implements [Answer].
func (a limitedAnswer) Take(data []byte, show func(string)) (over bool, failed *Fault) {
	over, failed = a.meteredAnswer.Take(data, show)
	if failed == nil && a.ContentBytes() > maxResponseBytes {
		return false, tooLarge("a response", maxResponseBytes)
	}
	return over, failed
}
