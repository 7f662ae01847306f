package chunks

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/messages"
)

var begin = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// dataOf returns pseudorandom bytes, so that all chunks differ.
func dataOf(name string, size int) []byte {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte([]byte(fmt.Sprintf("%32s", name)))).Read(data)
	return data
}

func put(t *testing.T, o *Outbox, name string, size int) []*messages.Piece {
	t.Helper()
	pieces, err := o.Put(name, dataOf(name, size))
	if err != nil {
		t.Fatal(err)
	}
	return pieces
}

// describe writes each piece as its message's name, its index and the number of pieces. For example, "a0/3" is the
// first of the three pieces of the message a.
func describe(pieces []*messages.Piece) []string {
	var names []string
	for _, piece := range pieces {
		names = append(names, fmt.Sprintf("%s%d/%d", piece.GetWhole(), piece.GetIndex(), piece.GetCount()))
	}
	return names
}

func expect(t *testing.T, got []*messages.Piece, want ...string) {
	t.Helper()
	if !slices.Equal(describe(got), want) {
		t.Errorf("sent %q, want %q", describe(got), want)
	}
}

func TestRoundTrip_AnySize(t *testing.T) {
	for _, size := range []int{0, 1, Size - 1, Size, Size + 1, 2 * Size, window*Size + 1, 40 * Size} {
		t.Run(fmt.Sprint(size, " bytes"), func(t *testing.T) {
			var out Outbox
			var in Inbox
			chunks := put(t, &out, "a", size)
			for len(chunks) > 0 {
				piece := chunks[0]
				message, err := in.Add(piece, begin)
				chunks = append(chunks[1:], out.Taken("a", piece.GetIndex())...)
				if err != nil || (message != nil) != (len(chunks) == 0) {
					t.Fatalf("piece %d of %d: %d bytes (%v)", piece.GetIndex(), piece.GetCount(), len(message), err)
				}
				if message != nil && !bytes.Equal(message, dataOf("a", size)) {
					t.Error("what arrived is not what was sent")
				}
			}
			if !out.Empty() || !in.Empty() || out.size.Total() != 0 || out.inFlight != 0 || in.size != 0 {
				t.Errorf("state remains: %+v and %+v", out, in)
			}
		})
	}
}

func TestOutbox_AcknowledgementsAdvanceWindow(t *testing.T) {
	var out Outbox
	if chunks := put(t, &out, "a", 20*Size); len(chunks) != window || chunks[window-1].GetIndex() != window-1 {
		t.Fatalf("sent %q", describe(chunks))
	}
	expect(t, put(t, &out, "b", 1))
	expect(t, out.Taken("a", 3), "a16/20")
	expect(t, out.Taken("a", 3))  // duplicate
	expect(t, out.Taken("a", 19)) // not sent yet
	expect(t, out.Taken("c", 0))
	for index := range uint32(3) {
		expect(t, out.Taken("a", index), fmt.Sprintf("a%d/20", 17+index))
	}
	expect(t, out.Taken("a", 19), "b0/1")
}

// all is a Sweep predicate that keeps every message.
func all(string) bool { return true }

func TestOutbox_AbandonedMessageFreesWindow(t *testing.T) {
	for name, giveUp := range map[string]func(o *Outbox) []*messages.Piece{
		"dropped":                       func(o *Outbox) []*messages.Piece { return o.Drop("a") },
		"not wanted":                    func(o *Outbox) []*messages.Piece { return o.Sweep(func(name string) bool { return name != "a" }) },
		"lost in transit":               func(o *Outbox) []*messages.Piece { o.Sweep(all); return o.Sweep(all) },
		"replaced by a smaller message": func(o *Outbox) []*messages.Piece { pieces, _ := o.Put("a", nil); return pieces[:1] },
	} {
		t.Run(name, func(t *testing.T) {
			var out Outbox
			put(t, &out, "a", 20*Size)
			put(t, &out, "b", 1)
			expect(t, giveUp(&out), "b0/1")
			out.Drop("a")
			if out.inFlight != 1 || out.size.Total() != 1 || !slices.Equal(out.Leaving(), []string{"b"}) {
				t.Errorf("state remains: %+v", out)
			}
			expect(t, out.Taken("a", 0)) // too late
			expect(t, out.Taken("b", 0))
			if !out.Empty() || out.inFlight != 0 || out.size.Total() != 0 {
				t.Errorf("state remains: %+v", out)
			}
		})
	}
}

