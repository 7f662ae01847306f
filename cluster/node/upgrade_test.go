package node_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/cluster/link/linktest"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/pgdatabase/postgrestest"
)

// refusals is how often the earlier release is sent what it does not know.
const refusals = 4

// A cluster is upgraded node by node, and the later release sends what the earlier one does
// not know too early. That costs who asked it an answer, and no call anything, whatever
// was on its way beside it.
func TestANodeOfALaterReleaseAndOneOfAnEarlierOne(t *testing.T) {
	program, authority, database := testenv.SelfWithoutRace(t), linktest.NewCA(t), postgrestest.Start(t).Database()
	given := settings{Name: "a", Listen: testenv.ReservePort(t, "127.0.0.2").String(), Database: database, Later: true}
	a := launch(t, program, authority, given)
	given = settings{Name: "b", Listen: testenv.ReservePort(t, "127.0.0.3").String(), Database: database}
	b := launch(t, program, authority, given)
	for _, one := range []*process{a, b} {
		one.until("a cluster of two", func(s answer) bool { return s.Members == 2 })
		one.say(command{Do: "load"})
	}
	ofA, ofB := a.owned(a), a.owned(b)
	b.until("a call of the other node", func(s answer) bool { return hasCallOf("a", s) })
	a.until("a call of the other node", func(s answer) bool { return hasCallOf("b", s) })

	for i := range refusals {
		if said := a.say(command{Do: "ask", Address: b.address}); !strings.Contains(said.Error, "timeout") {
			t.Errorf("what the earlier release does not know is answered by %+v", said)
		}
		a.until("the end of the stream that it was sent on", func(s answer) bool { return s.Lost > int64(i) })
		if said := a.say(command{Do: "call", Tenant: ofB, Text: "known"}); said.Text != "b did known in style" || said.Kind != "" {
			t.Errorf("what it knows is answered by %+v", said)
		}
	}
	if said := b.say(command{Do: "state"}); said.Lost != 0 {
		t.Errorf("the earlier release lost its own stream %d times", said.Lost)
	}
	if refused := strings.Count(b.logged.String(), "peers may not send type "); refused != refusals || !strings.Contains(b.logged.String(), laterType) {
		t.Errorf("the earlier release refused %d messages", refused)
	}

	// A field that the earlier release does not know arrives through it, both ways.
	if said := b.say(command{Do: "call", Tenant: ofA, Text: "known"}); said.Text != "a did known" || said.Field != "signed by a" {
		t.Errorf("the later release answers %+v", said)
	}
	if said := a.say(command{Do: "call", Tenant: ofB, Text: laterTool}); said.Kind != string(failure.KindMcpServerUnreachable) ||
		said.Text != "node b runs an earlier release that does not support this request" {
		t.Errorf("a question that the earlier release does not know is answered by %+v", said)
	}

	// The earlier release leaves, and the later one comes in its place.
	ended := []answer{b.say(command{Do: "rest"})}
	if said := b.say(command{Do: "drain"}); said.Error != "" {
		t.Fatal(said.Error)
	}
	ended = append(ended, b.say(command{Do: "state"}))
	b.say(command{Do: "leave"})
	if err := b.running.Wait(); err != nil {
		t.Errorf("the earlier release ends with %v", err)
	}
	a.until("the end of the earlier release", func(s answer) bool { return s.Members == 1 })
	given.Later = true
	c := launch(t, program, authority, given)
	a.until("a cluster of two", func(s answer) bool { return s.Members == 2 })
	c.until("a call of the other node", func(s answer) bool { return hasCallOf("a", s) })
	for from, to := range map[*process]*process{a: c, c: a} {
		// This message bypasses the router, so nothing resends it if the link is reconnecting.
		said := from.say(command{Do: "ask", Address: to.address})
		for retries := 0; retries < 10 && strings.Contains(said.Error, "timeout"); retries++ {
			said = from.say(command{Do: "ask", Address: to.address})
		}
		if said.Text != to.name+" says rain" {
			t.Errorf("of one release, the node %s is answered by %+v", from.name, said)
		}
	}
	if said := a.say(command{Do: "call", Tenant: a.owned(c), Text: laterTool}); said.Text != "b did forecast in style" || said.Field != "signed by b" {
		t.Errorf("of one release, a question is answered by %+v", said)
	}

	// Whatever was on its way meanwhile was done once, and answered once.
	ended = append(ended, a.say(command{Do: "rest"}))
	judge(t, map[string]answer{"a": ended[2], "b": ended[0]}, []answer{ended[1], a.say(command{Do: "state"}), c.say(command{Do: "state"})})
}

// hasCallOf reports whether a node has done a call of the load of another.
func hasCallOf(name string, said answer) bool {
	for call := range said.Done {
		if strings.HasPrefix(call, name+"'s call ") {
			return true
		}
	}
	return false
}

// judge holds what the nodes asked for against what was done.
func judge(t *testing.T, asked map[string]answer, last []answer) {
	t.Helper()
	for name, of := range asked {
		calls := of.Ended["ok"]
		if len(of.Ended) != 1 || calls < refusals*workers {
			t.Errorf("the calls of %s ended %v", name, of.Ended)
		}
		t.Logf("%s called %d times", name, calls)
		for number := range calls {
			done := 0
			for _, said := range last {
				done += said.Done[fmt.Sprintf("%s's call %d", name, number)]
			}
			if done != 1 {
				t.Errorf("the call %d of %s was done %d times", number, name, done)
			}
		}
	}
	for _, said := range last {
		if said.Doubled != 0 {
			t.Errorf("%d answers came to what was answered", said.Doubled)
		}
	}
}
