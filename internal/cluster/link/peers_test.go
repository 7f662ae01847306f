package link_test

import (
	"strings"
	"sync"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/linktest"
)

// The normal traffic of a Proto.Actor cluster is never rejected.
func TestLink_CarriesClusterTraffic(t *testing.T) {
	t.Parallel()
	a, b := pair(t, linktest.NewCA(t))
	identity, id := b.find("i", a)

	if got := b.send(command{Do: "ask", Identity: identity, Text: "hello"}); got.Text != "a:hello" {
		t.Fatalf("asked over the wire: %+v", got)
	}
	if got := b.send(command{Do: "ask", Identity: identity, Text: "big", Bytes: 256 << 10}); len(got.Text) != len("a:big")+256<<10 {
		t.Errorf("a message of 256 KiB came back with %d bytes: %s", len(got.Text), got.Error)
	}
	if got := b.send(command{Do: "call", Address: a.address, Identity: strings.Replace(id, "$", "$zz", 1), Text: "x"}); !strings.Contains(got.Error, "dead letter") {
		t.Errorf("an actor that is not there: %+v", got)
	}

	// An actor on b watches one on a.
	watcher, _ := a.find("w", b)
	if got := a.send(command{Do: "ask", Identity: watcher, Text: "watch " + a.address + " " + id}); got.Error != "" {
		t.Fatal(got.Error)
	}
	if got := b.send(command{Do: "ask", Identity: identity, Text: "end"}); got.Text != "a:end" {
		t.Errorf("asked to end: %+v", got)
	}
	b.until("the end of an actor that it watched", command{Do: "state"}, func(s response) bool { return s.Watched["stopped"] == 1 })
	b.until("the end of an activation", command{Do: "state"}, func(s response) bool { return s.Ended == 1 })

	for _, one := range []*process{a, b} {
		if got := one.send(command{Do: "state"}); len(got.Refused) != 0 || got.Lost != 0 {
			t.Errorf("node %s rejected or lost valid traffic: %+v", one.name, got)
		}
	}

	// Watchers are notified when a peer dies.
	again, id := b.find("x", a)
	if got := a.send(command{Do: "ask", Identity: watcher, Text: "watch " + a.address + " " + id}); got.Error != "" {
		t.Fatal(got.Error)
	}
	if got := b.send(command{Do: "ask", Identity: again, Text: "after the watch"}); got.Error != "" {
		t.Fatal(got.Error)
	}
	if err := a.running.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	b.until("the loss of an actor that it watched", command{Do: "state"}, func(s response) bool { return s.Watched["unreachable"] == 1 })
}

// Requests run concurrently in both directions, and each must get its own response.
func TestLink_ConcurrentRequests(t *testing.T) {
	t.Parallel()
	a, b := pair(t, linktest.NewCA(t))
	_, there := b.find("i", a)
	_, back := a.find("j", b)
	var both sync.WaitGroup
	both.Go(func() {
		if got := b.send(command{Do: "storm", Address: a.address, Identity: there}); got.Error != "" {
			t.Error(got.Error)
		} else {
			t.Log(got.Text)
		}
	})
	if got := a.send(command{Do: "storm", Address: b.address, Identity: back}); got.Error != "" {
		t.Error(got.Error)
	}
	both.Wait()
	for _, one := range []*process{a, b} {
		if got := one.send(command{Do: "state"}); len(got.Refused) != 0 || got.Lost != 0 {
			t.Errorf("node %s rejected or lost valid traffic: %+v", one.name, got)
		}
	}
}

// Peers accept the disconnect request of a node that leaves.
func TestLink_AcceptsGracefulDisconnect(t *testing.T) {
	t.Parallel()
	a, b := pair(t, linktest.NewCA(t))
	identity, _ := b.find("i", a)
	a.find("j", b)
	b.send(command{Do: "leave"})
	got := a.until("the loss of a peer that left", command{Do: "state"}, func(s response) bool { return s.Lost > 0 })
	if len(got.Refused) != 0 {
		t.Errorf("the disconnect was rejected: %v", got.Refused)
	}
	if got := a.send(command{Do: "ask", Identity: identity, Text: "alone"}); got.Text != "a:alone" {
		t.Errorf("the node that stays: %+v", got)
	}
}

// A local mistake drops one message and leaves the stream open.
func TestLink_InvalidOutgoingMessageKeepsStreamOpen(t *testing.T) {
	t.Parallel()
	a, b := pair(t, linktest.NewCA(t))
	identity, id := b.find("i", a)
	b.send(command{Do: "invalid", Address: a.address, Identity: id, Bytes: 1 << 20})
	if got := b.send(command{Do: "ask", Identity: identity, Text: "after it"}); got.Text != "a:after it" {
		t.Errorf("after invalid messages: %+v", got)
	}
	if got := a.send(command{Do: "state"}); len(got.Refused) != 0 {
		t.Errorf("it was sent: %+v", got)
	}
	if got := b.send(command{Do: "state"}); got.Lost != 0 {
		t.Errorf("the stream was closed: %+v", got)
	}
	for _, text := range []string{"google.protobuf.Duration", "peers do not accept its type", "it is too large"} {
		// The log arrives through another pipe than the responses.
		b.until("a log line with "+text, command{Do: "state"}, func(response) bool { return strings.Contains(b.logged.String(), text) })
	}
	if strings.Contains(b.logged.String(), "xxxx") {
		t.Error("the log has what was in the message")
	}
}

// A node neither sends nor receives while Options.Valid is false, and recovers afterwards.
func TestLink_DropsTrafficWhileMembershipIsInvalid(t *testing.T) {
	t.Parallel()
	a, b := pair(t, linktest.NewCA(t))
	identity, id := b.find("i", a)
	a.send(command{Do: "silent", Text: "yes"})
	if got := b.send(command{Do: "call", Address: a.address, Identity: id, Text: "anybody?", Brief: true}); !strings.Contains(got.Error, "timeout") {
		t.Errorf("request to an invalid node = %+v, want a timeout", got)
	}
	if _, at := a.find("j", a); at == "" {
		t.Error("local activation failed")
	}
	a.send(command{Do: "silent", Text: "no"})
	b.until("a handshake response", command{Do: "ask", Identity: identity, Text: "again", Brief: true}, func(s response) bool { return s.Text == "a:again" })
	if got := a.send(command{Do: "state"}); len(got.Refused) != 0 {
		t.Errorf("dropped messages were counted as rejected: %+v", got)
	}
}
