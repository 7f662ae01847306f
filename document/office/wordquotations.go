package office

import (
	"slices"

	"github.com/psych-systems/psych-go/internal/base/truncate"
)

// maxQuotation limits the bytes of a quotation's text. Its marks do not count.
const maxQuotation = 100

// quotation is the start of the text to which a comment refers. It keeps the marks of that text. Without them, a deleted
// 100 and an inserted 250 would read as 100250, and 10 with the exponent 6 as 106.
type quotation struct {
	text string
	// spans covers text, in order.
	spans []markedSpan
}

// markedSpan is a part of a quotation in which the marks do not change. It starts where the previous one ends.
type markedSpan struct {
	end   int
	marks marks
}

// quote adds text to the quotations of the comments that refer to it.
func (w *wordReader) quote(text string, m marks) {
	const spanBytes = 512 // includes the authors' names and the slice's spare capacity
	if text == "" || len(w.notes.quoting) == 0 || w.err != nil {
		return
	}
	m = m.over(w.notes.boxMarks)
	m[linkLayer] = mark{} // a link does not change how its text reads
	for note := range w.notes.quoting {
		q := &note.quotation
		q.text = truncate.MarkedBytes(q.text+truncate.Bytes(text, 2*maxQuotation), maxQuotation)
		if len(q.spans) == 0 || q.spans[len(q.spans)-1].marks != m {
			w.retain(spanBytes)
			q.spans = append(q.spans, markedSpan{marks: m})
		}
		q.spans[len(q.spans)-1].end = len(q.text)
		if len(q.text) >= maxQuotation {
			delete(w.notes.quoting, note)
		}
	}
}

// quotationText returns a quotation with its marks, on one line. If nothing in it was deleted, inserted text reads
// correctly as it is, and gets no mark.
func (w *wordReader) quotationText(q quotation) string {
	hasDeletion := slices.ContainsFunc(q.spans, func(span markedSpan) bool { return span.marks.has(deletionLayer) })
	l := w.newLine()
	start := 0
	for _, span := range q.spans {
		if !hasDeletion {
			span.marks[insertionLayer] = mark{}
		}
		l.add(q.text[start:span.end], span.marks)
		start = span.end
	}
	return oneLine(l.finish())
}
