package mcpresult

import (
	"encoding/base64"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// A server often repeats a text or an embedded file in the structured content. Withholding the text would be useless if
// its copy stayed, so a copy changes in the same way.

// copies returns the new form of each text and each embedded file's base64 data that changes, by its old form.
//
// A status such as "queued" is withheld as a text, because it is not JSON. In {"status":"queued"} it stays, because an
// expression could have named that member. isPayload reports whether a text is no such field where the copies are replaced.
func (o *omission) copies(isPayload func(text string) bool) map[string]string {
	copies := map[string]string{}
	for text, replacement := range o.replacements {
		if replacement != text && (isPayload(text) || !o.isStatus(text)) {
			copies[text] = replacement
		}
	}
	for encoded, text := range o.blobs {
		if filtered := o.filter.Text(o.replace(text)); filtered != text {
			copies[encoded] = base64.StdEncoding.EncodeToString([]byte(filtered))
		}
	}
	return copies
}

// isStatus reports whether a text is one line in which no omitted name labels a value, as in ssn: 1 or ssn=1.
func (o *omission) isStatus(text string) bool {
	if strings.Contains(strings.TrimSpace(text), "\n") {
		return false
	}
	for {
		end := strings.IndexAny(text, ":=")
		if end < 0 {
			return true
		}
		if o.filter.EndsIn(lastWord(text[:end])) {
			return false
		}
		text = text[end+1:]
	}
}

// lastWord returns the word with which a text ends, without the quotes around it.
func lastWord(text string) string {
	text = strings.TrimRight(text, `\"' `)
	return text[strings.LastIndexAny(text, `"' (,;`)+1:]
}

// payloadOf returns a function that reports whether a structured value has a text as its payload, and not as one of its
// fields. That is so in {"result":TEXT}, which the Python SDK sends for a tool that returns a string, and in a file server's
// {"path":"a.txt","content":TEXT}.
func payloadOf(structured []byte) func(text string) bool {
	wraps := isWrapper(structured)
	content := rawjson.Text(structured, "content")
	return func(text string) bool { return wraps || text == content }
}

// noPayload is like a result of [payloadOf], for the members of a result other than its structured content.
func noPayload(string) bool { return false }

// isWrapper reports whether a structured value gives its content no name of its own.
func isWrapper(structured []byte) bool {
	if rawjson.FirstByte(structured) != '{' {
		return !rawjson.Absent(structured)
	}
	var names []string
	_ = rawjson.EachMember(structured, func(name, _ []byte) { names = append(names, string(name)) })
	return len(names) == 1 && slices.Contains(wrapperNames, names[0])
}