func TestOutbox_SweepKeepsProgressingAndQueuedMessages(t *testing.T) {
	var out Outbox
	put(t, &out, "a", 20*Size)
	put(t, &out, "b", 1)
	for index := range uint32(4) {
		out.Sweep(all)
		out.Taken("a", index)
	}
	if !slices.Equal(out.Leaving(), []string{"a", "b"}) {
		t.Errorf("queued = %q", out.Leaving())
	}
}

func TestOutbox_LimitsQueuedBytes(t *testing.T) {
	var out Outbox
	half := make([]byte, maxOutboxBytes/2)
	for _, name := range []string{"a", "b", "b"} { // the second b replaces the first
		if _, err := out.Put(name, half); err != nil {
			t.Fatal(err)
		}
	}
	_, err := out.Put("c", []byte{1})
	if failure.KindOf(err) != failure.KindBusy {
		t.Errorf("got %v", err)
	}
	if _, err := out.Put("b", append(half, 1)); failure.KindOf(err) != failure.KindBusy || !slices.Equal(out.Leaving(), []string{"a", "b"}) {
		t.Errorf("got %v, and %q are still queued", err, out.Leaving())
	}
}

func TestInbox_RejectsInvalidChunks(t *testing.T) {
	for name, piece := range map[string]*messages.Piece{
		"zero count":         {Whole: "b"},
		"index out of range": {Whole: "b", Index: 2, Count: 2},
		"too many chunks":    {Whole: "b", Count: maxChunks + 1},
		"too large":          {Whole: "b", Count: 1, Data: make([]byte, Size+1)},
		"count changed":      {Whole: "a", Index: 1, Count: 3},
	} {
		t.Run(name, func(t *testing.T) {
			var in Inbox
			if message, err := in.Add(&messages.Piece{Whole: "a", Count: 2, Data: []byte("a")}, begin); message != nil || err != nil {
				t.Fatal(message, err)
			}
			if message, err := in.Add(piece, begin); message != nil || err == nil {
				t.Errorf("got %q, %v", message, err)
			}
			if message, err := in.Add(&messages.Piece{Whole: "a", Index: 1, Count: 2, Data: []byte("b")}, begin); string(message) != "ab" || err != nil {
				t.Errorf("the earlier message is %q, %v", message, err)
			}
			if !in.Empty() || in.size != 0 {
				t.Errorf("state remains: %+v", in)
			}
		})
	}
}

func TestInbox_LimitsAndExpiresIncompleteMessages(t *testing.T) {
	var in Inbox
	var err error
	for at := 0; err == nil; at++ {
		if at > maxIncomplete {
			t.Fatal("the number of messages is not limited")
		}
		_, err = in.Add(&messages.Piece{Whole: fmt.Sprint(at), Count: 2}, begin)
	}
	in.Sweep(begin.Add(idleTimeout))
	if len(in.pending) != maxIncomplete {
		t.Errorf("%d are kept", len(in.pending))
	}
	in.Sweep(begin.Add(idleTimeout + 1))
	if !in.Empty() {
		t.Errorf("%d are kept", len(in.pending))
	}
	data := make([]byte, Size)
	for err, at := error(nil), uint32(0); err == nil; at++ {
		if at > maxChunks {
			t.Fatal("the size is not limited")
		}
		_, err = in.Add(&messages.Piece{Whole: fmt.Sprint(at % 2), Index: at / 2, Count: maxChunks, Data: data}, begin)
	}
	if in.size > maxInboxBytes {
		t.Errorf("%d bytes are kept", in.size)
	}
}

