package live

import (
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

const runID = "run"

var nodeNames = []string{"a", "b", "c"}

// simulation is one Run on three nodes with an unreliable network.
type simulation struct {
	t     *rapid.T
	nodes map[string]*exchange
	// pending holds the messages in flight.
	pending []func()
	log     []journal.Record
	// owners holds the publisher of every execution of the Run; the last one is current.
	owners []*Publisher
	// sent and unsent are the two parts of the current response.
	sent, unsent string
	// reasoning is what has been streamed of the current response's reasoning.
	reasoning string
	clients   []*client
}

// client applies events as the documentation tells clients to.
type client struct {
	hub             *Hub
	run             *subscription
	position        *cursor
	seq             int64
	text, reasoning string
}

func newSimulation(t *rapid.T) *simulation {
	s := &simulation{t: t, nodes: map[string]*exchange{}}
	for _, name := range nodeNames {
		s.nodes[name] = &exchange{
			hub: &Hub{}, watches: map[watchKey]*peerWatch{},
			wake: func(key watchKey) { s.pending = append(s.pending, func() { s.nodes[name].respond(key) }) },
			send: func(peer string, message any) {
				s.pending = append(s.pending, func() { s.deliver(name, peer, message) })
			},
		}
	}
	s.claim(journal.RunStarted{})
	s.record(journal.TurnStarted{})
	return s
}

func (s *simulation) deliver(from, to string, message any) {
	if data, err := proto.Marshal(message.(proto.Message)); err != nil || len(data) > 2*maxUpdateText {
		s.t.Fatalf("message of %d bytes: %v", len(data), err)
	}
	switch message := message.(type) {
	case *messages.WatchRun:
		s.nodes[to].onRequest(from, message)
	case *messages.RunUpdate:
		s.nodes[to].onUpdate(from, message)
	}
}

func (s *simulation) anyHub() *Hub {
	return s.nodes[rapid.SampledFrom(nodeNames).Draw(s.t, "node")].hub
}

func (s *simulation) owner() *Publisher { return s.owners[len(s.owners)-1] }

func (s *simulation) claim(entry journal.Entry) {
	s.owners = append(s.owners, s.anyHub().Publisher(runID))
	s.record(entry)
}

func (s *simulation) record(entry journal.Entry) {
	s.log = append(s.log, journal.Record{Seq: int64(len(s.log)) + 1, Entry: entry})
	s.owner().Recorded(s.log)
	s.forgetResponse()
}

func (s *simulation) forgetResponse() {
	s.sent = ""
	s.unsent = ""
	s.reasoning = ""
}

func (s *simulation) reason(t *rapid.T) {
	delta := rapid.SampledFrom([]string{"a", "b", "€", strings.Repeat("€", maxUpdateText/2)}).Draw(t, "reasoning")
	s.owner().Reasoning(delta)
	s.reasoning += delta
}

func (s *simulation) stream(t *rapid.T) {
	s.unsent += rapid.StringOfN(rapid.RuneFrom([]rune("ab\né€😀")), 1, 4, -1).Draw(t, "text")
	cut := rapid.IntRange(0, len(s.unsent)).Draw(t, "bytes")
	s.owner().Text(s.unsent[:cut])
	s.sent, s.unsent = s.sent+s.unsent[:cut], s.unsent[cut:]
}

func (s *simulation) anyClient() *client {
	i := rapid.IntRange(0, len(s.clients)).Draw(s.t, "client")
	if i == len(s.clients) {
		s.clients = append(s.clients, &client{})
		s.connect(s.clients[i])
	}
	return s.clients[i]
}

func (s *simulation) connect(c *client) {
	c.hub, c.position = s.anyHub(), newCursor(c.seq)
	c.run = c.hub.subscribe(runID, func() {})
	c.run.watchers.Add(1)
}

func (c *client) disconnect() {
	c.run.watchers.Add(-1)
	c.hub.unsubscribe(c.run)
}

func (s *simulation) next(c *client) []Event {
	return c.position.advance(s.log[c.position.seq:], c.run.snapshot())
}

func (s *simulation) apply(c *client, events []Event) {
	for _, event := range events {
		switch event.Type {
		case TextDelta:
			if c.text += event.Text; !utf8.ValidString(event.Text) {
				s.t.Fatalf("delta %q splits a character", event.Text)
			}
		case ReasoningDelta:
			c.reasoning += event.Reasoning
			if !utf8.ValidString(event.Reasoning) {
				s.t.Fatal("a delta of reasoning splits a character")
			}
		case TextReset:
			c.text = ""
			c.reasoning = ""
		default:
			if c.seq++; event.Record.Seq != c.seq {
				s.t.Fatalf("got record %d, want %d", event.Record.Seq, c.seq)
			}
			if response, ok := event.Record.Entry.(journal.ModelCallFinished); ok {
				if c.text != response.Text {
					s.t.Fatalf("the deltas give %q, want %q", c.text, response.Text)
				}
				if c.reasoning != response.Reasoning {
					s.t.Fatalf("the deltas give the reasoning %.40q, want %.40q", c.reasoning, response.Reasoning)
				}
				c.text = ""
				c.reasoning = ""
			}
		}
	}
}

func (s *simulation) renew(*rapid.T) {
	for i, name := range nodeNames {
		s.nodes[name].renew(slices.Concat(nodeNames[:i], nodeNames[i+1:]))
	}
}

// heal delivers all pending messages. Each client must then also have the text of the unfinished response.
func (s *simulation) heal(t *rapid.T) {
	for s.renew(t); len(s.pending) > 0; s.pending = s.pending[1:] {
		s.pending[0]()
	}
	for _, c := range s.clients {
		if s.apply(c, s.next(c)); c.text != strings.ToValidUTF8(s.sent, "") || c.seq != int64(len(s.log)) {
			t.Fatalf("a client has %q at record %d, want %q at %d", c.text, c.seq, s.sent, len(s.log))
		}
		if c.reasoning != s.reasoning {
			t.Fatalf("a client has the reasoning %.40q, want %.40q", c.reasoning, s.reasoning)
		}
	}
}

func (s *simulation) reconnect(t *rapid.T) {
	c := s.anyClient()
	events := s.next(c)
	s.apply(c, events[:rapid.IntRange(0, len(events)).Draw(t, "received")])
	c.disconnect()
	s.connect(c)
}

func (s *simulation) actions() map[string]func(*rapid.T) {
	return map[string]func(*rapid.T){
		"stream": s.stream, "reason": s.reason, "renew": s.renew, "heal": s.heal, "reconnect": s.reconnect,
		"read":         func(*rapid.T) { c := s.anyClient(); s.apply(c, s.next(c)) },
		"retry":        func(*rapid.T) { s.owner().Reset(); s.forgetResponse() },
		"change owner": func(*rapid.T) { s.claim(journal.RunContinued{}) },
		"superseded owners stream": func(*rapid.T) {
			for _, owner := range s.owners[:len(s.owners)-1] {
				owner.Reset()
				owner.Reasoning("stale")
				owner.Text("stale")
			}
		},
		"finish response": func(t *rapid.T) {
			text := rapid.SampledFrom([]string{s.sent + s.unsent, "not what was streamed", ""}).Draw(t, "response")
			reasoning := s.reasoning
			if rapid.Bool().Draw(t, "discarded usage") {
				s.record(journal.ModelCallDiscarded{})
				s.reconnect(t)
			}
			s.record(journal.ModelCallFinished{Text: text, Reasoning: reasoning})
			s.record(journal.TurnStarted{})
		},
		"lose, reorder and duplicate": func(t *rapid.T) {
			batch := rapid.Permutation(s.pending).Draw(t, "order")
			batch, s.pending = batch[:min(len(batch), 8)], slices.Clone(batch[min(len(batch), 8):])
			for _, deliver := range batch {
				for range rapid.IntRange(0, 2).Draw(t, "copies") {
					deliver()
				}
			}
		},
	}
}

func TestWatchers_ReceiveExactTextDespiteFaults(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := newSimulation(t)
		t.Repeat(s.actions())
		s.unsent += strings.Repeat("😀", rapid.IntRange(0, 1).Draw(t, "large")*maxUpdateText/2)
		s.stream(t)
		s.heal(t)
		s.record(journal.RunFinished{})
		s.heal(t)

		for _, c := range s.clients {
			c.disconnect()
		}
		for _, owner := range s.owners {
			owner.Close()
			owner.Text("late")
		}
		for range watchRounds + 1 {
			s.renew(t)
		}
		for name, node := range s.nodes {
			if len(node.hub.topics)+len(node.watches) > 0 {
				t.Fatalf("node %s still holds state", name)
			}
		}
	})
}

// Such a node would respond to each update with the same request, so an update with only reasoning would never end.
func TestState_SendsNoReasoningToNodeThatDoesNotKnowIt(t *testing.T) {
	owner := &state{seq: 2}
	owner.reasoning.WriteString("Hmm.")
	request := &messages.WatchRun{Seq: 2}
	if update := owner.since(request); update != nil {
		t.Errorf("got the update %v", update)
	}
	owner.text.WriteString("No.")
	if update := owner.since(request); string(update.GetText()) != "No." || update.GetReasoning() != nil {
		t.Errorf("got the update %v, want only the text", update)
	}
}
