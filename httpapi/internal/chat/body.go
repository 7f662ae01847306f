package chat

// A chat client resends its whole history with each message, including every file, but only the files of the new message
// are used. If the others counted toward the size limit, a chat with nine photos would accept no further message.

import (
	"bytes"
	"encoding/json"
	"errors"

	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/model"
)

// minSaving is how many bytes the omission of a message's files must save. It limits the number of digests in a [Body].
const minSaving = 4 << 10

// ErrTooLarge means that a body exceeds its limit even without the files of its earlier messages.
var ErrTooLarge = errors.New("the body is too large")

// FileLayout describes where a protocol's messages have their files.
type FileLayout struct {
	// Parts is the member of a message that holds the array of its parts.
	Parts string
	// Contents lists the paths within a part at which a file's content can be.
	Contents [][]string
	// Parse parses the parts of a message, as the protocol's parser does.
	Parse func(parts json.RawMessage) (text string, files []File, err error)
}

// Body is a request's body, as [ReadBody] returns it.
type Body struct {
	JSON []byte
	// Abridged is set if JSON lacks the contents of some files. Its messages must then not be sent back to the client.
	Abridged bool
	// originals has an entry for each user message that lacks them. The key is its position among the user messages.
	originals map[int]*original
}

// original holds the results of [Message.digest] and [Message.wholeDigest] from before a message's files were omitted.
type original struct{ digest, wholeDigest string }

// Identify gives the messages of r, which was parsed from b, the digests that they had with their files. They then find
// the same Runs as in a smaller request.
func (b Body) Identify(r *Request) {
	r.abridged = b.Abridged
	position := 0
	for i, m := range r.Messages {
		if m.Role == model.RoleUser {
			r.Messages[i].original = b.originals[position]
			position++
		}
	}
}

// Source supplies a request's body.
type Source interface {
	// Fill appends to buffer until it has size bytes or the body ends.
	Fill(buffer []byte, size int) ([]byte, error)
}

// ReadBody reads a request's body into a buffer of limit bytes. A body that fits is returned unchanged. Whenever the buffer
// overflows, ReadBody empties the files of the messages so far, and fails with [ErrTooLarge] if that frees nothing. It does
// not validate the JSON. contextEnd is as in [Request.markContext].
func ReadBody(source Source, limit int, layout FileLayout, contextEnd string) (Body, error) {
	start, err := source.Fill(nil, limit+1)
	if err != nil || len(start) <= limit {
		return Body{JSON: start}, err
	}
	offset, found := findMessages(start)
	if !found {
		return Body{}, ErrTooLarge
	}
	a := &abridger{
		Body:       Body{JSON: start, Abridged: true, originals: map[int]*original{}},
		layout:     layout,
		contextEnd: contextEnd,
		scanned:    offset,
	}
	for len(a.JSON) > limit {
		a.abridgeEarlier()
		if len(a.JSON) > limit {
			// The latest user message and the incomplete message after it do not fit together. If the former turns out
			// to be the new message after all, [alignment.attachments] rejects it.
			saved := a.abridgeLatest()
			a.scanned -= saved
		}
		if len(a.JSON) > limit {
			return Body{}, ErrTooLarge
		}
		if a.JSON, err = source.Fill(a.JSON, limit+1); err != nil {
			return Body{}, err
		}
	}
	a.JSON = bytes.Clone(a.JSON) // the parsed request refers to it, and must not keep the whole buffer in memory
	return a.Body, nil
}

// findMessages returns the offset after the bracket that opens the member "messages", given the start of a JSON object.
func findMessages(start []byte) (offset int, found bool) {
	decoder := json.NewDecoder(bytes.NewReader(start))
	if token, _ := decoder.Token(); token != json.Delim('{') {
		return 0, false
	}
	for {
		name, err := decoder.Token()
		if name == "messages" {
			token, _ := decoder.Token()
			return int(decoder.InputOffset()), token == json.Delim('[')
		}
		if err != nil || decoder.Decode(new(json.RawMessage)) != nil {
			return 0, false
		}
	}
}

