package models_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

const deliveredOnce = "no lost or repeated message"

// conversation holds the messages that were sent to one conversation, in order.
type conversation struct {
	id       string
	scope    messages.Scope
	version  spec.Version
	messages []message
}

type message struct {
	text string
	// acknowledged is false if every attempt to send it failed, so that it may or may not be stored.
	acknowledged, steers bool
}

// sendMessage sends a message to one of the latest conversations. Like a client that misses a response, it repeats
// the request.
func (s *simulation) sendMessage(runtime *psych.Runtime) {
	age, mode := s.random.IntN(3), pick(s.random, "queue", "queue", "steer", "steer", "interrupt")
	if age >= len(s.conversations) {
		return
	}
	to := s.conversations[len(s.conversations)-1-age]
	s.admitted++
	sent := message{text: fmt.Sprint(nameOf(to.scope), " ", s.admitted), steers: mode == "steer"}
	options := []psych.StartOption{psych.Key(sent.text)}
	if option := map[string]psych.StartOption{"steer": psych.Steer(), "interrupt": psych.Interrupt()}[mode]; option != nil {
		options = append(options, option)
	}
	if to.version.Spec().ClientTools && !sent.steers {
		options = append(options, withClientTool(psych.Steer()))
	}
	s.logf("%s %q in %s", mode, sent.text, to.id)
	sent.text += s.hardContent(sent.text)
	for range 2 {
		_, err := runtime.Send(s.t.Context(), to.scope, to.id, to.version, sent.text, options...)
		sent.acknowledged = sent.acknowledged || err == nil
		time.Sleep(300 * time.Millisecond)
	}
	to.messages = append(to.messages, sent)
}

// violations compares the messages that were sent with those in the final state of the conversation's last Run.
func (c *conversation) violations(last *journal.State) (found []string) {
	var seen []string
	for _, one := range slices.Concat(last.Conversation, last.Unread) {
		if one.Role == model.RoleUser {
			text, _, _ := strings.Cut(one.Text, "\n\n<order of messages") // the note on a message that others have overtaken
			seen = append(seen, text)
		}
	}
	previous := -1
	for _, sent := range c.messages {
		at := slices.Index(seen, sent.text)
		switch {
		case at < 0 && !sent.acknowledged:
			continue
		case at < 0, slices.Contains(seen[at+1:], sent.text), !sent.steers && at < previous:
			found = append(found, fmt.Sprintf("%s: %.40q is missing, repeated or out of order in %.40q of %s", deliveredOnce, sent.text, seen, c.id))
		case !sent.steers:
			previous = at
		}
	}
	return found
}

func TestChecker_RejectsLostRepeatedAndReorderedMessages(t *testing.T) {
	t.Parallel()
	c := conversation{messages: []message{{text: "a", acknowledged: true}, {text: "b", acknowledged: true}, {text: "c"}}}
	for seen, want := range map[string]int{"ab": 0, "abc": 0, "a": 1, "abb": 1, "ba": 1} {
		var state journal.State
		for _, text := range seen {
			state.Conversation = append(state.Conversation, model.Message{Role: model.RoleUser, Text: string(text)})
		}
		if got := c.violations(&state); len(got) != want {
			t.Errorf("%s: violations = %q", seen, got)
		}
	}
}
