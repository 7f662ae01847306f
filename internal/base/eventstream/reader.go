package eventstream

import (
	"bytes"
	"io"
	"strconv"
	"time"

	"github.com/psych-systems/psych-go/internal/base/bounded"
)

// Event is one dispatched event.
type Event struct {
	// Name is the event's type, or "" for the default type "message".
	Name string
	// Data is the event's data lines, joined with LF. It is valid until the next
	// call of [Reader.Next], unless it was taken with [Reader.Take].
	Data []byte
	// Oversize means that the event exceeded [Limits.Event]; see [Limits.SkipOversize]. Data then holds only
	// its first bytes, and End its last. Otherwise End is nil.
	Oversize bool
	End      []byte
}

// Limits restricts the size of a stream and its events. Zero means no limit.
type Limits struct {
	// Event is the maximum size of an event's data, in bytes.
	Event int64
	// Changing, if not nil, is called at the start of each event's data, and its result is used as the limit
	// instead of the Event field. It lets the limit change while a long-lived stream is open.
	Changing func() int64
	// Total is the maximum size of the stream, in bytes.
	Total int64
	// SkipOversize makes the reader skip an event above the Event limit and report its first and last bytes,
	// instead of failing. On a stream that carries many responses, only one request then fails. An event that
	// exceeds the limit by more than eight times the limit still ends the stream.
	SkipOversize bool
}

const (
	// maxFieldName limits how many bytes of a field name are stored. It is large enough for a byte order mark
	// plus the longest known name, so that a longer name is not mistaken for a known one.
	maxFieldName = 12
	// maxFieldValue limits the value of fields other than data. A longer id is ignored, like an id with a NUL.
	maxFieldValue = 4096
	// oversizeEdge is how many bytes are reported from each end of a skipped event.
	oversizeEdge = 4096
	// maxSkipFactor limits the skipped bytes of an event, as a multiple of its limit.
	maxSkipFactor = 8
	// maxRetainedData limits the buffer kept between events, so that an idle stream does not retain the memory
	// of one large event.
	maxRetainedData = 16 << 10
)

var lineFeed = []byte{'\n'}

// Reader reads the events of one stream. It is not safe for concurrent use.
type Reader struct {
	source io.Reader
	limits Limits
	total  int64
	chunk  []byte // chunk[start:end] is not yet parsed
	start  int
	end    int
	err    error // the source's error, returned once the chunk is parsed

	pastBOM    bool // a byte order mark can no longer occur
	afterCR    bool // the last line ended with CR; an LF next belongs to it
	inLine     bool // the current line has at least one byte
	pastColon  bool // the current line's colon has been read
	inValue    bool // the value has started, so a space is part of it
	field      []byte
	value      []byte
	tooLong    bool // the current line's value exceeds maxFieldValue
	data       []byte
	hasData    bool // a data field was seen, even an empty one
	oversize   int64
	skipped    []byte // the last skipped bytes
	dispatched bool   // the next call must reset the event
	name       string
	id         string // of the event being read
	lastID     string // of the last event that was dispatched
	retry      time.Duration
	hasRetry   bool
}

// NewReader returns a Reader that reads source in chunks of the given size in bytes. A few hundred are enough
// for a mostly idle stream.
func NewReader(source io.Reader, chunk int, limits Limits) *Reader {
	return &Reader{source: source, limits: limits, chunk: make([]byte, max(chunk, 16))}
}

// LastEventID returns the ID from which to resume the stream: the one in effect at the last complete event, or
// "".
func (r *Reader) LastEventID() string { return r.lastID }

// Retry returns the reconnection time that the server specified, if any.
func (r *Reader) Retry() (wait time.Duration, given bool) { return r.retry, r.hasRetry }

// Next returns the next event that has data. It returns io.EOF at the end of the stream, a
// [bounded.TooLargeError] if a limit is exceeded, or the source's error.
func (r *Reader) Next() (Event, error) {
	r.endEvent()
	for {
		if r.start == r.end {
			if err := r.fill(); err != nil {
				return Event{}, err
			}
			continue
		}
		rest := r.chunk[r.start:r.end]
		if r.afterCR {
			r.afterCR = false
			if rest[0] == '\n' {
				r.start++
				continue
			}
		}
		end := lineEnd(rest)
		part := rest
		if end >= 0 {
			part = rest[:end]
		}
		r.start += len(part)
		if err := r.appendToLine(part); err != nil {
			return Event{}, err
		}
		if end < 0 {
			continue
		}
		r.afterCR = rest[end] == '\r'
		r.start++
		event, dispatched, err := r.endLine()
		if dispatched || err != nil {
			return event, err
		}
	}
}

// Take returns the last event's data and transfers its ownership to the caller.
func (r *Reader) Take() []byte {
	taken := r.data
	r.data = nil
	return taken
}

func (r *Reader) fill() error {
	if r.err != nil {
		return r.err
	}
	n, err := r.source.Read(r.chunk)
	r.start = 0
	r.end = n
	r.err = err
	r.total += int64(n)
	if r.limits.Total > 0 && r.total > r.limits.Total {
		r.err = &bounded.TooLargeError{Limit: r.limits.Total}
		return r.err
	}
	if n == 0 && err != nil {
		return err
	}
	return nil
}

