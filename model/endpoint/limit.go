package endpoint

import (
	"errors"
	"fmt"

	"github.com/psych-systems/psych-go/internal/base/memory"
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

// limitedAnswer fails once its content exceeds maxResponseBytes. After each event it refunds the memory that
// was charged for the event's framing, so that only the decoded content stays charged to the account.
type limitedAnswer struct {
	Answer
	account *memory.Account
	// used is what account had used before the response.
	used int64
}

// Take implements [Answer].
func (a limitedAnswer) Take(data []byte, onText func(string)) (over bool, failed *Fault) {
	over, failed = a.Answer.Take(data, onText)
	content := 0
	if metered, ok := a.Answer.(interface{ ContentBytes() int }); ok {
		content = metered.ContentBytes()
	}
	if failed == nil && content > maxResponseBytes {
		return false, tooLarge("a response", maxResponseBytes)
	}
	a.account.RefundTo(a.used + int64(content+readSize)*memory.Copies) // one chunk may be read but not decoded
	return over, failed
}
