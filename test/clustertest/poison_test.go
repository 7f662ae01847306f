//go:build linux

package clustertest

import (
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

const (
	// poisonModel is the model of the Run that crashes its host.
	poisonModel = "poison"
	// maxCrashes is the number of nodes that the Run may crash: its first owner and three that take it over.
	maxCrashes = 4
)

// poison makes each model request of one Run kill the node that sent it.
type poison struct {
	// senders receives the host that sent each request. The response is delayed until a value arrives on the
	// killed channel.
	senders chan string
	killed  chan struct{}
	over    chan struct{}
}

// respondPoisoned implements the model of the Run that crashes its hosts. It responds normally while o.poison
// is nil.
func (o *servers) respondPoisoned(request mcptest.ModelRequest) mcptest.ModelAnswer {
	p := o.poison.Load()
	if p == nil {
		return mcptest.Say("done")
	}
	host, _, _ := net.SplitHostPort(request.From)
	select {
	case p.senders <- host:
		<-p.killed
	case <-p.over:
	}
	return mcptest.ModelFailure(http.StatusServiceUnavailable, "the sender is dead")
}

// poisonousRun admits a Run that crashes every node that executes it. The cluster must fail it
// after a few crashes, and a retry must continue it. The Runs of the load share those nodes,
// and the final report requires all of them to complete.
func (s *testCluster) poisonousRun() {
	version, err := spec.Parse("poison.yaml", []byte("{name: poison, model: {model: "+poisonModel+"}}"))
	must(s.t, err)
	p := &poison{make(chan string), make(chan struct{}, 1), make(chan struct{})}
	defer close(p.over)
	s.servers.poison.Store(p)
	id, err := s.load.runtime.Admit(s.t.Context(), messages.Scope{Tenant: "poisoned", Principal: "agent"}, version, "go")
	must(s.t, err)

	crashes := 0
	for deadline := time.Now().Add(waitTimeout); !s.load.status(id).Status.Ended(); {
		select {
		case host := <-p.senders:
			one := s.nodes[slices.IndexFunc(s.nodes, func(n *node) bool { return n.address == host })]
			one.kill()
			p.killed <- struct{}{}
			s.note("the poisonous Run crashed " + one.name)
			one.start()
			crashes, deadline = crashes+1, time.Now().Add(waitTimeout)
		case <-time.After(200 * time.Millisecond):
		}
		if crashes > maxCrashes || time.Now().After(deadline) {
			s.servers.poison.Store(nil)
			s.errorf("the poisonous Run has not failed after %d crashes, want at most %d", crashes, maxCrashes)
			return
		}
	}
	s.servers.poison.Store(nil)
	if finished := s.awaitFinished(id); finished.State != journal.StateFailed || finished.Error.Kind != failure.KindRecoveryFailed || crashes < 2 {
		s.errorf("after %d crashes the poisonous Run ended %s with %+v, want RecoveryFailed after a takeover", crashes, finished.State, finished.Error)
		return
	}
	s.note("the poisonous Run failed")

	printed, err := s.nodes[0].command("runs retry " + id + " --detach")
	must(s.t, err)
	if finished := s.awaitFinished(strings.TrimSpace(printed)); finished.State != journal.StateCompleted {
		s.errorf("the retry of the poisonous Run ended %s with %+v", finished.State, finished.Error)
	}
	s.note("its retry finished")
}

// awaitNoSuspects waits until no Run is at its last takeover, or would be after its next one. A healthy Run can share three
// crashes with the poisonous Run, and then wait for a dead node's claim on its grant. If an unrelated fault removed its
// fourth owner, its journal would look like the poisonous Run's, which the cluster is required to fail.
func (s *testCluster) awaitNoSuspects() {
	const suspectTakeovers = 2
	isSuspect := func(run journal.Summary) bool {
		summary, err := runlog.Summarize(s.t.Context(), s.load.store, run.RunID)
		return err != nil || summary.Takeovers >= suspectTakeovers
	}
	await(s.t, "every suspect Run has made progress", func() bool {
		running, err := s.load.store.Runs(s.t.Context(), journal.Query{Status: journal.StatusRunning, Limit: -1})
		return err == nil && !slices.ContainsFunc(running, isSuspect)
	})
}

// awaitFinished returns the last record of a Run once it has finished.
func (s *testCluster) awaitFinished(id string) journal.RunFinished {
	await(s.t, id+" has finished", func() bool { return s.load.status(id).Status.Ended() })
	records, err := s.load.store.Read(s.t.Context(), id, 0)
	must(s.t, err)
	return records[len(records)-1].Entry.(journal.RunFinished)
}