// lineEnd returns the index of the first CR or LF, or -1.
func lineEnd(b []byte) int {
	lf := bytes.IndexByte(b, '\n')
	if lf >= 0 {
		b = b[:lf]
	}
	if cr := bytes.IndexByte(b, '\r'); cr >= 0 {
		return cr
	}
	return lf
}

// appendToLine parses a part of the current line.
func (r *Reader) appendToLine(part []byte) error {
	if len(part) == 0 {
		return nil
	}
	r.inLine = true
	if !r.pastColon {
		colon := bytes.IndexByte(part, ':')
		name := part
		if colon >= 0 {
			name = part[:colon]
		}
		r.field = append(r.field, name[:min(len(name), maxFieldName-len(r.field))]...)
		if colon < 0 {
			return nil
		}
		if err := r.startValue(); err != nil {
			return err
		}
		part = part[colon+1:]
	}
	if len(part) > 0 && !r.inValue {
		r.inValue = true
		if part[0] == ' ' {
			part = part[1:]
		}
	}
	switch string(r.field) {
	case "data":
		return r.addData(part)
	case "event", "id", "retry":
		if len(r.value)+len(part) > maxFieldValue {
			r.tooLong = true
			return nil
		}
		r.value = append(r.value, part...)
	}
	return nil
}

// startValue is called at a line's colon, or at the end of a line without one.
func (r *Reader) startValue() error {
	r.pastColon = true
	if !r.pastBOM {
		r.pastBOM = true
		r.field = bytes.TrimPrefix(r.field, []byte("\uFEFF"))
	}
	if string(r.field) != "data" {
		return nil
	}
	if r.hasData {
		return r.addData(lineFeed)
	}
	r.hasData = true
	if r.limits.Changing != nil {
		r.limits.Event = r.limits.Changing()
	}
	return nil
}

func (r *Reader) addData(part []byte) error {
	if r.oversize == 0 {
		grown, err := bounded.Append(r.data, part, r.limits.Event)
		if err == nil {
			r.data = grown
			return nil
		}
	}
	limit := r.limits.Event
	if !r.limits.SkipOversize {
		return &bounded.TooLargeError{Limit: limit}
	}
	r.oversize += int64(len(part))
	if r.oversize > maxSkipFactor*limit {
		return &bounded.TooLargeError{Limit: limit}
	}
	if len(r.skipped)+len(part) > 2*oversizeEdge {
		r.skipped = append(r.skipped[:0], tail(r.skipped)...)
	}
	r.skipped = append(r.skipped, tail(part)...)
	return nil
}

func tail(b []byte) []byte { return b[max(0, len(b)-oversizeEdge):] }

// endLine processes the field of a line that is complete; a blank line
// dispatches the event.
func (r *Reader) endLine() (event Event, dispatched bool, err error) {
	if !r.inLine {
		event, dispatched = r.dispatch()
		return event, dispatched, nil
	}
	if !r.pastColon {
		if err := r.startValue(); err != nil {
			return Event{}, false, err
		}
	}
	if !r.tooLong {
		switch string(r.field) {
		case "event":
			r.name = eventName(r.value)
		case "id":
			if bytes.IndexByte(r.value, 0) < 0 {
				r.id = string(r.value)
			}
		case "retry":
			r.setRetry()
		}
	}
	r.inLine = false
	r.pastColon = false
	r.inValue = false
	r.tooLong = false
	r.field = r.field[:0]
	r.value = r.value[:0]
	return Event{}, false, nil
}

func (r *Reader) dispatch() (Event, bool) {
	r.pastBOM = true
	r.lastID = r.id
	if !r.hasData {
		r.name = ""
		return Event{}, false
	}
	r.dispatched = true
	event := Event{Name: r.name, Data: r.data, Oversize: r.oversize > 0}
	if event.Oversize {
		event.End = tail(append(bytes.Clone(tail(r.data)), r.skipped...))
		event.Data = event.Data[:min(len(event.Data), oversizeEdge)]
	}
	return event, true
}

// endEvent resets the state of the last dispatched event.
func (r *Reader) endEvent() {
	if !r.dispatched {
		return
	}
	r.dispatched = false
	r.name = ""
	r.hasData = false
	r.oversize = 0
	r.skipped = nil
	if cap(r.data) > maxRetainedData {
		r.data = nil
	}
	r.data = r.data[:0]
}

// setRetry parses the reconnection time. The standard ignores a value that is not all digits.
func (r *Reader) setRetry() {
	if ms, err := strconv.ParseInt(string(r.value), 10, 40); err == nil && r.value[0] != '+' && r.value[0] != '-' {
		r.retry = time.Duration(ms) * time.Millisecond
		r.hasRetry = true
	}
}

func eventName(value []byte) string {
	switch string(value) {
	case "", "message":
		return ""
	default:
		return string(value)
	}
}
