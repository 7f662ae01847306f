package runs_test

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/sandbox"
	"github.com/psych-systems/psych-go/spec"
)

// auditRequest is the message that makes an [auditor] look at the work so far.
const auditRequest = "What has been done?"

var (
	handleInText = regexp.MustCompile(`handle \\?"([^"\\]+)`)
	offsetInText = regexp.MustCompile(`continue with offset (\d+)`)
	pathInText   = regexp.MustCompile(`/files/[\w-]+\.md`)
)

// auditor is a model that follows a [harness.Script]. A turn that calls "spend" uses a million tokens. After auditRequest, it
// reads each handle and file that its request names, and responds with all that it has read, without its own calls and tasks.
type auditor struct{}

func (auditor) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	if slices.ContainsFunc(request.Messages, func(m model.Message) bool { return strings.Contains(m.Text, auditRequest) }) {
		return auditStep(request), nil
	}
	if request.NoToolCalls {
		return harness.Say(strings.Repeat("A finding.\n", 6000) + "The sources."), nil
	}
	response, err := harness.ScriptFollower{}.Generate(ctx, request, onText)
	if len(response.ToolCalls) > 0 && response.ToolCalls[0].Name == "spend" {
		response.Usage.Input = new(int64(1e6))
	}
	return response, err
}

func auditStep(request model.Request) model.Response {
	var told strings.Builder
	var wanted []string
	made := map[string]bool{}
	arguments := map[string]string{}
	for _, message := range request.Messages[1:] {
		for _, call := range message.ToolCalls {
			made[call.Name+" "+call.Arguments] = true
			arguments[call.ID] = call.Arguments
		}
		if message.Role == model.RoleAssistant {
			continue
		}
		// The result of the model's own write may not repeat its arguments.
		if item := gjson.Get(arguments[message.CallID], "item"); item.Exists() && !strings.Contains(message.Text, "was not") {
			fmt.Fprintln(&told, item.Str)
		}
		fmt.Fprintln(&told, message.Text)
		if next := offsetInText.FindStringSubmatch(message.Text); next != nil {
			handle := gjson.Get(arguments[message.CallID], "handle").Str
			wanted = append(wanted, fmt.Sprintf(`read_tool_output {"handle":%q,"offset":%s}`, handle, next[1]))
		}
	}
	for _, handle := range handleInText.FindAllStringSubmatch(told.String(), -1) {
		wanted = append(wanted, fmt.Sprintf(`read_tool_output {"handle":%q}`, handle[1]))
	}
	for _, path := range pathInText.FindAllString(told.String(), -1) {
		wanted = append(wanted, harness.OnPath("read_file", path))
	}
	for _, call := range wanted {
		name, arguments, _ := strings.Cut(call, " ")
		isOffered := slices.ContainsFunc(request.Tools, func(tool model.Tool) bool { return tool.Name == name })
		if !made[call] && isOffered {
			return harness.Ask(harness.Call(fmt.Sprint("audit", len(request.Messages)), name, arguments))
		}
	}
	return harness.Say(told.String())
}

// scriptSandbox runs a program whose code is a [harness.Script], one call at a time. It needs no process, so it works in
// virtual time.
type scriptSandbox struct{}

func (scriptSandbox) Usable(context.Context) error { return nil }

func (scriptSandbox) Run(ctx context.Context, program sandbox.Program, ask func(sandbox.Call)) (sandbox.Result, error) {
	var turns [][]string
	if err := json.Unmarshal([]byte(program.Code), &turns); err != nil {
		return sandbox.Result{}, err
	}
	for i, call := range slices.Concat(turns...) {
		name, arguments, _ := strings.Cut(call, " ")
		answered := make(chan struct{})
		ask(sandbox.Call{N: i + 1, Name: name, Arguments: []byte(arguments), Answer: func(sandbox.Answer) { close(answered) }})
		select {
		case <-answered:
		case <-ctx.Done():
			return sandbox.Result{}, ctx.Err()
		}
	}
	return sandbox.Result{Traceback: "the program stopped halfway"}, nil
}

// depot is a server that stores items. It never responds to a write of lastItem.
type depot struct {
	*mcptest.Server
	mu    sync.Mutex
	items []string
}

const lastItem = "item-last"

func storeItem(item string) string { return fmt.Sprintf(`crm__write {"item":%q}`, item) }

func newDepot(t testing.TB) *depot {
	d := &depot{}
	read := harness.Tool("read", nil)
	read.Annotations = `{"readOnlyHint":true}`
	write := harness.Tool("write", func(call mcptest.Call) mcptest.Result {
		item := gjson.Get(string(call.Arguments), "item").Str
		d.mu.Lock()
		d.items = append(d.items, item)
		d.mu.Unlock()
		if item == lastItem {
			<-t.Context().Done()
		}
		return mcptest.Text("stored")
	})
	write.Annotations = `{"readOnlyHint":false}`
	d.Server = mcptest.NewServer(t, mcptest.Tools(read, write))
	return d
}

func (d *depot) stored() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.items)
}

// fixture returns a runtime for a tree whose Specs all have the limits, files and programs. A read brings the label "private".
func (d *depot) fixture(t testing.TB, store journal.Store, limits spec.Limits) treeFixture {
	rules := approval.Rules{Labels: map[string][]string{"private": {"crm__read"}}, Never: []string{"crm__write"}}
	options := psych.Options{Store: store, Approvals: rules, Sandbox: scriptSandbox{}}
	return newFixtureWithModel(t, auditor{}, options, func(root *spec.Spec) {
		child := root.Agents[0].Spec
		for _, level := range []*spec.Spec{root, child, child.Agents[0].Spec} {
			level.Limits = limits
			level.Files = true
			level.MCPServers = []spec.Server{harness.ServerSpec(d.Server)}
			level.MCPServers[0].Timeout = time.Hour // a call then lasts until the deadline
			harness.WithPrograms(nil)(level)
		}
	})
}
