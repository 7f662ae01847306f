package chunks

import (
	"fmt"
	"time"

	"github.com/psych-systems/psych-go/messages"
)

const (
	// maxInboxBytes limits the total size of one peer's incomplete messages.
	maxInboxBytes = 256 << 20
	// maxChunks limits the chunks of one message.
	maxChunks = maxInboxBytes / Size
	// maxIncomplete limits the number of one peer's incomplete messages.
	maxIncomplete = 1024
	// idleTimeout is how long an incomplete message is kept without a new chunk.
	idleTimeout = time.Minute
)

// Inbox reassembles the chunked messages from one peer. The zero value is ready to use.
type Inbox struct {
	pending map[string]*incoming
	size    int
}

// incoming is a partly received message.
type incoming struct {
	pieces   [][]byte
	received int
	size     int
	last     time.Time
}

// Add stores a chunk, and returns the whole message once it is complete. It ignores duplicates. It fails if
// the chunk is invalid, contradicts earlier ones, or exceeds the peer's limits.
func (i *Inbox) Add(piece *messages.Piece, now time.Time) ([]byte, error) {
	index := piece.GetIndex()
	count := piece.GetCount()
	if count == 0 || count > maxChunks || index >= count || len(piece.GetData()) > Size {
		return nil, fmt.Errorf("pieces: invalid chunk %d of %d with %d bytes", index, count, len(piece.GetData()))
	}
	if i.pending == nil {
		i.pending = map[string]*incoming{}
	}
	message, known := i.pending[piece.GetWhole()]
	if !known && len(i.pending) >= maxIncomplete {
		return nil, fmt.Errorf("pieces: peer has more than %d incomplete messages", maxIncomplete)
	}
	if !known {
		message = &incoming{pieces: make([][]byte, count)}
		i.pending[piece.GetWhole()] = message
	}
	switch {
	case len(message.pieces) != int(count):
		return nil, fmt.Errorf("pieces: chunk count changed from %d to %d", len(message.pieces), count)
	case message.pieces[index] != nil:
		return nil, nil
	case i.size+len(piece.GetData()) > maxInboxBytes:
		i.drop(piece.GetWhole())
		return nil, fmt.Errorf("pieces: peer has more than %d bytes of incomplete messages", maxInboxBytes)
	}
	message.pieces[index] = append([]byte{}, piece.GetData()...)
	message.last = now
	message.received++
	message.size += len(piece.GetData())
	i.size += len(piece.GetData())
	if message.received < int(count) {
		return nil, nil
	}
	data := make([]byte, 0, message.size)
	for _, part := range message.pieces {
		data = append(data, part...)
	}
	i.drop(piece.GetWhole())
	return data, nil
}

// Sweep drops the messages that have received no chunk for a minute.
func (i *Inbox) Sweep(now time.Time) {
	for name, message := range i.pending {
		if now.Sub(message.last) > idleTimeout {
			i.drop(name)
		}
	}
}

// Empty reports whether there are no incomplete messages.
func (i *Inbox) Empty() bool { return len(i.pending) == 0 }

func (i *Inbox) drop(name string) {
	if message, known := i.pending[name]; known {
		i.size -= message.size
		delete(i.pending, name)
	}
}
