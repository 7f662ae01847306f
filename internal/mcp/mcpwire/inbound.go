package mcpwire

import (
	"bytes"
	"cmp"
	"encoding/json"
	"math"
	"strconv"

	"github.com/psych-systems/psych-go/internal/base/plainjson"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// inbound is a message from a server, split into its raw members.
type inbound struct {
	id     []byte // raw; nil when absent
	method string // "" for a reply
	params []byte
	result []byte       // nil when absent
	fault  *ServerError // nil when absent
	// nonRPCError marks an error member that is not valid JSON-RPC, as some servers and proxies send.
	nonRPCError bool
}

// ServerError is the error of a JSON-RPC reply.
type ServerError struct {
	Code    int64
	Message string
	// Data is the raw data member; nil when absent.
	Data []byte
}

func (m *inbound) hasID() bool { return !rawjson.Absent(m.id) }

func (m *inbound) isRequest() bool { return m.method != "" && m.hasID() }

func (m *inbound) isReply() bool { return m.method == "" && (m.result != nil || m.fault != nil) }

// respondsTo reports whether the message's JSON-RPC ID equals id. It also accepts "7" and 7.0 for 7, because some
// servers echo an ID as a string or a float.
func (m *inbound) respondsTo(id int64) bool {
	got, ok := m.numericID()
	return ok && got == id
}

func (m *inbound) numericID() (int64, bool) {
	raw := bytes.Trim(m.id, `"`)
	if got, err := strconv.ParseInt(string(raw), 10, 64); err == nil {
		return got, true
	}
	got, err := strconv.ParseFloat(string(raw), 64)
	return int64(got), err == nil && got == math.Trunc(got) && math.Abs(got) <= maxSafeInteger
}

// decodeInbound calls visit for the message in text, or for each message of a batch (2025-03-26). An object
// that is not JSON-RPC is passed with no method, result or error.
func decodeInbound(text []byte, visit func(*inbound)) error {
	if rawjson.FirstByte(text) == '[' {
		var inner error
		err := rawjson.EachElement(text, func(value []byte) {
			var m inbound
			if err := m.decode(value); err != nil {
				inner = err
				return
			}
			visit(&m)
		})
		return cmp.Or(err, inner)
	}
	var m inbound
	if err := m.decode(text); err != nil {
		return err
	}
	visit(&m)
	return nil
}

// decodeEvent calls visit for each JSON-RPC message in the data of a server-sent event, and returns an error if the
// data is invalid.
//
// If a server omits the blank line that ends an event, that event merges with the next, and the combined data is
// invalid although some of its lines may be complete messages. So after an error, decodeEvent also tries each line on
// its own.
func decodeEvent(data []byte, visit func(*inbound)) error {
	err := decodeInbound(data, visit)
	if err == nil || bytes.IndexByte(data, '\n') < 0 {
		return err
	}
	for line := range bytes.SplitSeq(data, []byte{'\n'}) {
		_ = decodeInbound(line, visit)
	}
	return err
}

func (m *inbound) decode(text []byte) error {
	var fault []byte
	err := rawjson.EachMember(text, func(name, value []byte) {
		switch string(name) {
		case "id":
			m.id = value
		case "method":
			m.method, _ = rawjson.String(value)
		case "params":
			m.params = value
		case "result":
			m.result = value
		case "error":
			fault = value
		}
	})
	if err != nil || rawjson.Absent(fault) {
		return err
	}
	m.fault = decodeServerError(fault)
	m.nonRPCError = m.fault == nil
	// The error member is not valid JSON-RPC, as in "error": "failed". Unless it is empty or false, it still means that
	// the request failed, so discard any result that came with it.
	if m.nonRPCError && rawjson.IsSet(fault) && string(fault) != `""` && string(fault) != "{}" {
		m.result = nil // a mistyped error is still not a success
	}
	return nil
}

// decodeServerError parses a JSON-RPC error. It returns nil for anything else, such as an error whose code is
// not an integer.
func decodeServerError(raw []byte) *ServerError {
	if !json.Valid(raw) {
		return nil
	}
	found := ServerError{}
	coded := false
	err := rawjson.EachMember(raw, func(name, value []byte) {
		switch string(name) {
		case "code":
			code, err := strconv.ParseInt(string(value), 10, 64)
			found.Code = code
			coded = err == nil
		case "message":
			var isText bool
			if found.Message, isText = rawjson.String(value); !isText && !rawjson.Absent(value) {
				plain, _ := plainjson.Marshal(rawjson.Decode(value)) // a decoded value always encodes
				found.Message = string(plain)
			}
		case "data":
			found.Data = bytes.Clone(value)
		}
	})
	if err != nil || !coded {
		return nil
	}
	return &found
}
