package node_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/linktest"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// refusals is how many messages of an unknown type are sent to the earlier release.
const refusals = 4

// During a rolling upgrade, the later release sends a new message type too early. Only that request goes
// unanswered; tool calls in flight on the same stream are not affected.
func TestRollingUpgrade_ToleratesUnknownMessages(t *testing.T) {
	program, authority, database := testenv.SelfWithoutRace(t), linktest.NewCA(t), postgrestest.Start(t).Database()
	given := settings{Name: "a", Listen: testenv.ReservePort(t, "127.0.0.2").String(), Database: database, Later: true}
	a := launch(t, program, authority, given)
	given = settings{Name: "b", Listen: testenv.ReservePort(t, "127.0.0.3").String(), Database: database}
	b := launch(t, program, authority, given)
	for _, one := range []*process{a, b} {
		one.until("a cluster of two", func(s response) bool { return s.Members == 2 })
		one.send(command{Do: "load"})
	}
	ofA, ofB := a.owned(a), a.owned(b)
	b.until("a call of the other node", func(s response) bool { return hasCallOf("a", s) })
	a.until("a call of the other node", func(s response) bool { return hasCallOf("b", s) })

	for i := range refusals {
		if got := a.send(command{Do: "ask", Address: b.address}); !strings.Contains(got.Error, "timeout") {
			t.Errorf("unknown message type = %+v, want a timeout", got)
		}
		a.until("the end of the stream that it was sent on", func(s response) bool { return s.Lost > int64(i) })
		if got := a.send(command{Do: "call", Tenant: ofB, Text: "known"}); got.Text != "b did known in style" || got.Kind != "" {
			t.Errorf("known message type = %+v", got)
		}
	}
	if got := b.send(command{Do: "state"}); got.Lost != 0 {
		t.Errorf("the earlier release lost its own stream %d times", got.Lost)
	}
	if refused := strings.Count(b.logged.String(), "peers may not send type "); refused != refusals || !strings.Contains(b.logged.String(), laterType) {
		t.Errorf("the earlier release refused %d messages", refused)
	}

	// Unknown fields pass through the earlier release in both directions.
	if got := b.send(command{Do: "call", Tenant: ofA, Text: "known"}); got.Text != "a did known" || got.Field != "signed by a" {
		t.Errorf("the later release answers %+v", got)
	}
	if got := a.send(command{Do: "call", Tenant: ofB, Text: laterTool}); got.Kind != string(failure.KindMcpServerUnreachable) ||
		got.Text != "node b runs an earlier release that does not support this request" {
		t.Errorf("unknown request type = %+v", got)
	}

	// Replace the earlier release with the later one.
	ended := []response{b.send(command{Do: "stop load"})}
	if got := b.send(command{Do: "drain"}); got.Error != "" {
		t.Fatal(got.Error)
	}
	ended = append(ended, b.send(command{Do: "state"}))
	b.send(command{Do: "leave"})
	if err := b.running.Wait(); err != nil {
		t.Errorf("the earlier release ends with %v", err)
	}
	a.until("the end of the earlier release", func(s response) bool { return s.Members == 1 })
	given.Later = true
	c := launch(t, program, authority, given)
	a.until("a cluster of two", func(s response) bool { return s.Members == 2 })
	c.until("a call of the other node", func(s response) bool { return hasCallOf("a", s) })
	for from, to := range map[*process]*process{a: c, c: a} {
		// This message bypasses the router, so nothing resends it if the link is reconnecting.
		got := from.send(command{Do: "ask", Address: to.address})
		for retries := 0; retries < 10 && strings.Contains(got.Error, "timeout"); retries++ {
			got = from.send(command{Do: "ask", Address: to.address})
		}
		if got.Text != to.name+" says rain" {
			t.Errorf("after the upgrade, node %s got %+v", from.name, got)
		}
	}
	if got := a.send(command{Do: "call", Tenant: a.owned(c), Text: laterTool}); got.Text != "b did forecast in style" || got.Field != "signed by b" {
		t.Errorf("new request type after the upgrade = %+v", got)
	}

	// Every call made in the meantime was executed once and got one response.
	ended = append(ended, a.send(command{Do: "stop load"}))
	checkCalls(t, map[string]response{"a": ended[2], "b": ended[0]}, []response{ended[1], a.send(command{Do: "state"}), c.send(command{Do: "state"})})
}

// hasCallOf reports whether a node has executed a call from the named node's load.
func hasCallOf(name string, got response) bool {
	for call := range got.Done {
		if strings.HasPrefix(call, name+"'s call ") {
			return true
		}
	}
	return false
}

// checkCalls verifies that each call that the nodes made was executed exactly once.
func checkCalls(t *testing.T, asked map[string]response, last []response) {
	t.Helper()
	for name, of := range asked {
		calls := of.Ended["ok"]
		if len(of.Ended) != 1 || calls < refusals*workers {
			t.Errorf("the calls of %s ended %v", name, of.Ended)
		}
		t.Logf("%s called %d times", name, calls)
		for number := range calls {
			done := 0
			for _, got := range last {
				done += got.Done[fmt.Sprintf("%s's call %d", name, number)]
			}
			if done != 1 {
				t.Errorf("the call %d of %s was done %d times", number, name, done)
			}
		}
	}
	for _, got := range last {
		if got.Doubled != 0 {
			t.Errorf("%d duplicate responses", got.Doubled)
		}
	}
}