// network holds the messages in flight between an outbox and an inbox.
type network struct {
	t      *rapid.T
	out    Outbox
	in     Inbox
	pieces []*messages.Piece
	acks   []*messages.PieceTaken
	// data holds each message by name, and arrived counts its deliveries.
	data    map[string][]byte
	arrived map[string]int
}

func (n *network) send(pieces []*messages.Piece) {
	for _, piece := range pieces {
		if len(piece.GetData()) > Size {
			n.t.Fatalf("a piece has %d bytes", len(piece.GetData()))
		}
	}
	n.pieces = append(n.pieces, pieces...)
}

func (n *network) put(name string) {
	pieces, err := n.out.Put(name, n.data[name])
	if err != nil {
		n.t.Fatal(err)
	}
	n.send(pieces)
}

// deliver delivers one chunk or acknowledgement. If twice is true, a copy stays in flight.
func (n *network) deliver(at int, twice bool) {
	if at < len(n.pieces) {
		piece := n.pieces[at]
		if !twice {
			n.pieces = slices.Delete(n.pieces, at, at+1)
		}
		n.acks = append(n.acks, &messages.PieceTaken{Whole: piece.GetWhole(), Index: piece.GetIndex()})
		message, err := n.in.Add(piece, begin)
		if err != nil {
			n.t.Fatal(err)
		}
		if message != nil {
			if !bytes.Equal(message, n.data[piece.GetWhole()]) {
				n.t.Fatalf("%s was corrupted", piece.GetWhole())
			}
			n.arrived[piece.GetWhole()]++
		}
		return
	}
	at -= len(n.pieces)
	taken := n.acks[at]
	if !twice {
		n.acks = slices.Delete(n.acks, at, at+1)
	}
	n.send(n.out.Taken(taken.GetWhole(), taken.GetIndex()))
}

// check verifies the counters of the outbox and the inbox.
func (n *network) check() {
	inFlight, held := 0, 0
	for _, message := range n.out.pending {
		inFlight += len(message.unacked)
		held += len(message.data)
	}
	if inFlight != n.out.inFlight || inFlight > window || inFlight < 0 || held != n.out.size.Total() {
		n.t.Fatalf("%d pieces (counted %d) and %d bytes (counted %d) are in flight", inFlight, n.out.inFlight, held, n.out.size.Total())
	}
	if waits := slices.ContainsFunc(n.out.pending, func(w *outgoing) bool { return w.next < w.count }); waits && inFlight < window {
		n.t.Fatalf("pieces wait although only %d are in flight", inFlight)
	}
	kept := 0
	for _, message := range n.in.pending {
		for _, part := range message.pieces {
			kept += len(part)
		}
	}
	if kept != n.in.size {
		n.t.Fatalf("%d bytes are kept (counted %d)", kept, n.in.size)
	}
}

