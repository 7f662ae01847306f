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
	// largestArguments bounds the arguments of one call, in bytes.
	largestArguments = 1 << 20
	// largestName bounds the name of one, in bytes.
	largestName = 1 << 10
	// largestCall bounds the frame of one call: its arguments, its name and its braces.
	largestCall = largestArguments + 64<<10
	// maxUnwritten is how many bytes of answers may be queued before AwaitRoom blocks.
	maxUnwritten = 16 << 20
	// escaped is how much longer a text may be in JSON.
	escaped = 6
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

// Converse runs the host side of the sandbox protocol until the program finishes, exceeds a
// protocol limit or violates the protocol, and then closes conn. To cancel it, close conn or
// kill the interpreter. The error is an [*Absent] or a [*Gone].
func Converse(conn io.ReadWriteCloser, program Program, limits Limits, ask func(Call)) (Result, error) {
	c := &conversation{
		conn: conn, limits: limits, ask: ask,
		lines: bufio.NewReaderSize(conn, 64<<10), answers: make(chan []byte, MostOpen),
		open: map[int]bool{},
	}
	c.written.L = &c.mu
	var writing sync.WaitGroup
	defer writing.Wait()
	defer func() { _ = conn.Close() }()
	first, err := c.next()
	if err == nil && !first.Ready {
		err = errFrame
	}
	if err != nil {
		return Result{}, &Absent{err}
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	writing.Go(func() { c.write(ctx, program) })
	return c.listen()
}

type conversation struct {
	conn   io.WriteCloser
	limits Limits
	ask    func(Call)
	lines  *bufio.Reader
	// answers is those that wait to be written; there is room for all that are open.
	answers chan []byte
	// heard is how many bytes have come, count how many calls.
	heard int64
	count int

	mu sync.Mutex
	// open is the calls that have no answer yet. queued counts the answers that are not
	// being written yet; the two together are never more than MostOpen.
	open   map[int]bool
	queued int
	over   bool
	// results is how many bytes of answers there were.
	results int64
	// unwritten counts the bytes of queued answers. written is signalled when it falls or over is set.
	unwritten int
	written   sync.Cond
}

// listen takes what the interpreter says, to its end.
func (c *conversation) listen() (Result, error) {
	defer c.finish()
	for {
		said, err := c.next()
		switch {
		case errors.Is(err, errTooLong):
			return Result{Limit: LimitOutput}, nil
		case errors.Is(err, errFrame):
			return broken(err), nil
		case err != nil && c.answeredTooMuch():
			return Result{Limit: LimitResults}, nil
		case err != nil:
			return Result{}, &Gone{err}
		case said.End != nil:
			return Result{Value: said.End.Value, Traceback: said.End.Traceback, Limit: said.End.Limit}, nil
		case said.Call == nil:
			return broken(errors.New("duplicate ready frame")), nil
		}
		if ended := c.onCall(*said.Call); ended != nil {
			return *ended, nil
		}
	}
}

func broken(err error) Result {
	return Result{Died: "the program violated the sandbox protocol: " + err.Error()}
}

// onCall passes a call on, or says what it ends the program with.
func (c *conversation) onCall(call calling) *Result {
	c.count++
	var ended Result
	switch {
	case call.N != c.count:
		ended = broken(fmt.Errorf("expected call number %d, got %d", c.count, call.N))
	case c.count > c.limits.Calls:
		ended = Result{Limit: LimitCalls}
	case c.heard > c.limits.Arguments:
		ended = Result{Limit: LimitArguments}
	case len(call.Arguments) > largestArguments || len(call.Name) > largestName:
		ended = broken(errors.New("a call's name or arguments are too long"))
	case !c.opens(call.N):
		ended = broken(fmt.Errorf("more than %d calls are in flight", MostOpen))
	default:
		c.ask(Call{N: call.N, Name: call.Name, Arguments: call.Arguments, AwaitRoom: c.awaitRoom, Answer: func(answer Answer) { c.answer(call.N, answer) }})
		return nil
	}
	return &ended
}

func (c *conversation) opens(n int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.open)+c.queued >= MostOpen {
		return false
	}
	c.open[n] = true
	return true
}

// answering is an answer as it is sent. The interpreter finds the number in front of one
// that it cannot read.
type answering struct {
	N     int             `json:"answer"`
	Kind  string          `json:"kind,omitempty"`
	Value json.RawMessage `json:"value,omitempty"`
	Text  string          `json:"text"`
}

// answer queues an answer; the queue has room for every call that is open.
func (c *conversation) answer(n int, answer Answer) {
	told := answering{N: n, Kind: answer.Kind, Text: answer.Text}
	if answer.Kind == "" {
		told.Value = answer.Structured
	}
	line, err := json.Marshal(told)
	if err != nil { // structured content that is no JSON
		line, _ = json.Marshal(answering{N: n, Text: answer.Text})
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.over || !c.open[n] {
		return
	}
	delete(c.open, n)
	if c.results += int64(len(line)); c.results > c.limits.Results {
		c.over = true
		_ = c.conn.Close() // which listen sees
		return
	}
	c.queued, c.unwritten = c.queued+1, c.unwritten+len(line)+1
	c.answers <- append(line, '\n')
}

func (c *conversation) awaitRoom() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.unwritten > maxUnwritten && !c.over {
		c.written.Wait()
	}
}

func (c *conversation) answeredTooMuch() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.results > c.limits.Results
}

func (c *conversation) finish() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.over = true
	c.written.Broadcast()
}

// write sends the program, and then the answers as they come. A write that fails means
// that the interpreter is gone, which listen sees too.
func (c *conversation) write(ctx context.Context, program Program) {
	defer c.finish()
	line, err := json.Marshal(struct {
		Code      string         `json:"code"`
		Bindings  []string       `json:"bindings"`
		MostOpen  int            `json:"most_open"`
		Arguments int            `json:"largest_arguments"`
		Limits    map[string]any `json:"limits"`
	}{program.Code, append([]string{}, program.Bindings...), MostOpen, largestArguments, map[string]any{
		"cpu": int64((c.limits.CPU + time.Second - 1) / time.Second), "memory": c.limits.Memory, "disk": c.limits.Disk,
		"processes": c.limits.Processes, "files": c.limits.Files,
	}})
	if err != nil {
		return
	}
	if _, err := c.conn.Write(append(line, '\n')); err != nil {
		return
	}
	for {
		select {
		case <-ctx.Done():
			return
		case answer := <-c.answers:
			c.mu.Lock()
			c.queued, c.unwritten = c.queued-1, c.unwritten-len(answer)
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
	most := max(largestCall, escaped*c.limits.Output)
	for {
		piece, err := c.lines.ReadSlice('\n')
		line = append(line, piece...)
		c.heard += int64(len(piece))
		switch {
		case int64(len(line)) > most:
			return frame{}, errTooLong
		case errors.Is(err, bufio.ErrBufferFull):
			continue
		case err != nil:
			return frame{}, err
		}
		return parseFrame(line)
	}
}
