package chat

import (
	"strconv"
	"strings"
)

// ID is the identifier under which a client knows a model response, a tool call or a wait. The model's own call IDs are
// not used, because they can repeat within a thread and do not name the Run.
type ID struct {
	Run  string
	Turn int
	// Call is the position of a call in its response, counted from 1; 0 if the ID is not that of a call.
	Call int
	// Wait is the sequence number of a wait's record; 0 if the ID is not that of a wait.
	Wait int64
}

// String returns RUN-TURN for a response, RUN-TURN-cN for a call and RUN-TURN-wN for a wait.
func (id ID) String() string {
	text := id.Run + "-" + strconv.Itoa(id.Turn)
	switch {
	case id.Call > 0:
		return text + "-c" + strconv.Itoa(id.Call)
	case id.Wait > 0:
		return text + "-w" + strconv.FormatInt(id.Wait, 10)
	default:
		return text
	}
}

// MarshalText implements [encoding.TextMarshaler].
func (id ID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// Response returns the ID of the model response that a call or wait belongs to.
func (id ID) Response() ID { return ID{Run: id.Run, Turn: id.Turn} }

// ParseID is the inverse of [ID.String]. It reports false for any other text.
func ParseID(text string) (ID, bool) {
	run, rest, _ := strings.Cut(text, "-")
	turn, item, _ := strings.Cut(rest, "-")
	id := ID{Run: run}
	id.Turn, _ = strconv.Atoi(turn) // the comparison below detects every error
	if number, ok := strings.CutPrefix(item, "c"); ok {
		id.Call, _ = strconv.Atoi(number)
	} else if number, ok := strings.CutPrefix(item, "w"); ok {
		id.Wait, _ = strconv.ParseInt(number, 10, 64)
	}
	if !IsRunID(run) || id.String() != text {
		return ID{}, false
	}
	return id, true
}

// IsRunID reports whether text has the form of a Run's ID.
func IsRunID(text string) bool {
	const minLength, maxLength = 26, 32
	random, ok := strings.CutPrefix(text, "run_")
	if !ok || len(random) < minLength || len(random) > maxLength {
		return false
	}
	for _, r := range random {
		isDigit := '0' <= r && r <= '9'
		isLetter := 'a' <= r && r <= 'z'
		if !isDigit && !isLetter {
			return false
		}
	}
	return true
}
