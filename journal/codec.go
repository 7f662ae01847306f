package journal

import (
	"bytes"
	"encoding/json"
	"fmt"
	"time"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// header holds the fields that all records share.
type header struct {
	RunID string    `json:"run_id"`
	Seq   int64     `json:"seq"`
	At    time.Time `json:"at"`
	Type  Type      `json:"type"`
}

// MarshalJSON writes the record as one flat object: the common fields first,
// then the entry's own.
func (r Record) MarshalJSON() ([]byte, error) {
	if r.Entry == nil {
		return nil, fmt.Errorf("record %d of run %s has no entry", r.Seq, r.RunID)
	}
	head, err := json.Marshal(header{RunID: r.RunID, Seq: r.Seq, At: r.At, Type: r.Entry.Type()})
	if err != nil {
		return nil, err
	}
	if finished, ok := r.Entry.(ToolCallFinished); ok {
		r.Entry = finished.Rendered()
	}
	entry, err := json.Marshal(r.Entry)
	if err != nil {
		return nil, err
	}
	flat := append(head[:len(head)-1], ',')
	return append(flat, entry[1:]...), nil
}

// UnmarshalJSON decodes the output of [Record.MarshalJSON]. An unknown type is an error.
func (r *Record) UnmarshalJSON(data []byte) error {
	var head header
	if err := json.Unmarshal(data, &head); err != nil {
		return err
	}
	entry, err := decodeEntry(head.Type, data)
	if err != nil {
		return fmt.Errorf("record %d of run %s: %w", head.Seq, head.RunID, err)
	}
	*r = Record{RunID: head.RunID, Seq: head.Seq, At: head.At, Entry: entry}
	return nil
}

func decodeEntry(kind Type, data []byte) (Entry, error) {
	switch kind {
	case TypeRunStarted:
		return decode[RunStarted](data)
	case TypeTurnStarted:
		return decode[TurnStarted](data)
	case TypeModelCallFinished:
		return decode[ModelCallFinished](data)
	case TypeToolCallStarted:
		return decode[ToolCallStarted](data)
	case TypeToolCallFinished:
		var finished ToolCallFinished
		err := json.Unmarshal(data, &finished)
		return finished.Rendered(), err
	case TypeSuspended:
		return decode[Suspended](data)
	case TypeResumed:
		return decode[Resumed](data)
	case TypeCancelRequested:
		return decode[CancelRequested](data)
	case TypeRunContinued:
		return decode[RunContinued](data)
	case TypeTakeoverStarted:
		return decode[TakeoverStarted](data)
	case TypeRunFinished:
		return decode[RunFinished](data)
	case TypeContextCompacted:
		return decode[ContextCompacted](data)
	case TypeModelCallDiscarded:
		return decode[ModelCallDiscarded](data)
	case TypeOutputRejected:
		return decode[OutputRejected](data)
	case TypeChildFinished:
		return decode[ChildFinished](data)
	case TypeChildChanged:
		return decode[ChildChanged](data)
	case TypeMessageReceived:
		return decode[MessageReceived](data)
	case TypeHistoryJoined:
		return decode[HistoryJoined](data)
	case TypeTaskStarted:
		return decode[TaskStarted](data)
	case TypeRetryScheduled:
		return decode[RetryScheduled](data)
	default:
		return nil, fmt.Errorf("unknown record type %q", string(kind))
	}
}

func decode[E Entry](data []byte) (Entry, error) {
	var entry E
	err := json.Unmarshal(data, &entry)
	return entry, err
}

// requestedCall is the JSON form of a [RequestedCall].
type requestedCall struct {
	CallID    string          `json:"call_id"`
	Name      string          `json:"name"`
	Arguments json.RawMessage `json:"arguments"`
}

// MarshalJSON encodes the arguments as a JSON object if they are one, and as a string otherwise.
func (c RequestedCall) MarshalJSON() ([]byte, error) {
	b := make([]byte, 0, len(`{"call_id":"","name":"","arguments":}`)+len(c.CallID)+len(c.Name)+len(c.Arguments))
	b = rawjson.AppendQuoted(append(b, `{"call_id":`...), c.CallID)
	b = rawjson.AppendQuoted(append(b, `,"name":`...), c.Name)
	b = append(b, `,"arguments":`...)
	start := len(b)
	if b = append(b, c.Arguments...); !json.Valid(b[start:]) || bytes.TrimSpace(b[start:])[0] != '{' {
		b = rawjson.AppendQuoted(b[:start], c.Arguments)
	}
	return append(b, '}'), nil
}

// UnmarshalJSON decodes the output of [RequestedCall.MarshalJSON].
func (c *RequestedCall) UnmarshalJSON(data []byte) error {
	var call requestedCall
	if err := json.Unmarshal(data, &call); err != nil {
		return err
	}
	*c = RequestedCall{CallID: call.CallID, Name: call.Name, Arguments: string(call.Arguments)}
	if len(call.Arguments) > 0 && call.Arguments[0] == '"' {
		return json.Unmarshal(call.Arguments, &c.Arguments)
	}
	return nil
}
