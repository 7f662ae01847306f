package connection

import (
	"fmt"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/messages"
)

// useConversation opens or uses a conversation's session, and returns its name.
func useConversation(m *machine, conversation string, now time.Time) string {
	name := toolcall.ConversationSession{Conversation: conversation, Opener: conversation}.Name()
	m.onGetCatalogue(asked(conversation), &messages.GetCatalogue{Target: &messages.Target{Session: name}}, now)
	m.onDialed(name, m.slots[name].epoch, nil, now)
	return name
}

func TestMachine_KeepsSessionThatWasUsedDuringItsCheck(t *testing.T) {
	m := ready(t)
	name := useConversation(m, "chat", begin)
	over := map[string]toolcall.SessionState{name: toolcall.SessionOver}
	useConversation(m, "chat", begin.Add(2*time.Second))
	m.onChecked(over, begin.Add(time.Second))
	m.expireSessions(begin, nil)
	if m.slots[name] == nil {
		t.Fatal("the session of a new Run was closed")
	}
	m.onChecked(over, begin.Add(3*time.Second))
	m.expireSessions(begin, nil)
	if m.slots[name] != nil {
		t.Error("the session is still open after a later check")
	}
}

func TestMachine_LimitsOnlySpareSessionsOfConversations(t *testing.T) {
	m := ready(t)
	needed := useConversation(m, "waiting", begin)
	oldest := useConversation(m, "oldest", begin)
	states := map[string]toolcall.SessionState{needed: toolcall.SessionInUse, oldest: toolcall.SessionSpare}
	for i := range maxIdleSessions {
		states[useConversation(m, fmt.Sprint(i), begin.Add(time.Second))] = toolcall.SessionSpare
	}
	m.onChecked(states, begin.Add(time.Minute))
	m.expireSessions(begin.Add(time.Minute), nil)
	for name := range states {
		if closed := m.slots[name] == nil; closed != (name == oldest) {
			t.Errorf("%s: closed = %t", name, closed)
		}
	}
}
