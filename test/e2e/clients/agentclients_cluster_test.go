//go:build !race

// Proto.Actor's remote package has data races.

package clients_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/cluster/membership/memory"
	"github.com/psych-systems/psych-go/cluster/mutualtls"
	"github.com/psych-systems/psych-go/cluster/node"
	"github.com/psych-systems/psych-go/internal/core/waitkind"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/linktest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
	tokenmemory "github.com/psych-systems/psych-go/tokenstore/memory"
)

// nodeModel is one node's model. It counts the requests of the Runs that execute there.
type nodeModel struct {
	model.Port

	requests atomic.Int64
}

func (m *nodeModel) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	m.requests.Add(1)
	return m.Port.Generate(ctx, request, onText)
}

// serveWaitsOnNodes starts a cluster that has one node for each model.
func serveWaitsOnNodes(t *testing.T, models ...model.Port) []waitFixture {
	return serveWaitsOnStore(t, harness.NewStore(t), models...)
}

// serveWaitsOnStore is like serveWaitsOnNodes, with a store of the caller's.
func serveWaitsOnStore(t *testing.T, store journal.Store, models ...model.Port) (nodes []waitFixture) {
	version := harness.Agent(t, func(s *spec.Spec) {
		s.Name = "waits"
		s.AskUser = true
		s.ClientTools = true
	}, waitServers(t)[0])
	tokens := tokenmemory.New()
	leases := memory.New()
	authority := linktest.NewCA(t)
	for i, port := range models {
		name := fmt.Sprint("n", i)
		ca, certificate, key := authority.Files(t, name, "127.0.0.1")
		nodes = append(nodes, serveWaits(t, version, port, func(options *psych.Options) {
			options.Store = store
			options.MCP = &psych.MCP{TokenStore: tokens}
			options.Cluster = &psych.Cluster{
				Join:   node.Join,
				Node:   name,
				Listen: testenv.LoopbackAddress(t),
				Leases: leases.Open(),
				Lease:  2 * time.Minute,
				TLS:    mutualtls.Files{CA: ca, Certificate: certificate, Key: key},
			}
		}))
	}
	for _, joined := range nodes {
		harness.WaitUntil(t, "the node knows its peers", func() bool {
			cluster, err := joined.runtime.Cluster(t.Context())
			return err == nil && len(cluster.Nodes) == len(nodes)
		})
	}
	return nodes
}

func TestCluster_ExecutesARunOnTheNodeOfItsWaitingCaller(t *testing.T) {
	testenv.Gate(t, "takes seconds")
	t.Parallel()
	other := &nodeModel{Port: waitFixture{}}
	near := serveWaitsOnNodes(t, waitFixture{}, other)[0]
	answer := choice{action: waitkind.Answer, text: "teal"}
	start := func(e *exchange, mode string) {
		e.run = e.post("/v1/runs", object{"spec": "waits", "input": e.input, mode: true}).Get("run_id").Str
	}
	// Each client starts a Run that asks a question, and answers it.
	clients := map[string]func(*exchange){
		"HTTP API": func(e *exchange) {
			start(e, "wait")
			e.wait = e.post("/v1/runs/"+e.run, nil).Get("waits.0")
			e.post("/v1/runs/"+e.run+"/answer?stream=true", object{"answer": answer.answer(e.wait)})
		},
		"AG-UI": func(e *exchange) {
			showAGUI(e)
			decideAGUI(e, answer)
		},
		"A2A": func(e *exchange) {
			message := object{"messageId": e.thread, "role": "ROLE_USER", "parts": []object{{"text": e.input}}}
			task := e.a2a("SendMessage", object{"message": message}).Get("result.task")
			e.run = task.Get("id").Str
			e.wait = task.Get("status.message.parts.1.data.waits.0")
			decideA2A(e, answer)
		},
		"MCP": func(e *exchange) {
			e.run = e.mcp(object{}, object{"arguments": object{"input": e.input}}).Get("result._meta.psych/run").Str
			decideMCP(e, answer)
		},
	}
	// staysNear reports whether a series of Runs made no model request on the other node, to which half of them hash.
	staysNear := func(t *testing.T, client func(*exchange)) bool {
		f := near
		f.t = t
		before := other.requests.Load()
		for range 10 {
			e := &exchange{waitFixture: &f, token: "approver", input: string(waitkind.Question), thread: fmt.Sprint("t", f.requests.Add(1))}
			client(e)
			result, err := f.runtime.Wait(t.Context(), e.run)
			check(t, err)
			equal(t, "text", result.Text, "done")
		}
		return other.requests.Load() == before
	}
	for name, client := range clients {
		t.Run(name, func(t *testing.T) {
			// The other node's poll may find a Run between the decision's commit and the claim, so repeat a failed series.
			for range 4 {
				if staysNear(t, client) {
					return
				}
			}
			t.Error("the other node executed Runs in every series")
		})
	}
	t.Run("without waiting", func(t *testing.T) {
		f := near
		f.t = t
		before := other.requests.Load()
		harness.WaitUntil(t, "the other node executes a Run", func() bool {
			e := &exchange{waitFixture: &f, token: "approver"}
			id := e.post("/v1/runs", object{"spec": "waits", "input": string(waitkind.Question)}).Get("run_id").Str
			_, err := f.runtime.Wait(t.Context(), id)
			check(t, err)
			return other.requests.Load() > before
		})
	})
}

