package modelcall

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/model"
)

// whiteSpace holds the characters that are skipped before and after a reasoning marker such as <think>.
const whiteSpace = " \t\r\n"

// reasoningRules holds the context that decides whether markers such as <think> in a response enclose reasoning, or are
// part of the text for the user. With the zero value, any known marker at the start of a response opens reasoning.
type reasoningRules struct {
	// request is the request that produced the response. If the request's instructions or user messages mention a
	// marker, that marker does not open reasoning, because the model may have been asked to write it. If request is
	// nil, that check is skipped.
	request *model.Request
	// opened means that the model's chat template is assumed to put the opening tag into the prompt, so the response
	// starts with reasoning and has only the closing tag; see [opensReasoning].
	opened bool
	// client has what the model client has reported about the endpoint and the response. It may be nil.
	client *provider.Reporter
}

// allowsUnopened reports whether the endpoint may return reasoning that has only a closing tag.
func (r *reasoningRules) allowsUnopened() bool {
	report := r.client.Report()
	return !report.Verbatim && !report.SeparatesReasoning
}

// mentions reports whether the instructions, or one of the user's messages, contain all of the given strings. A tool's
// result does not count, because it gives no instructions.
func (r *reasoningRules) mentions(phrases ...string) bool {
	if r.request == nil {
		return false
	}
	hasAll := func(text string) bool {
		for _, phrase := range phrases {
			if !strings.Contains(text, phrase) {
				return false
			}
		}
		return true
	}
	return hasAll(r.request.System) || slices.ContainsFunc(r.request.Messages, func(message model.Message) bool {
		return message.Role == model.RoleUser && hasAll(message.Text)
	})
}

// answer returns the text of a complete response without the reasoning at its start. The result is a suffix of that text.
func (r *reasoningRules) answer(response *model.Response) string {
	text := response.Text
	if r.client.Report().Verbatim || !strings.ContainsAny(text, "<[◁") {
		return text
	}
	f := answerFilter{rules: r}
	f.add(text)
	if _, answer, found := f.splitAtLoneClosing(); found {
		return answer
	}
	switch {
	case f.state == inReasoning && response.Cut != "" && !strings.Contains(text[f.start:], f.marker.closing):
		return "" // the response was truncated before its answer started
	case f.start > 0:
		return f.rest()
	case f.state == inReasoning:
		return text // the tag was never closed, so the answer may be inside it
	case !r.allowsUnopened():
		return text
	}
	return r.afterUnopened(response)
}

// afterUnopened returns the text after a closing tag that has no opening tag, as in "Let me see.\n</think>\n\nYes.", or
// the whole text if there is no such tag. Some chat templates put the opening tag into the prompt. But a model may also
// just be writing about the tag. Unless r.opened is set, the tag must therefore start a line or end a paragraph, and be
// followed by text or a tool call.
func (r *reasoningRules) afterUnopened(response *model.Response) string {
	text := response.Text
	var code codeTracker
	scanned := 0
	for _, at := range thinkClosing.FindAllStringIndex(text, -1) {
		code.advance(text[scanned:at[0]])
		scanned = at[0]
		if code.inCode() {
			continue
		}
		before, tag, after := text[:at[0]], text[at[0]:at[1]], text[at[1]:]
		if !r.endsUnopened(before, tag) {
			return text
		}
		answer := strings.TrimLeft(after, whiteSpace)
		standsAlone := before == "" || strings.HasSuffix(before, "\n") || strings.HasPrefix(after, "\n\n")
		isFollowed := answer != "" || len(response.ToolCalls) > 0
		if r.opened || (standsAlone && isFollowed) {
			return answer
		}
	}
	return text
}

// endsUnopened reports whether tag, a closing tag such as </think>, can end reasoning whose opening tag was in the
// prompt. before is the response's text up to the tag. The result is false if before has the opening tag, if the tag is
// inside HTML code or an indented code block, or if the instructions or the user mention the tag.
func (r *reasoningRules) endsUnopened(before, tag string) bool {
	opening := "<" + strings.Trim(tag, "</>")
	return !strings.Contains(before, opening) && !endsInUnfencedCode(before) && !r.mentions(tag)
}

// filterState is the part of a response that an [answerFilter] has reached.
type filterState int

const (
	// undecided means that the filter does not know yet whether the next text starts a reasoning marker or the text for
	// the user.
	undecided filterState = iota
	// inReasoning means that a marker has opened, and has not closed yet.
	inReasoning
	// inUnopened is like inReasoning, but the opening tag is presumed to be in the prompt.
	inUnopened
	// inAnswer means that the text for the user has started, so the filter passes on everything that follows.
	inAnswer
	// withholding means that the filter passes on no more text, because only the complete response shows what the user
	// should see. For example, the text may be a tool call.
	withholding
)

// answerFilter removes the reasoning at the start of a streamed response, and passes on the rest, the answer. It passes
// on only what [reasoningRules.answer] will find in the complete response, with one exception: it cannot foresee a
// closing tag that has no opening tag.
type answerFilter struct {
	rules *reasoningRules
	state filterState
	// held is the text that the filter received before it reached the state inAnswer. start is the offset in held at
	// which the reasoning found so far ends.
	held  strings.Builder
	start int

	// marker is the marker that opened the current reasoning. code tracks Markdown code in that reasoning. scanned and
	// searched are offsets in the held text: the tracker has read up to scanned, and the search for the closing marker
	// continues at searched.
	marker            marker
	code              codeTracker
	scanned, searched int

	// onReasoning, if not nil, receives the reasoning without its markers. reported is the offset in the held text up
	// to which it has received that.
	onReasoning func(delta string)
	reported    int
}

