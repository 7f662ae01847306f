package runlog

import "github.com/psych-systems/psych-go/journal"

// reading tracks which of a Run's messages its model has read. A Run's messages are its input and those that steer it.
//
// A turn may start and never get a response, as when the Run is cancelled or the model is down. So a message counts as read only
// once the model has responded in a turn that showed it, at least with the start of a text.
type reading struct {
	// latest is the Run's latest message, shown is the latest one in the current turn's request, and answered is the latest one
	// that the model has read.
	latest, shown, answered messagePosition
}

// messagePosition identifies a message by its record, and by its number among the Run's messages. It is zero before the first.
type messagePosition struct {
	seq    int64
	number int
}

func (r *reading) observe(record journal.Record) {
	switch entry := record.Entry.(type) {
	case journal.RunStarted:
		// A retry continues the messages of another Run, and a client's call has no model.
		if entry.Retries == "" && entry.Client == "" {
			r.latest = messagePosition{record.Seq, 1}
		}
	case journal.MessageReceived:
		r.latest = messagePosition{record.Seq, r.latest.number + 1}
	case journal.TurnStarted:
		r.shown = r.latest
	case journal.ModelCallFinished:
		r.answered = r.shown
	case journal.RunFinished:
		if entry.IncompleteText != "" {
			r.answered = r.shown
		}
	}
}

// UnreadCount returns how many of the Run's messages its model has not read. They are always the last ones.
func (s *Summary) UnreadCount() int { return s.reading.latest.number - s.reading.answered.number }

// HasUnreadInput reports whether the Run has an input of its own, which its model has not read.
func (s *Summary) HasUnreadInput() bool { return s.UnreadCount() > len(s.Received) }

// ReadTo returns the sequence number of the latest message that the Run's model has read, or 0. Later ones are unread.
func (s *Summary) ReadTo() int64 { return s.reading.answered.seq }
