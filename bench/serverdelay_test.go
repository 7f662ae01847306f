package bench_test

import (
	"slices"
	"sync"
	"testing"
	"time"
)

// textMark says that a party had sent or received a message's streamed text up to a length, in bytes, at a time.
type textMark struct {
	length int
	at     time.Time
}

// textDelays measures the time from the model's write of each delta until the client has read it. The model and the
// client are in this process, so they share a clock.
type textDelays struct {
	// isOn must be set before the first chat. Without it nothing is stored, because most groups never take the delays.
	isOn bool

	mu sync.Mutex
	// sent holds the deltas of the messages in flight. A key's turn is 0.
	sent     map[jobStep][]textMark
	measured []time.Duration
}

// addResponse stores when the model wrote each delta of a response. The lengths count from the response's start.
func (d *textDelays) addResponse(step jobStep, deltas []textMark) {
	if !d.isOn {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	step.turn = 0
	earlier := 0
	if marks := d.sent[step]; len(marks) > 0 {
		earlier = marks[len(marks)-1].length
	}
	if d.sent == nil {
		d.sent = map[jobStep][]textMark{}
	}
	for _, delta := range deltas {
		d.sent[step] = append(d.sent[step], textMark{earlier + delta.length, delta.at})
	}
}

// addReply measures the deltas of a finished message. A server may join several deltas in one event, and then each of
// them counts with its own delay.
func (d *textDelays) addReply(message jobStep, events []textMark) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, delta := range d.sent[message] {
		for len(events) > 0 && events[0].length < delta.length {
			events = events[1:]
		}
		if len(events) > 0 {
			d.measured = append(d.measured, events[0].at.Sub(delta.at))
		}
	}
	delete(d.sent, message)
}

// take returns the median and the 99th percentile of the delays since its last call.
func (d *textDelays) take() (p50, p99 time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delays := d.measured
	d.measured = nil
	slices.Sort(delays)
	return delays[len(delays)/2], delays[len(delays)*99/100]
}

func TestTextDelays_CountEachDeltaOfAJoinedEvent(t *testing.T) {
	at := func(length int, millisecond int64) textMark { return textMark{length, time.UnixMilli(millisecond)} }
	delays := textDelays{isOn: true}
	delays.addResponse(jobStep{chat: 1}, []textMark{at(4, 0), at(6, 10), at(9, 20)})
	delays.addResponse(jobStep{chat: 2}, []textMark{at(4, 1)})
	delays.addResponse(jobStep{chat: 1, turn: 1}, []textMark{at(3, 50)})
	delays.addReply(jobStep{chat: 1}, []textMark{at(4, 1), at(9, 25), at(12, 52)})
	want := []time.Duration{time.Millisecond, 15 * time.Millisecond, 5 * time.Millisecond, 2 * time.Millisecond}
	if !slices.Equal(delays.measured, want) {
		t.Errorf("got %v, want %v", delays.measured, want)
	}
}