// report passes the current reasoning up to the offset end to f.onReasoning. It leaves a character that end would split
// for the next call.
func (f *answerFilter) report(end int) {
	held := f.held.String()
	for end > f.reported && end < len(held) && !utf8.RuneStart(held[end]) {
		end--
	}
	if f.onReasoning != nil && end > f.reported {
		f.onReasoning(held[f.reported:end])
		f.reported = end
	}
}

// isOpen reports whether the filter has taken text for reasoning, and has found no marker that closes it.
func (f *answerFilter) isOpen() bool { return f.reported > f.start }

// add consumes the next delta of the response, and returns the text that can now be shown to the user. That is "" while
// the filter holds text back, and may include earlier deltas once it stops doing so.
func (f *answerFilter) add(delta string) string {
	if f.state == inAnswer {
		return delta
	}
	f.held.WriteString(delta)
	if strings.TrimLeft(delta, whiteSpace) == "" {
		return ""
	}
	for {
		before := f.state
		switch f.state {
		case undecided:
			f.decide()
		case inReasoning:
			f.findClosing()
		case inUnopened:
			f.findUnopenedClosing()
		case withholding:
		case inAnswer:
			if f.start == 0 {
				return f.held.String()
			}
			return f.rest()
		}
		if f.state == before {
			return ""
		}
	}
}

// decide chooses the next state from how the text after any finished reasoning starts: with an opening marker, with a
// tool call written as text, or with the answer. The state stays undecided if the text is too short to tell.
func (f *answerFilter) decide() {
	held, rest := f.held.String(), f.rest()
	offset := len(held) - len(rest)
	m, length := leadingMarker(rest)
	opens := length > 0 && !f.rules.client.Report().Verbatim && !isIndented(held[:offset])
	switch {
	case opens && !f.rules.mentions(m.opening, m.closing):
		f.state = inReasoning
		f.marker = m
		f.code = codeTracker{}
		f.scanned = offset + length
		f.searched = f.scanned
		f.reported = f.scanned
	case opens && f.rules.request.OutputSchema != nil:
		f.state = withholding // the tags were requested, but are removed if the output is valid only without them
	case opens:
		f.state = inAnswer
	case leadingCall.MatchString(rest[:min(len(rest), maxMarker)]):
		f.state = withholding
	case rest == "", len(rest) < maxMarker && partialMarker.MatchString(rest):
		// The text is empty or may be the start of a marker, so wait for the next delta.
	case f.start == 0 && f.rules.opened && f.rules.allowsUnopened():
		f.state = inUnopened
	default:
		f.state = inAnswer
	}
}

// findClosing searches the held text for the closing marker of the current reasoning, and ignores any inside Markdown
// code. If it finds one, it moves f.start past it and returns to the state undecided.
func (f *answerFilter) findClosing() {
	held, closing := f.held.String(), f.marker.closing
	for {
		i := strings.Index(held[f.searched:], closing)
		if i < 0 {
			f.searched = max(f.searched, len(held)-len(closing)+1) // the next delta may complete the marker
			f.report(f.searched)
			return
		}
		f.searched += i
		f.code.advance(held[f.scanned:f.searched])
		f.scanned = f.searched
		f.searched += len(closing)
		if !f.code.inCode() {
			f.report(f.scanned)
			f.start = f.searched
			f.state = undecided
			return
		}
	}
}

// splitAtLoneClosing is for a complete response that starts with a marker, but has no closing marker outside code. A
// stray backtick or an unclosed fence in the reasoning has that effect, because all that follows looks like code. The
// reasoning then ends at the first closing marker that stands alone on its line. found is false for any other response.
func (f *answerFilter) splitAtLoneClosing() (reasoning, answer string, found bool) {
	if f.state != inReasoning || f.start > 0 {
		return "", "", false
	}
	text := f.rest()
	_, start := leadingMarker(text)
	end := 0
	for line := range strings.Lines(text) {
		if end >= start && strings.Trim(line, whiteSpace) == f.marker.closing {
			return text[start:end], strings.TrimLeft(text[end+len(line):], whiteSpace), true
		}
		end += len(line)
	}
	return "", "", false
}

// findUnopenedClosing is like findClosing for reasoning whose opening tag was in the prompt. If
// [reasoningRules.endsUnopened] rejects the closing tag that it finds, the state becomes withholding.
func (f *answerFilter) findUnopenedClosing() {
	held := f.held.String()
	for {
		at := thinkClosing.FindStringIndex(held[f.searched:])
		if at == nil {
			// The next delta may complete a closing tag, so continue the search at the last "<".
			from := max(f.searched, len(held)-maxMarker)
			f.searched = len(held)
			if i := strings.LastIndexByte(held[from:], '<'); i >= 0 {
				f.searched = from + i
			}
			f.report(f.searched)
			return
		}
		start, end := f.searched+at[0], f.searched+at[1]
		f.code.advance(held[f.scanned:start])
		f.scanned = start
		f.searched = end
		if f.code.inCode() {
			continue
		}
		f.state = withholding
		if f.rules.endsUnopened(held[:start], held[start:end]) {
			f.report(start)
			f.start = end
			f.state = undecided
		}
		return
	}
}

// rest returns the held text that follows the reasoning found so far, without leading white space.
func (f *answerFilter) rest() string { return strings.TrimLeft(f.held.String()[f.start:], whiteSpace) }

// withholds reports whether the filter has received text and passed none of it on.
func (f *answerFilter) withholds() bool { return f.state != inAnswer && f.held.Len() > 0 }
