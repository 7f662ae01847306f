package bench_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

var _ = registerGrowth("waits", measureWaits)

// waitCase is a way in which a Run waits for its caller.
type waitCase struct {
	name, spec string
	// tool is the tool that the model calls: "tick" needs approval, and "look" is a function of the client.
	tool string
}

var (
	heldCalls       = waitCase{name: "approvals", spec: "worker", tool: "tick"}
	clientFunctions = waitCase{name: "functions", spec: "worker", tool: "look"}
	subAgentCalls   = waitCase{name: "a sub-agent's approvals", spec: "lead", tool: "tick"}
)

func measureWaits(t testing.TB, e effort) []row {
	e.rounds = min(e.rounds, 5)
	node := startWaitingNode(t)
	var together, inTurns []row
	for _, c := range []waitCase{heldCalls, clientFunctions, subAgentCalls} {
		together = append(together, node.measureOneResponse(e, c))
	}
	for _, c := range []waitCase{heldCalls, clientFunctions} {
		inTurns = append(inTurns, node.measureTurns(e, c))
	}
	return append(
		worstOf("CPU per call when 50 calls of one response are settled one by one, against 5", together...),
		worstOf("CPU of turn 80 against turn 5, with one wait in each turn", inTurns...)...)
}

// waitingNode is a runtime on SQLite with its HTTP API, and a client of that API.
type waitingNode struct {
	t      testing.TB
	origin string
}

// Generate implements [model.Port]. The Run's input has the tool to call, the number of turns, and the calls in each turn.
// An agent with a sub-agent passes its input on instead.
func (*waitingNode) Generate(_ context.Context, request model.Request, _ func(string)) (model.Response, error) {
	input := request.Messages[0].Text
	var tool string
	var turns, calls int
	if _, err := fmt.Sscan(input, &tool, &turns, &calls); err != nil {
		return model.Response{}, err
	}
	arguments := `{"item":"%d.%d"}`
	name := ""
	for _, offered := range request.Tools {
		if strings.HasSuffix(offered.Name, "worker") {
			name = offered.Name
			arguments = `{"task":"` + input + ` %d.%d"}`
			turns = 1
			calls = 1
			break
		}
		if strings.HasSuffix(offered.Name, tool) {
			name = offered.Name
		}
	}
	turn := (len(request.Messages) - 1) / (calls + 1)
	if turn >= turns {
		return model.Response{Text: "done"}, nil
	}
	var response model.Response
	for i := range calls {
		call := model.ToolCall{ID: fmt.Sprintf("call_%d_%d", turn, i), Name: name, Arguments: fmt.Sprintf(arguments, turn, i)}
		response.ToolCalls = append(response.ToolCalls, call)
	}
	return response, nil
}

func startWaitingNode(t testing.TB) *waitingNode {
	n := &waitingNode{t: t}
	ctx, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	store, err := sqlite.Open(ctx, filepath.Join(t.TempDir(), "psych.db"))
	must(t, err)
	type item struct {
		Item string `json:"item"`
	}
	tick := psych.NewTool("tick", "", func(_ context.Context, _ psych.Scope, in item) (string, error) { return in.Item, nil })
	runtime, err := psych.New(psych.Options{
		Store:     store,
		Model:     psych.UseModel(n),
		Approvals: approval.Rules{Always: []string{"tick"}},
		Tools:     []psych.HostTool{tick},
	})
	must(t, err)

	none := spec.Model{Model: "none"}
	worker := spec.Spec{Name: "worker", Model: none, Tools: []string{"tick"}, ClientTools: true, Limits: spec.Limits{MaxTurns: 1000}}
	subAgent := spec.Spec{Name: "worker", Model: none, Tools: []string{"tick"}}
	lead := spec.Spec{Name: "lead", Model: none, Agents: []spec.Agent{{Name: "worker", Description: "Works.", Spec: &subAgent}}}
	specs := map[string]spec.Version{}
	for _, definition := range []spec.Spec{worker, lead} {
		specs[definition.Name], err = spec.New(definition)
		must(t, err)
	}
	server := httptest.NewServer(httpapi.New(httpapi.Options{
		Runtime: runtime,
		Specs:   func() map[string]spec.Version { return specs },
		Rate:    1 << 20,
		Burst:   1 << 20,
		Access:  access.Known{"ann": {Scope: psych.Scope{Tenant: "acme", Principal: "ann"}, Roles: []access.Role{access.Approver}}},
	}))
	var serving sync.WaitGroup
	serving.Go(func() { _ = runtime.Serve(ctx) })
	t.Cleanup(func() {
		server.Close()
		stop()
		serving.Wait()
		_ = runtime.Close(context.WithoutCancel(ctx))
		_ = store.Close()
	})
	n.origin = server.URL
	return n
}

