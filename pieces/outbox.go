package pieces

import (
	"slices"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/messages"
)

const (
	// Size is the maximum size of a chunk, in bytes. A message up to this size need not be split.
	Size = 192 << 10
	// window limits the unacknowledged chunks to one peer.
	window = 16
	// maxOutboxBytes limits the data queued for one peer.
	maxOutboxBytes = 256 << 20
)

// Outbox splits the messages for one peer into chunks. The zero value is ready to use.
type Outbox struct {
	pending []*outgoing
	// inFlight counts the unacknowledged chunks.
	inFlight int
	size     int
}

// outgoing is a message that is being sent.
type outgoing struct {
	name string
	data []byte
	// next is the index of the next chunk to send, and acked holds the acknowledged indexes.
	next  uint32
	count uint32
	acked map[uint32]bool
	// progressed is true if the message is new, still queued, or had a chunk acknowledged since the last
	// Sweep.
	progressed bool
}

// Put queues a message, replacing any with the same name, and returns the chunks to send now. It fails with
// failure.Busy if the queue is full. data must not be modified until the message has been sent.
func (o *Outbox) Put(name string, data []byte) ([]*messages.Piece, error) {
	held, at := o.size, o.find(name)
	if at >= 0 {
		held -= len(o.pending[at].data)
	}
	if held+len(data) > maxOutboxBytes {
		return nil, failure.New(failure.KindBusy, "the send queue to another node is full", nil)
	}
	if at >= 0 {
		o.remove(at)
	}
	count := max(1, (len(data)+Size-1)/Size)
	o.pending = append(o.pending, &outgoing{
		name: name, data: data, count: uint32(count), acked: map[uint32]bool{}, progressed: true, //nolint:gosec // limited by maxOutboxBytes
	})
	o.size += len(data)
	return o.fillWindow(), nil
}

// Taken records the acknowledgement of a chunk, and returns the chunks to send now.
func (o *Outbox) Taken(name string, index uint32) []*messages.Piece {
	at := o.find(name)
	if at < 0 {
		return nil
	}
	message := o.pending[at]
	if index >= message.next || message.acked[index] {
		return nil
	}
	message.acked[index], message.progressed = true, true
	o.inFlight--
	if len(message.acked) == int(message.count) {
		o.remove(at)
	}
	return o.fillWindow()
}

// Drop abandons a message, and returns the chunks to send now.
func (o *Outbox) Drop(name string) []*messages.Piece {
	if at := o.find(name); at >= 0 {
		o.remove(at)
	}
	return o.fillWindow()
}

// Sweep abandons the messages that are no longer wanted, and those with chunks in flight but no
// acknowledgement since the previous Sweep. It returns the chunks to send now.
func (o *Outbox) Sweep(wanted func(name string) bool) []*messages.Piece {
	for at := len(o.pending) - 1; at >= 0; at-- {
		message := o.pending[at]
		if !wanted(message.name) || !message.progressed {
			o.remove(at)
			continue
		}
		message.progressed = message.next == 0
	}
	return o.fillWindow()
}

// Leaving returns the names of the queued messages, oldest first.
func (o *Outbox) Leaving() []string {
	names := make([]string, 0, len(o.pending))
	for _, message := range o.pending {
		names = append(names, message.name)
	}
	return names
}

// Empty reports whether nothing is being sent.
func (o *Outbox) Empty() bool { return len(o.pending) == 0 }

func (o *Outbox) find(name string) int {
	return slices.IndexFunc(o.pending, func(w *outgoing) bool { return w.name == name })
}

func (o *Outbox) remove(at int) {
	message := o.pending[at]
	o.inFlight -= int(message.next) - len(message.acked)
	o.size -= len(message.data)
	o.pending = slices.Delete(o.pending, at, at+1)
}

// fillWindow returns as many chunks as the window allows, oldest message first.
func (o *Outbox) fillWindow() []*messages.Piece {
	var pieces []*messages.Piece
	for _, message := range o.pending {
		for ; message.next < message.count && o.inFlight < window; message.next++ {
			from := int(message.next) * Size
			pieces = append(pieces, &messages.Piece{
				Whole: message.name, Index: message.next, Count: message.count, Data: message.data[from:min(from+Size, len(message.data))],
			})
			o.inFlight++
		}
	}
	return pieces
}