// Chunks and acknowledgements are lost, duplicated and reordered, and messages are abandoned.
func TestRoundTrip_NoCorruptionOnUnreliableNetwork(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		n := &network{t: r, data: map[string][]byte{}, arrived: map[string]int{}}
		names := []string{"a", "b", "c"}
		for _, name := range names {
			n.data[name] = dataOf(name, rapid.IntRange(0, 12*Size).Draw(r, "size"))
		}
		for range rapid.IntRange(1, 80).Draw(r, "steps") {
			inFlight := len(n.pieces) + len(n.acks)
			what := rapid.SampledFrom([]string{"put", "drop", "sweep", "lose", "deliver", "deliver", "deliver", "repeat"}).Draw(r, "what")
			name := rapid.SampledFrom(names).Draw(r, "name")
			switch {
			case what == "put":
				n.put(name)
			case what == "drop":
				n.send(n.out.Drop(name))
			case what == "sweep":
				n.send(n.out.Sweep(func(one string) bool { return one != name }))
			case inFlight == 0:
			default:
				at := rapid.IntRange(0, inFlight-1).Draw(r, "at")
				if what == "lose" && at < len(n.pieces) {
					n.pieces = slices.Delete(n.pieces, at, at+1)
				} else if what == "lose" {
					n.acks = slices.Delete(n.acks, at-len(n.pieces), at-len(n.pieces)+1)
				} else {
					n.deliver(at, what == "repeat")
				}
			}
			n.check()
		}
		// On a healthy network, resent messages arrive.
		n.pieces, n.acks = nil, nil
		for _, name := range names {
			clear(n.arrived)
			n.put(name)
			// Lost chunks may fill the window until two sweeps have passed.
			for range 3 {
				for len(n.pieces)+len(n.acks) > 0 {
					n.deliver(0, false)
					n.check()
				}
				n.send(n.out.Sweep(all))
			}
			if n.arrived[name] != 1 {
				r.Fatalf("%s arrived %d times", name, n.arrived[name])
			}
		}
		if !n.out.Empty() {
			r.Fatalf("%q are still queued", n.out.Leaving())
		}
	})
}

// Arbitrary chunks must keep the inbox's accounting consistent.
func FuzzInbox(f *testing.F) {
	f.Add([]byte{0, 0, 2, 1, 0, 1, 2, 3})
	f.Add([]byte{1, 0, 1, 0, 1, 0, 1, 0, 0, 3, 9, 1})
	f.Fuzz(func(t *testing.T, script []byte) {
		var in Inbox
		now := begin
		for len(script) >= 4 {
			name, index, count, size := script[0], uint32(script[1]), uint32(script[2]), int(script[3])
			script = script[4:]
			if count == 255 {
				count = 1 << 31
			}
			size = min(size, len(script))
			message, err := in.Add(&messages.Piece{Whole: fmt.Sprint(name % 4), Index: index, Count: count, Data: script[:size]}, now)
			if message != nil && err != nil {
				t.Fatalf("%d bytes came with %v", len(message), err)
			}
			script = script[size:]
			now = now.Add(time.Duration(name) * time.Second / 4)
			in.Sweep(now)
			held := 0
			for _, one := range in.pending {
				held += one.size
				if one.received >= len(one.pieces) || now.Sub(one.last) > idleTimeout {
					t.Fatalf("complete or expired message remains: %+v", one)
				}
			}
			if held != in.size || len(in.pending) > 4 {
				t.Fatalf("%d bytes of %d messages are kept, counted are %d", held, len(in.pending), in.size)
			}
		}
	})
}

func TestOutbox_TenantsShareWindowAndQueue(t *testing.T) {
	var out Outbox
	data := make([]byte, 20*Size)
	var err error
	for i := 0; err == nil; i++ {
		_, err = out.PutFor("noisy", fmt.Sprint("n", i), data)
	}
	if _, err := out.PutFor("quiet", "q", data); err != nil {
		t.Fatal(err)
	}
	expect(t, out.Taken("n0", 0), "q0/20")
	expect(t, out.Taken("n0", 1), "n016/20")
	expect(t, out.Taken("n0", 2), "q1/20")
}

func TestOutbox_ResendsOnlyChunksThatSeemLost(t *testing.T) {
	var out Outbox
	put(t, &out, "a", 4*Size)
	expect(t, out.Resend(all)) // just sent
	out.Taken("a", 0)
	expect(t, out.Resend(all)) // slow, but in order
	out.Taken("a", 2)
	expect(t, out.Resend(all), "a1/4")         // overtaken
	expect(t, out.Resend(all), "a1/4", "a3/4") // nothing arrives
	expect(t, out.Resend(func(string) bool { return false }))
}
