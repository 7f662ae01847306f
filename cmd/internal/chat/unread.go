package chat

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/truncate"
)

// sent is a message that a Run has accepted.
type sent struct {
	runID, text string
	// attached holds the paths of its files.
	attached []string
	// dropped means that Ctrl-C has removed it from the queue.
	dropped bool
}

// offerUnread is called when no Run is pending. It lists the messages that no model has read, and keeps them for /resend.
func (s *Session) offerUnread(ctx context.Context) {
	if len(s.sent) == 0 {
		return
	}
	s.unread = s.findUnread(ctx)
	s.sent = nil
	if len(s.unread) == 0 {
		return
	}
	s.Screen.note("/resend sends the following again")
	for _, m := range s.unread {
		if m.dropped {
			s.Screen.note("not sent: " + m.text)
		} else {
			s.Screen.note("not read: " + truncate.Fit(m.text, maxEcho))
		}
	}
}

// findUnread returns the messages that their Runs report as unread. A Run inherits the unread messages of the one before it,
// so the search goes back only to the last Run whose model has read something.
func (s *Session) findUnread(ctx context.Context) (unread []sent) {
	for _, id := range slices.Backward(s.sentRuns()) {
		messages := slices.DeleteFunc(slices.Clone(s.sent), func(m sent) bool { return m.runID != id })
		result, _ := s.Runtime.Runs().Get(ctx, id) // the error is that of a Run that did not complete
		read := max(len(messages)-result.Unread, 0)
		unread = slices.Concat(messages[read:], unread)
		if read > 0 {
			break
		}
	}
	return unread
}

// sentRuns returns the IDs of the Runs of s.sent, in the order in which they execute.
func (s *Session) sentRuns() (ids []string) {
	for _, m := range s.sent {
		if !slices.Contains(ids, m.runID) {
			ids = append(ids, m.runID)
		}
	}
	return ids
}

// resend sends the messages that [Session.offerUnread] has listed, as one.
func (s *Session) resend(ctx context.Context) error {
	if len(s.unread) == 0 {
		return errors.New("there is no unread message to send again")
	}
	var texts []string
	for _, m := range s.unread {
		texts = append(texts, m.text)
		s.attached = append(s.attached, m.attached...)
	}
	return s.send(ctx, strings.Join(texts, "\n\n"), queue)
}