func (n *waitingNode) measureOneResponse(e effort, c waitCase) row {
	perCall := func(calls int) func() float64 {
		return func() float64 {
			readings := n.settle(c, 1, calls)
			return (readings[calls] - readings[0]) / float64(calls)
		}
	}
	many, few := e.alternate(perCall(sized(4, 50)), perCall(sized(2, 5)))
	return atMost(c.name, many/few, 2, times).with("%.1f ms against %.1f ms", many, few)
}

// measureTurns compares the nine turns around turn 80 with those around turn 5.
func (n *waitingNode) measureTurns(e effort, c waitCase) row {
	span, turns := sized(2, 9), sized(6, 85)
	medians := e.alternateAll(func() []float64 {
		readings := n.settle(c, turns, 1)
		early := readings[span] - readings[0]
		late := readings[turns-1] - readings[turns-1-span]
		return []float64{early / float64(span), late / float64(span)}
	})
	early, late := medians[0][0], medians[0][1]
	return atMost(c.name, late/early, 2, times).with("%.1f ms against %.1f ms", late, early)
}

// settle starts a Run and settles its waits one by one, each after the Run has been suspended again. It returns the CPU
// time of the process before each wait is settled, and at the Run's end.
func (n *waitingNode) settle(c waitCase, turns, calls int) (readings []float64) {
	functions := ""
	if c == clientFunctions {
		functions = `,"tools":[{"name":"look","read_only":true,"input_schema":{"type":"object"}}]`
	}
	start := fmt.Sprintf(`{"spec":%q,"input":"%s %d %d"%s}`, c.spec, c.tool, turns, calls, functions)
	path := "/v1/runs/" + n.request(http.MethodPost, "/v1/runs", start).Get("run_id").Str
	for {
		run := n.awaitRest(path)
		readings = append(readings, ownCPUMS(n.t))
		if status := run.Get("status").Str; status != "suspended" {
			if status != "completed" || len(readings) != turns*calls+1 {
				n.t.Fatalf("%s: the Run ended after %d waits: %s", c.name, len(readings)-1, run)
			}
			return readings
		}
		callID := run.Get("waits.0.call_id").Str
		if c == clientFunctions {
			n.request(http.MethodPost, path+"/claim", fmt.Sprintf(`{"call_id":%q,"claimant":"bench"}`, callID))
			n.request(http.MethodPost, path+"/result", fmt.Sprintf(`{"call_id":%q,"claimant":"bench","outcome":"ok","text":"seen"}`, callID))
		} else {
			n.request(http.MethodPost, path+"/approve", fmt.Sprintf(`{"call_id":%q,"seen":%d}`, callID, run.Get("seq").Int()))
		}
	}
}

// awaitRest returns a Run once it is suspended or has finished. Like the client libraries, it reads the Run, follows its
// events until the next suspension, and reads it again.
func (n *waitingNode) awaitRest(path string) gjson.Result {
	for {
		run := n.request(http.MethodGet, path, "")
		if run.Get("status").Str != "running" {
			return run
		}
		response := n.open(http.MethodGet, fmt.Sprintf("%s/events?after=%d", path, run.Get("seq").Int()), "")
		for lines := bufio.NewScanner(response.Body); lines.Scan(); {
			if data, isData := strings.CutPrefix(lines.Text(), "data: "); isData && gjson.Get(data, "type").Str == "suspended" {
				break
			}
		}
		_ = response.Body.Close()
	}
}

func (n *waitingNode) request(method, path, body string) gjson.Result {
	response := n.open(method, path, body)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode >= http.StatusMultipleChoices {
		n.t.Fatalf("%s %s: %s %s, %v", method, path, response.Status, text, err)
	}
	return gjson.ParseBytes(text)
}

func (n *waitingNode) open(method, path, body string) *http.Response {
	request, err := http.NewRequestWithContext(n.t.Context(), method, n.origin+path, strings.NewReader(body))
	must(n.t, err)
	request.Header = http.Header{"Authorization": {"Bearer ann"}, "Content-Type": {"application/json"}}
	response, err := http.DefaultClient.Do(request)
	must(n.t, err)
	return response
}
