package openai

import (
	"bytes"
	"reflect"
	"slices"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

const (
	// maxTemplateBytes is the size of the largest chunk from which a [chunkTemplate] is made.
	maxTemplateBytes = 1 << 10
	// maxUnusedTemplates is how many templates in a row may match no chunk before the decoder stops making them. Some
	// providers put a counter or a time into each chunk, so no template ever matches.
	maxUnusedTemplates = 3

	// contentKey precedes a chunk's text. paddingKey precedes the random letters with which OpenAI ends each chunk,
	// and paddingEnd follows them.
	contentKey = `"content":`
	paddingKey = `,"obfuscation":"`
	paddingEnd = `"}`
)

// chunkTemplate extracts the text of a chat chunk without parsing the chunk. Nearly all chunks of a response are the same
// apart from their text and padding:
//
//	{"id":"c1","choices":[{"delta":{"content":"Hel"}}]}
//	{"id":"c1","choices":[{"delta":{"content":"lo"}}]}
//
// The template stores the bytes before and after the text of one chunk, and compares later chunks with them. Without it, a
// Run takes about 15% more CPU time, and the benchmark group "durable" misses its target.
type chunkTemplate struct {
	// before and after are the bytes of a chunk that precede and follow the JSON string with its text. If padded is
	// set, after stops where OpenAI's random padding starts.
	before, after []byte
	padded        bool
	// unused counts the attempts to make a template since a chunk last matched; see maxUnusedTemplates.
	unused int
}

// match returns the text of a chunk that fits the template. The text may share memory with data.
func (t *chunkTemplate) match(data []byte) (text []byte, ok bool) {
	rest, ok := bytes.CutPrefix(data, t.before)
	if !ok || t.before == nil || len(rest) == 0 {
		return nil, false
	}
	end := rawjson.TokenEnd(rest, 0)
	quoted := rest[:end]
	rest = rest[end:]
	if t.padded {
		if rest, ok = cutPadding(rest); !ok {
			return nil, false
		}
	}
	s := rawjson.NewScanner(quoted)
	text = s.Text()
	if !s.Done() || !bytes.Equal(rest, t.after) {
		return nil, false
	}
	t.unused = 0
	return text, true
}

// learn makes the template from a chunk that [scanChunk] has accepted, if the chunk has nothing but text.
func (t *chunkTemplate) learn(data []byte, text string) {
	start := bytes.Index(data, []byte(contentKey+`"`)) + len(contentKey)
	hasText := text != "" && start >= len(contentKey)
	if !hasText || len(data) > maxTemplateBytes || t.unused == maxUnusedTemplates {
		return
	}
	t.unused++
	before := data[:start]
	after := data[rawjson.TokenEnd(data, start):]
	// The first "content" in the chunk may belong to an object other than the delta. To check, put a test value in its place
	// and scan the result, which must be a delta with that text and nothing else.
	const probe = "\x01"
	d, ok := scanChunk(slices.Concat(before, []byte(`"\u0001"`), after))
	if !ok || text == probe || !reflect.DeepEqual(d, delta{Content: content{text: probe}}) {
		return
	}
	unpadded, padded := cutPadding(after)
	t.padded = padded && bytes.HasSuffix(unpadded, []byte(paddingKey))
	if t.padded {
		after = unpadded
	}
	t.before = bytes.Clone(before)
	t.after = bytes.Clone(after)
}

// cutPadding removes paddingEnd from data, and the letters and digits before it.
func cutPadding(data []byte) (rest []byte, ok bool) {
	rest, ok = bytes.CutSuffix(data, []byte(paddingEnd))
	for ; len(rest) > 0; rest = rest[:len(rest)-1] {
		c := rest[len(rest)-1]
		isDigit := '0' <= c && c <= '9'
		isLetter := ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z')
		if !isDigit && !isLetter {
			break
		}
	}
	return rest, ok
}
