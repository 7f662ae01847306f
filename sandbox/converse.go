package sandbox

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"
)

const (
	// MostOpen is the maximum number of in-flight calls per program. Further calls wait.
	MostOpen = 64
	// maxArgumentBytes limits the arguments of one call.
	maxArgumentBytes = 1 << 20
	// maxNameBytes limits the tool name of one call.
	maxNameBytes = 1 << 10
	// maxCallBytes limits the whole frame of one call.
	maxCallBytes = maxArgumentBytes + 64<<10
	// maxUnwritten is how many bytes of answers may be queued before AwaitRoom blocks.
	maxUnwritten = 16 << 20
	// maxEscapeFactor is how much JSON escaping can expand text.
	maxEscapeFactor = 6
)

// Absent reports that the interpreter exited before it was ready.
type Absent struct{ cause error }

func (a *Absent) Error() string { return "the interpreter did not start" }

// Unwrap returns the read error.
func (a *Absent) Unwrap() error { return a.cause }

// Gone reports that the interpreter exited before the program finished.
type Gone struct{ cause error }

func (g *Gone) Error() string { return "the interpreter exited before the program finished" }

// Unwrap returns the read error.
func (g *Gone) Unwrap() error { return g.cause }

func newConversation(conn io.ReadWriteCloser, limits Limits, ask func(Call)) *conversation {
	c := &conversation{
		conn:    conn,
		limits:  limits,
		ask:     ask,
		lines:   bufio.NewReaderSize(conn, 64<<10),
		answers: make(chan []byte, MostOpen),
		hold:    make(chan struct{}, 1),
		open:    map[int]bool{},
	}
	c.written.L = &c.mu
	return c
}

func (c *conversation) run(ctx context.Context, program Program) (Result, error) {
	var writing sync.WaitGroup
	defer writing.Wait()
	defer func() { _ = c.conn.Close() }()
	first, err := c.next()
	if err == nil && !first.Ready {
		err = errFrame
	}
	if err != nil {
		return Result{}, &Absent{err}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	writing.Go(func() { c.write(ctx, program) })
	return c.listen(ctx, program.Idle)
}

type conversation struct {
	conn   io.WriteCloser
	limits Limits
	ask    func(Call)
	lines  *bufio.Reader
	// answers queues the results to write. It has capacity for all open calls.
	answers chan []byte
	// hold has an element if the interpreter has yet to be told to stop its timers.
	hold chan struct{}
	// idleAt is the sum of the calls and answers at the latest report that the program is idle.
	idleAt int
	// received is the number of bytes read, and count is the number of calls.
	received int64
	count    int
	// files is nil if the program has no FilesDir. lastChange is the number of the latest call with a change, and saved
	// is the size of all changes.
	files      *Files
	lastChange int
	saved      int64
	// copyErr is why an initial file could not be read. It is valid once run has returned.
	copyErr error

	mu sync.Mutex
	// open holds the calls without a result, and queued counts the results in answers. Their sum never exceeds
	// MostOpen.
	open   map[int]bool
	queued int
	done   bool
	// results counts the bytes of all results.
	results int64
	// unwritten counts the bytes of queued answers. written is signalled when unwritten decreases or done is
	// set.
	unwritten int
	written   sync.Cond
}

// listen handles the interpreter's frames until the program finishes.
func (c *conversation) listen(ctx context.Context, idle func(answers int)) (Result, error) {
	defer c.finish()
	for {
		received, err := c.next()
		switch {
		case errors.Is(err, errTooLong):
			return Result{Limit: LimitOutput}, nil
		case errors.Is(err, errFrame):
			return protocolViolation(err), nil
		case err != nil && c.resultsExceeded():
			return Result{Limit: LimitResults}, nil
		case err != nil:
			return Result{}, &Gone{err}
		case received.End != nil:
			return Result{
				Value:      received.End.Value,
				Traceback:  received.End.Traceback,
				Limit:      received.End.Limit,
				Unsaved:    received.End.Unsaved,
				Discarded:  received.End.Discarded,
				TaskFailed: received.End.TaskFailed,
			}, nil
		case received.Idle != nil:
			c.onIdle(*received.Idle, idle)
			continue
		case received.Call == nil:
			return protocolViolation(errors.New("duplicate ready frame")), nil
		}
		var change *Change
		if sent := received.Change; sent != nil {
			var ended Result
			if change, ended, err = c.readChange(ctx, *received.Call, *sent); change == nil {
				return ended, err
			}
		}
		if ended := c.onCall(*received.Call, received, change); ended != nil {
			return *ended, nil
		}
	}
}

// onIdle passes on a report that the program is idle. A program could flood the host with forged reports, so at most one
// follows each call or answer.
func (c *conversation) onIdle(answers int, idle func(answers int)) {
	if idle != nil && answers <= c.count && c.count+answers > c.idleAt {
		c.idleAt = c.count + answers
		idle(answers)
	}
}

func (c *conversation) stopTimers() {
	select {
	case c.hold <- struct{}{}:
	default:
	}
}

func protocolViolation(err error) Result {
	return Result{Died: "the program violated the sandbox protocol: " + err.Error()}
}

// onCall forwards call n to the host, or returns the Result that terminates the program.
func (c *conversation) onCall(n int, call frame, change *Change) *Result {
	c.count++
	var ended Result
	switch {
	case n != c.count:
		ended = protocolViolation(fmt.Errorf("expected call number %d, got %d", c.count, n))
	case c.count > c.limits.Calls:
		ended = Result{Limit: LimitCalls}
	case c.received > c.limits.Arguments:
		ended = Result{Limit: LimitArguments}
	case len(call.Arguments) > maxArgumentBytes || len(call.Name) > maxNameBytes:
		ended = protocolViolation(errors.New("a call's name or arguments are too long"))
	case !c.tryOpen(n):
		ended = protocolViolation(fmt.Errorf("more than %d calls are in flight", MostOpen))
	default:
		c.ask(Call{
			N:         n,
			Name:      call.Name,
			Arguments: call.Arguments,
			Change:    change,
			Abandoned: call.Abandoned,
			Hold:      c.stopTimers,
			AwaitRoom: c.awaitRoom,
			Answer:    func(answer Answer) { c.answer(n, answer) },
		})
		return nil
	}
	return &ended
}

func (c *conversation) tryOpen(n int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.open)+c.queued >= MostOpen {
		return false
	}
	c.open[n] = true
	return true
}

