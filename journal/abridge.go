package journal

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/internal/core/excerpt"
	"github.com/psych-systems/psych-go/model"
)

const (
	// maxInlineRaw is the size of the largest [ToolCallFinished.Raw] that is not abridged. It is higher than
	// the limit for text, because a gateway client needs the whole result, which would otherwise have to be
	// read back from the store.
	maxInlineRaw = 256 << 10
	// maxAbridgedError limits the message of an abridged error, in bytes.
	maxAbridgedError = 1 << 10
)

// Abridge returns the record without its bulky content, which a model either never sees or needs only while a
// request is being sent. A large tool result is replaced by an excerpt, and binary data by its size. Read the
// record from the store again to get the omitted content.
func (r Record) Abridge() Record {
	switch entry := r.Entry.(type) {
	case RunStarted:
		if len(entry.Attachments)+len(entry.History)+len(entry.Files) > 0 {
			entry.Files = abridgeFiles(entry.Files)
			entry.Attachments = abridgeParts(entry.Attachments)
			entry.History = abridgeHistory(entry.History)
			r.Entry = entry
		}
	case HistoryJoined:
		entry.History = abridgeHistory(entry.History)
		entry.Files = abridgeFiles(entry.Files)
		r.Entry = entry
	case TurnStarted:
		if entry.Documents != nil {
			entry.Documents = nil
			r.Entry = entry
		}
	case MessageReceived:
		entry.Attachments = abridgeParts(entry.Attachments)
		r.Entry = entry
	case ModelCallFinished:
		if len(entry.Parts) > 0 {
			entry.Parts = abridgeParts(entry.Parts)
			r.Entry = entry
		}
	case ToolCallFinished:
		if short, _ := abridgeResult(entry); short.Abridged || len(short.Parts)+len(short.Files) > 0 {
			short.Parts = abridgeParts(short.Parts)
			short.Files = abridgeFiles(short.Files)
			r.Entry = short
		}
	}
	return r
}

// abridgeResult shortens a large tool result, but keeps its binary data. The result hasRest is true if it
// omitted anything other than text of the Result field.
func abridgeResult(f ToolCallFinished) (short ToolCallFinished, hasRest bool) {
	switch {
	case f.Abridged, f.Skill != nil:
		return f, false
	case len(f.Raw) > maxInlineRaw:
		f.Result = fmt.Sprintf("[a result of %d bytes is in the journal]", len(f.Raw))
		hasRest = true
	case len(f.Raw) == 0:
		f.Result, f.Full = excerptOf(f.Result, f.CallID)
		rest := len(f.Structured) + len(f.RawError)
		if f.Error != nil {
			rest += len(f.Error.Message)
		}
		hasRest = rest > excerpt.MaxWhole || (f.Full != nil && len(f.Parts) > 0)
	}
	if hasRest {
		f.Structured = nil
		f.Raw = nil
		f.RawError = nil
		f.Error = abridgeError(f.Error)
	}
	if f.Full != nil {
		f.Parts = binaryParts(f.Parts)
	}
	f.Abridged = hasRest || f.Full != nil
	return f, hasRest
}

func abridgeError(e *Error) *Error {
	if e == nil || len(e.Message) <= maxAbridgedError {
		return e
	}
	abridged := *e
	abridged.Message = strings.Clone(truncate.Bytes(e.Message, maxAbridgedError))
	return &abridged
}

func abridgeHistory(history []model.Message) []model.Message {
	history = slices.Clone(history)
	for i, message := range history {
		history[i] = abridgeMessage(message)
	}
	return history
}

func abridgeMessage(message model.Message) model.Message {
	if message.Role == model.RoleTool && message.Full == nil && message.Skill == nil {
		message.Text, message.Full = excerptOf(message.Text, message.CallID)
		if message.Full != nil {
			message.Parts = binaryParts(message.Parts)
		}
	}
	message.Parts = abridgeParts(message.Parts)
	return message
}

// excerptOf returns an excerpt of a long result and a reference to its full text. It returns a short result
// unchanged, with a nil reference.
func excerptOf(text, callID string) (string, *model.FullText) {
	if len(text) <= excerpt.MaxWhole {
		return text, nil
	}
	text = excerpt.Valid(text)
	shown, full := excerpt.Of(text, excerpt.Mark{Handle: callID, Stored: true}, excerpt.Limits{})
	if full != nil {
		full.Digest = resultDigest(text)
	}
	return shown, full
}

// resultDigest returns the digest under which the content of a result is stored. The "result-" prefix
// distinguishes it from the digests of documents that can reference other documents.
func resultDigest[T string | []byte](content T) string {
	hash := sha256.New()
	buffer := make([]byte, 32<<10) // converting content to []byte would copy all of it
	for len(content) > 0 {
		n := copy(buffer, content)
		hash.Write(buffer[:n])
		content = content[n:]
	}
	return "result-" + hex.EncodeToString(hash.Sum(nil))
}

// fullText returns the document that holds the full text of an excerpted result.
func fullText(full model.FullText, text string) Document {
	return Document{Digest: full.Digest, Body: []byte(excerpt.Valid(text))}
}
