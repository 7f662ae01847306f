package toolcall

import (
	"strings"
	"time"
)

const prefix = "client/"

// SessionSaveInterval is how often a session's last-used time is saved, so that other processes see it.
const SessionSaveInterval = 10 * time.Second

// ClientSession returns the name of a client's session for a Spec, or "" if id is empty. The name omits the
// Scope, because the pool key already includes it.
func ClientSession(spec, id string) string {
	if id == "" {
		return ""
	}
	return prefix + spec + "/" + id
}

// OutlivesRuns reports whether the named session outlives the Runs that use it. That holds for a name from
// [ClientSession] or [ConversationSession.Name].
func OutlivesRuns(name string) bool { return strings.HasPrefix(name, prefix) }

// conversationPrefix starts the name of a conversation's session. The name has the form of a client's session, which is
// kept until it is idle. No real client has it, because a Spec's name is not empty. Nodes send it to each other, so it
// must not change.
const conversationPrefix = prefix + "/"

// ConversationSession identifies a session on a server that has "session: conversation".
type ConversationSession struct {
	// Conversation is the conversation's ID, and Opener the ID of the first Run that used the session. A conversation
	// has several sessions if two of its branches have been active at the same time.
	Conversation, Opener string
}

// Name returns the session's name in a target.
func (s ConversationSession) Name() string {
	return conversationPrefix + s.Conversation + "/" + s.Opener
}

// AsConversationSession is the inverse of [ConversationSession.Name]. It reports false for any other name.
func AsConversationSession(name string) (ConversationSession, bool) {
	rest, found := strings.CutPrefix(name, conversationPrefix)
	conversation, opener, _ := strings.Cut(rest, "/")
	return ConversationSession{Conversation: conversation, Opener: opener}, found
}

// SessionState indicates whether a conversation still needs one of its sessions.
type SessionState int

const (
	// SessionInUse means that an unfinished Run uses the session or may do so, or that the store could not be read.
	SessionInUse SessionState = iota
	// SessionSpare means that the session is only kept for a follow-up. Its process may be stopped if another needs the slot.
	SessionSpare
	// SessionOver means that the conversation has been idle for too long, or was deleted.
	SessionOver
)

// Labelled is an optional interface of a connection's session. With it, a Run learns from a tool list that its session was
// replaced, before it asks for the approval of a write.
type Labelled interface {
	// Label returns the label that a result would have now. It must not block.
	Label() string
}

// SessionReplacedError means that a request was not sent, because the session that its call requires has been replaced.
type SessionReplacedError struct {
	// Label is the label of the new session.
	Label string
}

func (SessionReplacedError) Error() string { return "the session was replaced" }
