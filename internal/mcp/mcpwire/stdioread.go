package mcpwire

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"slices"

	"go.uber.org/zap"
)

// lineEdge is how many bytes are kept from each end of a line that exceeds the size limit. They are searched for a
// JSON-RPC ID, to find the request that the line responds to.
const lineEdge = 1 << 10

// readLine returns the next line without its newline, and a nil end. If the line is longer than limit(), readLine
// discards its middle, and returns its first lineEdge bytes in line and its last lineEdge bytes in end.
func readLine(r *bufio.Reader, limit func() int64) (line, end []byte, err error) {
	for {
		part, err := r.ReadSlice('\n')
		part = bytes.TrimSuffix(part, []byte{'\n'})
		if end != nil {
			end = append(end, part...)
			end = slices.Delete(end, 0, max(0, len(end)-lineEdge))
		} else {
			line = append(line, part...)
			if int64(len(line)) > limit() {
				edge := min(len(line), lineEdge)
				end = bytes.Clone(line[len(line)-edge:])
				line = bytes.Clone(line[:edge])
			}
		}
		if !errors.Is(err, bufio.ErrBufferFull) {
			return line, end, err
		}
	}
}

func (s *stdio) readLoop(output io.Reader) {
	defer close(s.drained)
	defer s.stop(errPipeClosed)
	warned := false
	for reader := bufio.NewReaderSize(output, chunk); ; {
		line, end, err := readLine(reader, s.responseLimit)
		if end != nil {
			s.respond(oversizedResponse(line, end), outcome{fault: s.tooLarge(s.responseLimit(), nil)})
		} else if !s.receiveLine(line) && !warned {
			warned = true
			s.Logger.Info("skipping output of a stdio server that is not JSON-RPC", zap.String("server", s.Server))
		}
		s.shared.next(nil)
		if err != nil {
			return
		}
	}
}

// receiveLine decodes one line of the process's output and dispatches the messages in it. It skips text before the
// first "{", such as a byte order mark or a log entry without a newline. It returns false if the line is neither blank
// nor decodable.
func (s *stdio) receiveLine(line []byte) bool {
	line = bytes.TrimSpace(line)
	if len(line) == 0 || decodeInbound(line, s.receive) == nil {
		return true
	}
	start := bytes.IndexByte(line, '{')
	return start > 0 && decodeInbound(line[start:], s.receive) == nil
}

func (s *stdio) receive(m *inbound) {
	switch {
	case s.inbox.deliver(m, nil, s.post, s.redactor):
	case m.isRequest():
		s.respondByDefault(m, s.post)
	case m.method != "":
		s.listener.notify(m.method, m.params)
	case m.fault != nil:
		s.redactor().serverError(m.fault)
		s.respond(m, outcome{fault: s.rpcFault(m.fault)})
	case m.result != nil:
		s.respond(m, outcome{reply: &Reply{Result: m.result}})
	case m.nonRPCError:
		s.respond(m, outcome{fault: s.malformed("returned an error that is not valid JSON-RPC", nil)})
	}
}

// respond passes the outcome f to the pending request whose ID the message m carries. It does nothing if there is no
// such request.
func (s *stdio) respond(m *inbound, f outcome) {
	if id, ok := m.numericID(); ok {
		if response := s.take(id); response != nil {
			s.shared.next(f.reply)
			response <- f
		}
	}
}

func (s *stdio) post(ctx context.Context, body []byte) *Fault { return s.send(ctx, body, 0, nil) }