// abridger omits files from the start of a body, in place.
type abridger struct {
	Body

	layout     FileLayout
	contextEnd string
	// scanned is the offset in JSON after the last complete message, and users counts the user messages before it.
	scanned, users int
	// The latest of those user messages is JSON[latestStart:latestEnd]. That is empty once it has been abridged.
	latestStart, latestEnd int
}

// abridgeEarlier omits the files of all complete messages except the latest user message, which may be the new one.
func (a *abridger) abridgeEarlier() {
	rest := a.JSON[a.scanned:]
	a.JSON = a.JSON[:a.scanned] // no message grows, so appending never overwrites rest
	for {
		next := bytes.TrimLeft(rest, ", \t\r\n")
		message := rawjson.NewScanner(next).Raw()
		if rawjson.FirstByte(message) != '{' {
			break
		}
		a.JSON = append(a.JSON, rest[:len(rest)-len(next)]...)
		rest = next[len(message):]
		if rawjson.Text(message, "role") == "user" {
			a.abridgeLatest()
			a.users++
			a.latestStart = len(a.JSON)
			a.latestEnd = len(a.JSON) + len(message)
		} else {
			message, _ = a.withoutFiles(message)
		}
		a.JSON = append(a.JSON, message...)
	}
	a.scanned = len(a.JSON)
	a.JSON = append(a.JSON, rest...)
}

// abridgeLatest omits the files of the latest user message, and returns how many bytes that has saved.
func (a *abridger) abridgeLatest() (saved int) {
	message := a.JSON[a.latestStart:a.latestEnd]
	rest := a.JSON[a.latestEnd:]
	a.latestEnd = a.latestStart
	abridged, digests := a.withoutFiles(message)
	if digests == nil {
		return 0
	}
	a.originals[a.users-1] = digests
	a.JSON = append(a.JSON[:a.latestStart], abridged...)
	a.JSON = append(a.JSON, rest...)
	return len(message) - len(abridged)
}

// withoutFiles returns a copy of a message in which every file is empty, and the digests of the original. If the message is
// malformed or its files are small, it returns the message itself and nil.
func (a *abridger) withoutFiles(message []byte) ([]byte, *original) {
	if len(message) < minSaving || countCommas(message) > maxValues {
		return message, nil
	}
	text, files, err := a.layout.Parse(rawjson.Member(message, a.layout.Parts))
	if err != nil || len(files) == 0 {
		return message, nil
	}
	abridged := rawjson.MapMember(message, a.layout.Parts, a.layout.emptyFiles)
	if len(message)-len(abridged) < minSaving {
		return message, nil
	}
	m := Message{Text: text, Files: files, context: agentrun.TypedFrom(text, a.contextEnd)}
	digests := &original{digest: m.digest()}
	digests.wholeDigest = digests.digest
	if m.context > 0 {
		digests.wholeDigest = m.wholeDigest()
	}
	return abridged, digests
}

// emptyFiles returns an array of parts without the contents of its files.
func (l FileLayout) emptyFiles(parts []byte) []byte {
	emptied := []byte{'['}
	err := rawjson.EachElement(parts, func(part []byte) {
		for _, path := range l.Contents {
			if rawjson.Member(part, path...) != nil {
				part = emptyAt(part, path)
			}
		}
		if len(emptied) > 1 {
			emptied = append(emptied, ',')
		}
		emptied = append(emptied, part...)
	})
	if err != nil {
		return parts
	}
	return append(emptied, ']')
}

// emptyAt replaces the value at a path of member names with an empty string.
func emptyAt(value []byte, path []string) []byte {
	if len(path) == 0 {
		return []byte(`""`)
	}
	return rawjson.MapMember(value, path[0], func(member []byte) []byte { return emptyAt(member, path[1:]) })
}