// pausingModel streams one delta, and finishes its response when the channel is closed.
type pausingModel chan struct{}

func (m pausingModel) Generate(ctx context.Context, _ model.Request, onText func(string)) (model.Response, error) {
	onText("Hello")
	select {
	case <-m:
	case <-ctx.Done():
	}
	return harness.Say("Hello"), ctx.Err()
}

// One of the two nodes does not execute the Run, so it can get the unrecorded text only from the relay.
func TestCluster_RelaysTextToEveryNode(t *testing.T) {
	t.Parallel()
	port := make(pausingModel)
	defer close(port)
	nodes := serveWaitsOnNodes(t, port, port)
	e := &exchange{waitFixture: &nodes[0], token: "approver"}
	id := e.post("/v1/runs", object{"spec": "waits", "input": "Hi"}).Get("run_id").Str
	for _, watching := range nodes {
		text := ""
		for event, err := range watching.runtime.Events(harness.Timeout(t, time.Minute), id, 0) {
			check(t, err)
			if event.Text != "" {
				text = event.Text
				break
			}
		}
		equal(t, "live text", text, "Hello")
	}
}

// pollCountingStore counts the listings of unowned Runs.
type pollCountingStore struct {
	journal.Store

	polls atomic.Int64
}

func (s *pollCountingStore) Unwrap() journal.Store { return s.Store }

func (s *pollCountingStore) Orphans(ctx context.Context, now time.Time, limit int, except ...string) ([]journal.Orphan, error) {
	s.polls.Add(1)
	return s.Store.Orphans(ctx, now, limit, except...)
}

// A poll that follows each watch would compete with the caller's node for a Run that has just got its decision.
func TestCluster_PollsOnlyForAWatcherThatDoesNotExecuteTheRun(t *testing.T) {
	testenv.Gate(t, "takes seconds")
	t.Parallel()
	const runs, regularInterval = 40, 500 * time.Millisecond
	port := make(pausingModel)
	defer close(port)
	store := &pollCountingStore{Store: harness.NewStore(t)}
	nodes := serveWaitsOnStore(t, store, port, port)
	version := harness.Agent(t, nil)
	// extraPolls starts Runs on the first node, and watches each on the given one. It returns by how much the polls
	// exceeded the highest possible number of regular ones.
	extraPolls := func(watcher waitFixture) int {
		var ids []string
		for range runs {
			run, err := nodes[0].runtime.Start(t.Context(), harness.Acme, version, "Hi")
			check(t, err)
			ids = append(ids, run.ID())
		}
		began := time.Now()
		before := store.polls.Load()
		for _, id := range ids {
			for event, err := range watcher.runtime.Events(harness.Timeout(t, time.Minute), id, 0) {
				check(t, err)
				if event.Text != "" {
					time.Sleep(15 * time.Millisecond) // a scheduler combines the requests to poll for 10 ms
					break
				}
			}
		}
		polls := int(store.polls.Load() - before)
		regular := len(nodes) * int(time.Since(began)/regularInterval+1)
		return polls - regular
	}

	// Half of the Runs hash to each node. Starting to serve, and a renewal that overtakes a watch, add a few polls.
	if extra := extraPolls(nodes[0]); extra > runs/8 {
		t.Errorf("watching Runs on the node that executes them caused %d polls", extra)
	}
	harness.WaitUntil(t, "watching Runs on another node causes polls", func() bool { return extraPolls(nodes[1]) > 0 })
}
