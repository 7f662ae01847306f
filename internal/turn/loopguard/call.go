package loopguard

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// Outcome is how a call ended. The values match the journal's.
type Outcome string

// The outcomes. Unknown means that the call was sent but got no response.
const (
	OK      Outcome = "ok"
	Error   Outcome = "error"
	Refused Outcome = "refused"
	Unknown Outcome = "unknown"
)

// Call is a finished call as the journal records it.
type Call struct {
	// Name is the tool's public name. For a call of the built-in call_tool, it is the name of the tool that
	// call_tool invokes.
	Name string
	// Arguments is verbatim from the model and may be invalid JSON. Empty means {}.
	Arguments string
	Outcome   Outcome
	// Kind and Error describe the failure; both are empty if there is none.
	Kind  failure.Kind
	Error string
	// Result is the complete recorded result, without any note from this package.
	Result string
	// Media identifies the result's images and files, for which Result has only placeholders.
	Media string
	// Harmless reports that the call cannot have changed anything at its server, because the tool is read-only or
	// the call was not executed.
	Harmless bool
	// MadeChange reports that a tool which is not read-only has succeeded, in this call or in a program or sub-agent that
	// it ran.
	MadeChange bool
	// MayBeCheck reports that the call's tool is read-only, or is a server's tool without annotations.
	MayBeCheck bool
}

// failed reports whether the call counts as a failure of its tool. An error in a program that the model wrote
// does not count against run_code, the tool that ran it.
func (c Call) failed() bool {
	switch c.Outcome {
	case Error:
		return c.Kind != failure.KindProgramError
	case Refused:
		return c.Kind == failure.KindInvalidArguments
	default:
		return c.Outcome == Unknown
	}
}

// failureDigest returns a digest that is equal for failures that count as repeats of each other. All transport
// failures have one digest. Other failures need the same arguments and the same result.
func (c Call) failureDigest() digest {
	if c.failedInTransport() {
		return digestOf("transport")
	}
	return digestOf(canonical(c.Arguments), string(c.Kind), c.Result)
}

func (c Call) failedInTransport() bool {
	return c.Outcome == Unknown || c.Kind == failure.KindMcpServerUnreachable || c.Kind == failure.KindDeadlineExceeded
}

// resultDigest is equal for calls with the same outcome and result.
func (c Call) resultDigest() digest {
	return digestOf(string(c.Outcome), string(c.Kind), c.Result, c.Media)
}

// digest is a fixed-size key for text of any length.
type digest [sha256.Size]byte

// digestOf prefixes each part with its length, so that different splits have different digests.
func digestOf(parts ...string) digest {
	hash := sha256.New()
	for _, part := range parts {
		var size [8]byte
		binary.BigEndian.PutUint64(size[:], uint64(len(part)))
		hash.Write(size[:])
		_, _ = io.WriteString(hash, part)
	}
	return digest(hash.Sum(nil))
}

// callDigest is equal for calls with the same tool and equivalent arguments.
func callDigest(name, arguments string) digest {
	return digestOf(name, canonical(arguments))
}

// canonical normalizes the key order, white space and escapes of arguments. Numbers stay verbatim, because a
// large one would lose precision. Invalid JSON is only trimmed.
func canonical(arguments string) string {
	text := strings.TrimSpace(arguments)
	if text == "" {
		return "{}"
	}
	if !utf8.ValidString(text) || !rawjson.Valid([]byte(text)) {
		return text
	}
	out, _ := json.Marshal(rawjson.Decode([]byte(text))) // it was decoded from JSON
	return string(out)
}
