package sandbox

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"unicode/utf8"
)

// frame is a message from the interpreter. Exactly one of Ready, Call, Idle and End is set.
type frame struct {
	Ready bool `json:"ready"`
	// Call is the number of a call, which has either a Name and Arguments, or a Change.
	Call      *int            `json:"call"`
	Name      string          `json:"name"`
	Arguments json.RawMessage `json:"arguments"`
	Change    *changeFrame    `json:"change"`
	Abandoned int             `json:"abandoned"`
	// Idle is the argument of [Program.Idle].
	Idle *int      `json:"idle"`
	End  *endFrame `json:"end"`
}

// changeFrame is the wire form of a [Change]. Size bytes of content follow the frame.
type changeFrame struct {
	Path    string `json:"path"`
	Size    int64  `json:"size"`
	Deleted bool   `json:"deleted"`
	Base    string `json:"base"`
}

type endFrame struct {
	Value      json.RawMessage `json:"value"`
	Traceback  string          `json:"traceback"`
	Limit      Limit           `json:"limit"`
	Unsaved    []string        `json:"unsaved"`
	Discarded  []string        `json:"discarded"`
	TaskFailed bool            `json:"task_failed"`
}

var errFrame = errors.New("invalid frame")

// parseFrame parses one line. It rejects anything that [Interpreter] would not send.
func parseFrame(line []byte) (frame, error) {
	var read frame
	if !utf8.Valid(line) {
		return frame{}, errFrame
	}
	decoder := json.NewDecoder(bytes.NewReader(line))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&read); err != nil || !read.valid() {
		return frame{}, errFrame
	}
	if _, err := decoder.Token(); !errors.Is(err, io.EOF) {
		return frame{}, errFrame
	}
	return read, nil
}

func (f *frame) valid() bool {
	switch {
	case f.Call == nil && f.Change != nil:
		return false
	case f.Idle != nil:
		return !f.Ready && f.Call == nil && f.End == nil
	case f.Call == nil && f.End == nil:
		return f.Ready
	case f.Call == nil:
		return !f.Ready && f.End.Limit.reportable()
	case f.Ready || f.End != nil:
		return false
	case f.Change != nil:
		return f.Name == "" && len(f.Arguments) == 0
	default:
		return f.Name != "" && len(f.Arguments) > 0
	}
}

// reportable reports whether l is empty or a limit that only the interpreter can observe.
func (l Limit) reportable() bool {
	return l == "" || l == LimitMemory || l == LimitProcesses || l == LimitFiles || l == LimitDisk
}
