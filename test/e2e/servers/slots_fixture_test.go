package servers_test

import (
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/engine/testhook"
	"github.com/psych-systems/psych-go/internal/mcp/mcpwire"
	"github.com/psych-systems/psych-go/internal/mcp/processlimit"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	journalmemory "github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/launcher"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// slotLimits holds each tenant's max_processes, and serve.processes.
type slotLimits struct{ tenant, node int }

// slotNode is a runtime whose stdio servers a, b and c are simulated, so that it works in virtual time. Their tools return
// the name of the process. The tool work takes 20 seconds, and click needs approval.
type slotNode struct {
	t       testing.TB
	runtime *psych.Runtime
	limits  slotLimits

	mu     sync.Mutex
	starts int
	// running counts each tenant's processes, and alive counts all that have not exited.
	running map[string]int
	alive   int
}

// durableMemory lets Runs wait in the store, and is much cheaper to poll for virtual hours than SQLite.
type durableMemory struct{ *journalmemory.Store }

func (durableMemory) Durable() bool { return true }

func startSlotNode(t testing.TB, limits slotLimits, changes ...func(*psych.Options)) *slotNode {
	n := &slotNode{t: t, limits: limits, running: map[string]int{}}
	options := sessionOptions(durableMemory{journalmemory.New(0)}, "a__click", "b__click", "c__click")
	options.MCP.MaxProcesses = limits.node
	config := launcher.Config{Command: []string{"simulated"}, Sandbox: new(false), LegacyProtocol: true}
	options.Launchers = map[string]launcher.Config{"a": config, "b": config, "c": config}
	options.Tenants = slotTenants(limits.tenant)
	for _, change := range changes {
		change(&options)
	}
	options = testhook.With(options, testhook.Settings{StartProcess: n.startProcess, MinCheckInterval: time.Hour})
	n.runtime = startChatUser(t, options, localServer).runtime
	return n
}

func slotTenants(limit int) map[string]psych.Tenant {
	tenant := psych.Tenant{Launchers: []string{"*"}, MaxProcesses: limit}
	return map[string]psych.Tenant{"acme": tenant, "globex": tenant, "initech": tenant}
}

// slotServers parses a list such as "a:run b c?". A word is a launcher, then its session if that is private, and then a
// question mark if it is optional.
func slotServers(list string) (servers []spec.Server) {
	for word := range strings.FieldsSeq(list) {
		required, optional := strings.CutSuffix(word, "?")
		name, session, _ := strings.Cut(required, ":")
		servers = append(servers, spec.Server{
			Name:     name,
			Launcher: name,
			Session:  spec.Session(session),
			Optional: optional,
			Preload:  new(true),
		})
	}
	return servers
}

// user returns a user such as "acme/ann", whose agent has the given [slotServers].
func (n *slotNode) user(name, servers string) chatUser {
	tenant, principal, _ := strings.Cut(name, "/")
	version := harness.Agent(n.t, func(s *spec.Spec) { s.Limits.Deadline = 2 * time.Hour }, slotServers(servers)...)
	return chatUser{t: n.t, runtime: n.runtime, scope: psych.Scope{Tenant: tenant, Principal: principal}, version: version}
}

func (n *slotNode) started() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.starts
}

// answerWithin is like [chatUser.answer], for a Run that may wait long.
func (u chatUser) answerWithin(limit time.Duration, id string) string {
	u.t.Helper()
	result, err := u.runtime.Wait(harness.Timeout(u.t, limit), id)
	if result.State != journal.StateCompleted {
		u.t.Fatalf("the Run is %q after %s: %v; it last waited because: %s", result.State, limit, err, u.lastRetry(id))
	}
	return result.Text
}

// lastRetry returns the reason for a Run's latest retry, or "".
func (u chatUser) lastRetry(id string) (because string) {
	records, err := u.runtime.Runs().Records(u.t.Context(), id, 0)
	testfail.On(u.t, err)
	for _, record := range records {
		if retry, ok := record.Entry.(journal.RetryScheduled); ok {
			because = retry.Because
		}
	}
	return because
}

// simulatedProcess is a stdio server behind an in-memory pipe.
type simulatedProcess struct {
	net.Conn
	*processlimit.Permit
	node         *slotNode
	name, tenant string
	stop         sync.Once
	stopped      chan struct{}
}

func (n *slotNode) startProcess(key messages.PoolKey, permit *processlimit.Permit) mcpwire.Process {
	n.mu.Lock()
	defer n.mu.Unlock()
	tenant := key.Scope().Tenant
	n.starts++
	n.alive++
	n.running[tenant]++
	if n.running[tenant] > n.limits.tenant || n.alive > n.limits.node {
		n.t.Errorf("%d processes, by tenant %v, exceed the limits %+v", n.alive, n.running, n.limits)
	}
	client, server := net.Pipe()
	p := &simulatedProcess{
		Conn:    client,
		Permit:  permit,
		node:    n,
		name:    fmt.Sprintf("%s#%d", key.URL(), n.starts),
		tenant:  tenant,
		stopped: make(chan struct{}),
	}
	go p.serve(server)
	return p
}

func (*simulatedProcess) Secrets() []string { return nil }

func (p *simulatedProcess) Stop(bool) string {
	p.stop.Do(func() {
		close(p.stopped)
		_ = p.Close()
		p.node.mu.Lock()
		defer p.node.mu.Unlock()
		p.node.running[p.tenant]--
		p.node.alive--
		p.Exited()
	})
	return "exit status 0"
}

type simulatedRequest struct {
	ID     json.RawMessage
	Method string
	Params struct{ Name string }
}

func (p *simulatedProcess) serve(pipe net.Conn) {
	requests := json.NewDecoder(pipe)
	for {
		var request simulatedRequest
		if requests.Decode(&request) != nil {
			return
		}
		if request.ID == nil {
			continue
		}
		go func() {
			result, delay := p.resultOf(request)
			select {
			case <-time.After(delay):
				_, _ = fmt.Fprintf(pipe, `{"jsonrpc":"2.0","id":%s,"result":%s}`+"\n", request.ID, result)
			case <-p.stopped:
			}
		}()
	}
}

func (p *simulatedProcess) resultOf(request simulatedRequest) (result string, delay time.Duration) {
	switch request.Method {
	case "initialize":
		return `{"protocolVersion":"2025-11-25","capabilities":{"tools":{}},"serverInfo":{"name":"s","version":"1"}}`, time.Second
	case "tools/list":
		const tool = `{"name":%q,"inputSchema":{"type":"object"},"annotations":{"readOnlyHint":%t}}`
		return fmt.Sprintf(`{"tools":[`+tool+","+tool+","+tool+"]}", "id", true, "work", false, "click", false), 0
	}
	if request.Params.Name == "work" {
		delay = 20 * time.Second
	}
	return fmt.Sprintf(`{"content":[{"type":"text","text":%q}]}`, p.name), delay
}
