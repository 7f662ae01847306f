package provider

import (
	"sync"
	"sync/atomic"

	"github.com/psych-systems/psych-go/internal/core/content"
	"github.com/psych-systems/psych-go/model"
)

// Memo caches the encoded messages of one Run. Each request repeats the whole conversation, so a long Run would otherwise
// encode the same messages in every turn. With a Memo it encodes only the new ones. It is safe for concurrent use, and the
// zero value is empty.
type Memo struct {
	size atomic.Int64

	mu       sync.Mutex
	format   any
	messages []model.Message
	encoding Encoding
}

// Encoding is the encoded form of a list of messages.
type Encoding struct {
	// Text may be appended to, but not changed.
	Text []byte
	// State is whatever the encoder needs to continue after the messages.
	State any
}

// memoMessageBytes is the approximate size of a message's copy, whose text is shared with the Run's history.
const memoMessageBytes = 160

// Encode returns the encoding of messages. format must be comparable, and identify everything else that the encoding
// depends on. Encode calls extend to add messages[from:] to the encoding of the earlier ones. It starts again from 0
// if the format or an earlier message has changed.
func (m *Memo) Encode(format any, messages []model.Message, extend func(earlier Encoding, from int) (Encoding, error)) (Encoding, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if format != m.format || content.CommonPrefix(m.messages, messages) < len(m.messages) {
		m.format = format
		m.messages = nil
		m.encoding = Encoding{}
	}
	encoding, err := extend(m.encoding, len(m.messages))
	if err == nil {
		m.messages = append(m.messages, messages[len(m.messages):]...)
		m.encoding = encoding
	}
	m.size.Store(int64(cap(m.encoding.Text) + len(m.messages)*memoMessageBytes))
	return encoding, err
}

// Size returns the memory that m uses. It does not block.
func (m *Memo) Size() int64 { return m.size.Load() }
