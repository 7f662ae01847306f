package modelcall

import (
	"strings"

	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
)

// marker is a pair of strings between which a chat template puts the model's reasoning.
type marker struct{ opening, closing string }

// maxMarker is the length in bytes beyond which text is no longer considered a possible marker, such as an opening tag
// with attributes.
const maxMarker = 256

// fixedMarkers lists the reasoning markers other than [thinkTag]. Add only markers that a chat template or a provider
// emits without being asked. In particular, <reasoning> is missing on purpose, because authors of Specs ask for that
// tag as a part of the answer.
var fixedMarkers = []marker{
	{"<thinking>", "</thinking>"},                          // Amazon Nova
	{"<thought>", "</thought>"},                            // EXAONE Deep
	{"[THINK]", "[/THINK]"},                                // Mistral
	{"◁think▷", "◁/think▷"},                                // Kimi
	{"<|START_THINKING|>", "<|END_THINKING|>"},             // Cohere
	{"<|begin_of_thought|>", "<|end_of_thought|>"},         // OpenThoughts
	{"<|channel>thought", "<channel|>"},                    // Gemma
	{"<|channel|>analysis", "<|channel|>final<|message|>"}, // gpt-oss
}

var (
	// thinkTag matches the most common opening tag at the start of a text, and captures its name. It may have a vendor's
	// prefix or attributes, as in <seed:think> and <think effort="high">, but is not an empty element such as <think />.
	thinkTag = lazyregexp.New(`^<((?:\w+:)?think)(?:\s[^<>]*[^<>/])?>`)
	// thinkClosing matches the closing tag of any thinkTag, and captures its name.
	thinkClosing = lazyregexp.New(`</((?:\w+:)?think)>`)
	// partialMarker matches a text that more bytes could turn into a marker, or into the markup of a tool call.
	partialMarker = lazyregexp.New(`^(?:<[^>]*|<\|[\w|<>]{0,24}|\[[A-Z_]*|◁[a-z]*)$`)
)

func elementMarker(name string) marker { return marker{"<" + name + ">", "</" + name + ">"} }

// leadingMarker returns the marker that opens at the start of text, and the length of its opening. The length is 0 if
// there is none.
func leadingMarker(text string) (found marker, length int) {
	for _, m := range fixedMarkers {
		if strings.HasPrefix(text, m.opening) {
			return m, len(m.opening)
		}
	}
	if match := thinkTag.FindStringSubmatch(text[:min(len(text), maxMarker)]); match != nil {
		return elementMarker(match[1]), len(match[0])
	}
	return marker{}, 0
}

// isIndented reports whether the last line of a text is indented like a Markdown code block.
func isIndented(text string) bool {
	line := text[strings.LastIndexByte(text, '\n')+1:]
	return strings.HasPrefix(line, "    ") || strings.HasPrefix(strings.TrimLeft(line, " "), "\t")
}

// endsInUnfencedCode reports whether a text ends in one of the kinds of code that a [codeTracker] does not follow: an
// indented block, or the HTML element pre or code.
func endsInUnfencedCode(text string) bool {
	opened := strings.Count(text, "<pre") + strings.Count(text, "<code")
	closed := strings.Count(text, "</pre>") + strings.Count(text, "</code>")
	return opened > closed || isIndented(text)
}

// minFence is the number of backticks or tildes that open a fenced code block.
const minFence = 3

// codeTracker follows a Markdown text to tell whether a position is in a fenced block or a code span. A model that
// explains a marker to the user usually writes the marker as code. If the Markdown is malformed, the tracker treats
// doubtful text as code. The zero value is at the start of a text.
type codeTracker struct {
	// delimiter is the run of backticks or tildes that opened the current code, or "" outside code.
	delimiter string
	// multiline is set once the current code span or block contains a line break.
	multiline bool
	// midLine is set once the current line contains a character other than white space or ">", which marks a quotation.
	midLine bool
}

func (c *codeTracker) inCode() bool { return c.delimiter != "" }

// advance reads the next part of the text. The part must not end within a run of backticks or tildes.
func (c *codeTracker) advance(text string) {
	for text != "" {
		length := 1
		switch text[0] {
		case '`', '~':
			length = len(text) - len(strings.TrimLeft(text, text[:1]))
			c.readRun(text[:length], text[length:])
			c.midLine = true
		case '\n':
			if !c.midLine && len(c.delimiter) < minFence {
				c.delimiter = "" // a code span ends with its paragraph
			}
			c.multiline = true
			c.midLine = false
		case ' ', '\t', '\r', '>':
		default:
			c.midLine = true
		}
		text = text[length:]
	}
}

// readRun handles run, a sequence of backticks or tildes, which may open or close a code span or a fenced block. The
// second argument is the text that follows the sequence.
func (c *codeTracker) readRun(run, after string) {
	if !c.inCode() {
		if run[0] == '`' || len(run) >= minFence {
			c.delimiter = run
			c.multiline = false
		}
		return
	}
	closes := run == c.delimiter
	if len(c.delimiter) >= minFence && c.multiline {
		// Only a line with nothing but a fence of at least the same length closes a block.
		restOfLine, _, _ := strings.Cut(after, "\n")
		closes = !c.midLine && strings.HasPrefix(run, c.delimiter) && strings.TrimSpace(restOfLine) == ""
	}
	if closes {
		c.delimiter = ""
	}
}
