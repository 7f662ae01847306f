package link_test

import (
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/linktest"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// With a delay between the nodes, a new stream is still in its handshake when the old one reports its end.
func TestLink_ClosedStreamDoesNotCloseItsReplacement(t *testing.T) {
	t.Parallel()
	const (
		roundTrip        = 20 * time.Millisecond
		maxReconnections = 8
	)
	relays := map[string]*nettest.DelayRelay{}
	listening := map[string]string{}
	members := map[string]string{}
	for _, name := range []string{"a", "b"} {
		listening[name] = testenv.ReservePort(t, "127.0.0.1").String()
		relays[name] = nettest.NewDelayRelay(t, "tcp://"+listening[name], roundTrip)
		members[name] = strings.TrimPrefix(relays[name].URL, "tcp://")
	}
	a, b := pairAt(t, linktest.NewCA(t), listening, members)
	_, id := b.find("i", a)

	before := relays["a"].Connections()
	b.send(command{Do: "reconnect", Address: a.address, Identity: id})
	responses := 0
	b.until("40 responses", command{Do: "call", Address: a.address, Identity: id, Text: "hello", Brief: true}, func(got response) bool {
		if reconnections := relays["a"].Connections() - before; reconnections > maxReconnections {
			t.Fatalf("the node has reconnected %d times", reconnections)
		}
		if got.Text == "a:hello" {
			responses++
		}
		return responses == 40
	})
	if relays["a"].Connections() == before {
		t.Fatal("the node never reconnected")
	}

	// The end of the replacement must still be reported, or the node would never dial that address again.
	lost := b.send(command{Do: "state"}).Lost
	if err := a.running.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	b.until("the loss of the new stream", command{Do: "state"}, func(got response) bool { return got.Lost > lost })
}
