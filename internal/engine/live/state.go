package live

import (
	"cmp"
	"strings"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

const (
	// maxReports is the number of recent progress reports that are kept per Run.
	maxReports = 64
	// maxReportField limits each string of a progress report, and maxUpdateText limits the text and reasoning of an
	// update, in bytes. Together they keep an update below the cluster's message size limit.
	maxReportField = 1 << 10
	maxUpdateText  = 32 << 10
)

// state is what a process knows in memory about a Run, including streamed text and progress, which are not in the
// store.
//
// Updates can arrive late or twice, so a state never moves backwards. Positions are compared by seq, then by attempt,
// then by the length of text. A process that takes over a Run first appends a record, so its updates have a higher seq
// than any from the previous owner.
type state struct {
	// seq is the sequence number of the last record that is known to be in the Run's journal.
	seq int64
	// log holds the Run's records from the first one on, as far as a [Publisher] has reported them. It is empty unless
	// the Run has executed in this process.
	log []journal.Record
	// attempt counts the model responses that were discarded since record seq, as when a request is retried. text and
	// reasoning are what has been streamed of the current response.
	attempt         int64
	text, reasoning strings.Builder
	reports         []*messages.RunProgress
}

// snapshot is an immutable view of a state.
type snapshot struct {
	seq, attempt    int64
	log             []journal.Record
	text, reasoning string
	reports         []*messages.RunProgress
}

func (s *state) snapshot() snapshot {
	return snapshot{s.seq, s.attempt, s.log, s.text.String(), s.reasoning.String(), s.reports}
}

// hasStreamed reports whether the model has sent anything since the record seq, even if that was discarded.
func (s snapshot) hasStreamed() bool { return s.attempt > 0 || s.text != "" || s.reasoning != "" }

func (s *state) compare(seq, attempt int64) int {
	return cmp.Or(cmp.Compare(s.seq, seq), cmp.Compare(s.attempt, attempt))
}

// advance moves the state to the position (seq, attempt) if that is later, which clears the text. It returns false if
// the state is already past that position, in which case the caller's update is stale.
func (s *state) advance(seq, attempt int64) bool {
	order := s.compare(seq, attempt)
	if order < 0 {
		s.seq = seq
		s.attempt = attempt
		s.text.Reset()
		s.reasoning.Reset()
	}
	return order <= 0
}

func (s *state) lastReport() *messages.RunProgress {
	if len(s.reports) == 0 {
		return nil
	}
	return s.reports[len(s.reports)-1]
}

func (s *state) addReport(report *messages.RunProgress) {
	if isNewer(report, s.lastReport()) {
		s.reports = append(s.reports[max(len(s.reports)+1-maxReports, 0):], report)
	}
}

// isNewer reports whether progress report a is later than report b, which may be nil.
func isNewer(a, b *messages.RunProgress) bool {
	return cmp.Or(cmp.Compare(a.GetSeq(), b.GetSeq()), cmp.Compare(a.GetIndex(), b.GetIndex())) > 0
}

// request returns the message that asks another node for the updates that are newer than this state.
func (s *state) request(id string) *messages.WatchRun {
	last := s.lastReport()
	return &messages.WatchRun{
		RunId:          id,
		Seq:            s.seq,
		Attempt:        s.attempt,
		TextBytes:      int64(s.text.Len()),
		ReasoningBytes: new(int64(s.reasoning.Len())),
		ProgressSeq:    last.GetSeq(),
		ProgressIndex:  last.GetIndex(),
	}
}

// since returns an update with the state that the request's sender does not have yet, or nil if there is none.
func (s *state) since(request *messages.WatchRun) *messages.RunUpdate {
	order := s.compare(request.GetSeq(), request.GetAttempt())
	if order < 0 {
		return nil
	}
	update := &messages.RunUpdate{RunId: request.GetRunId(), Seq: s.seq, Attempt: s.attempt}
	if order == 0 {
		update.Offset = min(max(request.GetTextBytes(), 0), int64(s.text.Len()))
		update.ReasoningOffset = min(max(request.GetReasoningBytes(), 0), int64(s.reasoning.Len()))
	}
	// A node that does not know reasoning never acknowledges it, and would request the same update again without pause.
	if request != nil && request.ReasoningBytes != nil {
		update.Reasoning = excerpt(&s.reasoning, update.ReasoningOffset, maxUpdateText)
	}
	update.Text = excerpt(&s.text, update.Offset, maxUpdateText-len(update.Reasoning))
	seen := &messages.RunProgress{Seq: request.GetProgressSeq(), Index: request.GetProgressIndex()}
	for _, report := range s.reports {
		if isNewer(report, seen) {
			update.Progress = append(update.Progress, report)
		}
	}
	if order == 0 && len(update.Text)+len(update.Reasoning) == 0 && len(update.Progress) == 0 {
		return nil
	}
	return update
}

// excerpt returns up to limit bytes of streamed, starting at offset.
func excerpt(streamed *strings.Builder, offset int64, limit int) []byte {
	rest := streamed.String()[offset:]
	return []byte(rest[:min(len(rest), limit)])
}

// extend appends to streamed the part of data that it lacks. data starts at offset.
func extend(streamed *strings.Builder, offset int64, data []byte) {
	if known := int64(streamed.Len()) - offset; known >= 0 && known < int64(len(data)) {
		streamed.Write(data[known:])
	}
}

// merge adds the text and progress reports of an update from another node to the state. It skips what the state already
// has, and text that would leave a gap, so updates may arrive twice or out of order.
func (s *state) merge(update *messages.RunUpdate) {
	if s.advance(update.GetSeq(), update.GetAttempt()) {
		extend(&s.reasoning, update.GetReasoningOffset(), update.GetReasoning())
		extend(&s.text, update.GetOffset(), update.GetText())
	}
	for _, report := range update.GetProgress() {
		s.addReport(report)
	}
}