// answerFrame is the wire form of an [Answer]. The number comes first, so that the interpreter can find it in
// a frame that it cannot parse.
type answerFrame struct {
	N     int             `json:"answer"`
	Kind  string          `json:"kind,omitempty"`
	Value json.RawMessage `json:"value,omitempty"`
	Text  string          `json:"text"`
	At    int64           `json:"at,omitempty"`
	// RetryAfter is in seconds.
	RetryAfter float64 `json:"retry_after,omitempty"`
}

// milliseconds returns a Unix time that every store keeps unchanged, or 0 for the zero time.
func milliseconds(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMilli()
}

// answer queues a result. It never blocks, because the queue has capacity for every open call.
func (c *conversation) answer(n int, answer Answer) {
	reply := answerFrame{N: n, Kind: answer.Kind, Text: answer.Text, At: milliseconds(answer.At), RetryAfter: answer.RetryAfter.Seconds()}
	if answer.Kind == "" {
		reply.Value = answer.Structured
	}
	line, err := json.Marshal(reply)
	if err != nil { // the structured content is not valid JSON
		line, _ = json.Marshal(answerFrame{N: n, Text: answer.Text, At: reply.At})
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.done || !c.open[n] {
		return
	}
	delete(c.open, n)
	c.results += int64(len(line))
	if c.results > c.limits.Results {
		c.done = true
		_ = c.conn.Close() // listen detects the close
		return
	}
	c.queued++
	c.unwritten += len(line) + 1
	c.answers <- append(line, '\n')
}

func (c *conversation) awaitRoom() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.unwritten > maxUnwritten && !c.done {
		c.written.Wait()
	}
}

func (c *conversation) resultsExceeded() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.results > c.limits.Results
}

func (c *conversation) finish() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.done = true
	c.written.Broadcast()
}

// programFrame is the wire form of a [Program] and its limits.
type programFrame struct {
	Code              string         `json:"code"`
	Bindings          []string       `json:"bindings"`
	MostOpen          int            `json:"most_open"`
	Arguments         int            `json:"largest_arguments"`
	Start             int64          `json:"start,omitempty"`
	Seed              uint64         `json:"seed,omitempty"`
	PackageDefaults   bool           `json:"package_defaults,omitempty"`
	GlobalFloatFormat bool           `json:"global_float_format,omitempty"`
	PackagePrecision  bool           `json:"package_precision,omitempty"`
	ReportsIdle       bool           `json:"reports_idle,omitempty"`
	Files             *filesFrame    `json:"files,omitempty"`
	Limits            map[string]any `json:"limits"`
}

// write sends the program and then each result. A failed write means that the interpreter has exited, which
// listen detects too.
func (c *conversation) write(ctx context.Context, program Program) {
	defer c.finish()
	line, err := json.Marshal(programFrame{
		Code:              program.Code,
		Bindings:          append([]string{}, program.Bindings...),
		MostOpen:          MostOpen,
		Arguments:         maxArgumentBytes,
		Start:             milliseconds(program.Start),
		Seed:              program.Seed,
		PackageDefaults:   program.PackageDefaults,
		GlobalFloatFormat: program.GlobalFloatFormat,
		PackagePrecision:  program.PackagePrecision,
		ReportsIdle:       program.Idle != nil,
		Files:             c.filesFrame(),
		Limits: map[string]any{
			"cpu":       int64((c.limits.CPU + time.Second - 1) / time.Second),
			"memory":    c.limits.Memory,
			"disk":      c.limits.Disk,
			"processes": c.limits.Processes,
			"files":     c.limits.Files,
		},
	})
	if err != nil {
		return
	}
	if _, err := c.conn.Write(append(line, '\n')); err != nil || !c.writeFiles(ctx) {
		return
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.hold:
			if _, err := io.WriteString(c.conn, `{"hold":true}`+"\n"); err != nil {
				return
			}
		case answer := <-c.answers:
			c.mu.Lock()
			c.queued--
			c.unwritten -= len(answer)
			c.written.Broadcast()
			c.mu.Unlock()
			if _, err := c.conn.Write(answer); err != nil {
				return
			}
		}
	}
}

var errTooLong = errors.New("frame exceeds the output limit")

// next reads one frame.
func (c *conversation) next() (frame, error) {
	var line []byte
	limit := max(maxCallBytes, maxEscapeFactor*c.limits.Output)
	for {
		piece, err := c.lines.ReadSlice('\n')
		line = append(line, piece...)
		c.received += int64(len(piece))
		switch {
		case int64(len(line)) > limit:
			return frame{}, errTooLong
		case errors.Is(err, bufio.ErrBufferFull):
			continue
		case err != nil:
			return frame{}, err
		}
		return parseFrame(line)
	}
}
