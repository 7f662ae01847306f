package chunks

import (
	"maps"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/messages"
)

const (
	// Size is the maximum size of a chunk, in bytes. A message up to this size need not be split.
	Size = 192 << 10
	// ResendInterval is how often [Outbox.Resend] should be called.
	ResendInterval = time.Second
	// window limits the unacknowledged chunks to one peer.
	window = 16
	// maxOutboxBytes limits the data queued for one peer.
	maxOutboxBytes = 256 << 20
)

// Outbox splits the messages for one peer into chunks. Tenants take turns to send a chunk, and one tenant cannot fill
// the queue. The zero value is ready to use.
type Outbox struct {
	pending []*outgoing
	// inFlight counts the unacknowledged chunks.
	inFlight int
	size     fair.Counter
	// serial numbers the chunks as they are sent or resent. turns holds the number of each tenant's latest one.
	serial uint64
	turns  map[string]uint64
	// acked is the highest acknowledged number. resentAt is the latest number at the previous Resend, and heard is
	// true if a chunk was acknowledged since then.
	acked, resentAt uint64
	heard           bool
}

// outgoing is a message that is being sent.
type outgoing struct {
	name, tenant string
	data         []byte
	// next is the index of the next chunk to send, and unacked holds the serial number of each chunk in flight.
	next    uint32
	count   uint32
	unacked map[uint32]uint64
	// progressed is true if the message is new, had no chunk in flight at the last Sweep, or had one acknowledged
	// since then.
	progressed bool
}

// Put is [Outbox.PutFor] for a message that belongs to no tenant.
func (o *Outbox) Put(name string, data []byte) ([]*messages.Piece, error) {
	return o.PutFor("", name, data)
}

// PutFor queues a tenant's message, replacing any with the same name, and returns the chunks to send now. It fails
// with failure.Busy if the queue or the tenant's share of it is full. data must not be modified until the message has
// been sent.
func (o *Outbox) PutFor(tenant, name string, data []byte) ([]*messages.Piece, error) {
	added := len(data)
	at := o.find(name)
	if at >= 0 {
		added -= len(o.pending[at].data)
	}
	if (at < 0 || added > 0) && !o.size.Fits(tenant, added, maxOutboxBytes) {
		return nil, failure.New(failure.KindBusy, "the send queue to another node is full", nil)
	}
	if at >= 0 {
		o.remove(at)
	}
	count := max(1, (len(data)+Size-1)/Size)
	o.pending = append(o.pending, &outgoing{
		name:       name,
		tenant:     tenant,
		data:       data,
		unacked:    map[uint32]uint64{},
		progressed: true,
		count:      uint32(count), //nolint:gosec // limited by maxOutboxBytes
	})
	o.size.Add(tenant, len(data))
	return o.fillWindow(), nil
}

// Taken records the acknowledgement of a chunk, and returns the chunks to send now.
func (o *Outbox) Taken(name string, index uint32) []*messages.Piece {
	at := o.find(name)
	if at < 0 {
		return nil
	}
	message := o.pending[at]
	serial, inFlight := message.unacked[index]
	if !inFlight {
		return nil
	}
	delete(message.unacked, index)
	message.progressed = true
	o.heard = true
	o.acked = max(o.acked, serial)
	o.inFlight--
	if message.next == message.count && len(message.unacked) == 0 {
		o.remove(at)
	}
	return o.fillWindow()
}

// Resend returns the chunks of wanted messages that seem lost. Such a chunk was sent before the previous Resend, and
// either a later chunk was acknowledged or none was. So a slow link that still delivers in order gets no duplicates.
func (o *Outbox) Resend(wanted func(name string) bool) []*messages.Piece {
	var pieces []*messages.Piece
	for _, message := range o.pending {
		for _, index := range slices.Sorted(maps.Keys(message.unacked)) {
			if serial := message.unacked[index]; serial <= o.resentAt && (serial < o.acked || !o.heard) && wanted(message.name) {
				pieces = append(pieces, o.send(message, index))
			}
		}
	}
	o.resentAt = o.serial
	o.heard = false
	return pieces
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
		message.progressed = len(message.unacked) == 0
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
	o.inFlight -= len(message.unacked)
	o.size.Add(message.tenant, -len(message.data))
	if o.size.Held(message.tenant) == 0 {
		delete(o.turns, message.tenant)
	}
	o.pending = slices.Delete(o.pending, at, at+1)
}

// fillWindow returns as many chunks as the window allows.
func (o *Outbox) fillWindow() []*messages.Piece {
	var pieces []*messages.Piece
	for ; o.inFlight < window; o.inFlight++ {
		message := o.nextInTurn()
		if message == nil {
			break
		}
		pieces = append(pieces, o.send(message, message.next))
		message.next++
	}
	return pieces
}

// nextInTurn returns the oldest unsent message of the tenant that has gone longest without a turn, or nil.
func (o *Outbox) nextInTurn() (next *outgoing) {
	for _, message := range o.pending {
		if message.next < message.count && (next == nil || o.turns[message.tenant] < o.turns[next.tenant]) {
			next = message
		}
	}
	return next
}

func (o *Outbox) send(message *outgoing, index uint32) *messages.Piece {
	if o.turns == nil {
		o.turns = map[string]uint64{}
	}
	o.serial++
	message.unacked[index] = o.serial
	o.turns[message.tenant] = o.serial
	from := int(index) * Size
	return &messages.Piece{
		Whole: message.name,
		Index: index,
		Count: message.count,
		Data:  message.data[from:min(from+Size, len(message.data))],
	}
}
