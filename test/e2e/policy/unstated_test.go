package policy_test

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// addSearch gives the server a tool with a default and a free-form object.
func (c *crm) addSearch() {
	const schema = `{"type":"object","properties":{"customer_id":{"type":"string"},` +
		`"stage":{"type":"string","default":"live"},"filter":{"type":"object"}}}`
	c.server.AddTool(&mcp.Tool{Name: "search", InputSchema: json.RawMessage(schema), Annotations: &mcp.ToolAnnotations{ReadOnlyHint: true}}, c.serve)
}

// wantSearch calls that tool along each path, and checks whether the server gets the call.
func (c *crm) wantSearch(arguments string, isSent bool) {
	c.t.Helper()
	for _, path := range []string{"direct", "deferred", "lead", "coder", "gateway"} {
		if path == "gateway" {
			c.call(client{token: "ann", spec: "direct"}, "crm__search", arguments)
		} else {
			c.run(c.script(path, "search", arguments))
		}
		if calls, _ := c.take(); (len(calls) == 1) != isSent {
			c.t.Errorf("%s with %s: the server got %+v", path, arguments, calls)
		}
	}
}

func TestGate_SeesDefaultsAndFreeFormObjectsOnEveryPath(t *testing.T) {
	t.Parallel()
	c := newCRM(t, true)
	c.addSearch()
	c.configure(bindCustomer + `rules: [{name: not-live, when: "has(args.stage) && args.stage == 'live'", then: deny}]`)
	c.wantSearch(`{"stage":"test","filter":{"open":true}}`, true)
	c.wantSearch(`{"stage":"test","filter":{"customer_id":"globex"}}`, false)
	c.wantSearch(`{}`, false)

	// A gateway call normally records no definitions. A replay of the last one needs the default.
	if turn := only[journal.TurnStarted](c.node, c.newestRun()); len(turn.Definitions) == 0 {
		t.Errorf("the gateway's call has recorded %+v", turn)
	}
}

func TestRules_StopAnAgentAsASubAgent(t *testing.T) {
	t.Parallel()
	c := newCRM(t, true)
	c.configure(bindCustomer + `rules: [{name: stop, tools: ["crm__*"], when: "spec in ['direct', 'coder']", then: deny}]`)
	for path, customers := range map[string][]string{"direct": nil, "coder": nil, "deferred": {"acme"}} {
		version, task := c.script(path, "orders", `{}`)
		nested := version.Spec()
		desk := harness.Agent(t, func(s *spec.Spec) { s.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: &nested}} })
		c.run(desk, harness.Steps(`helper {"task":`+quoted(task)+`}`))
		c.wantCustomers(customers...)
	}
}

func TestRules_StopTheSubAgentsOfASubAgent(t *testing.T) {
	t.Parallel()
	c := newCRM(t, true)
	c.configure(bindCustomer + `rules: [{name: stop, tools: ["crm__*"], when: "spec == 'claims'", then: deny}]`)
	for name, customers := range map[string][]string{"claims": nil, "loans": {"acme"}} {
		version, task := c.script("direct", "orders", `{}`)
		for _, above := range []string{name, "desk"} {
			nested := version.Spec()
			version = harness.Agent(t, func(s *spec.Spec) {
				s.Name = above
				s.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: &nested}}
			})
			task = harness.Steps(`helper {"task":` + quoted(task) + `}`)
		}
		c.run(version, task)
		c.wantCustomers(customers...)
	}
}

// missingProtections returns the subjects of a Run's warnings with the code protection_missing.
func (n *node) missingProtections(id string) (subjects []string) {
	result, err := n.runtime.Runs().Get(n.t.Context(), id)
	check(n.t, err)
	for _, warning := range result.WarningDetails {
		if warning.Code == "protection_missing" {
			subjects = append(subjects, warning.Subject)
		}
	}
	slices.Sort(subjects)
	return subjects
}

func TestServe_WarnsOfAProtectionThatItLacks(t *testing.T) {
	t.Parallel()
	c := newCRM(t, false)
	c.configure(bindCustomer + "approvals: {by_other: true}")
	approved := func(path string) string {
		id := c.run(c.script(path, "refund", `{}`))
		check(t, c.runtime.Runs().Approve(t.Context(), id, "", "cho"))
		return id
	}
	finished := c.wait(c.runtime.Resume(t.Context(), approved("direct")))
	followUp := c.run(c.specs["direct"], "Thanks.", psych.Following(finished))
	if got := append(c.missingProtections(finished), c.missingProtections(followUp)...); len(got) > 0 {
		t.Errorf("in the process that has the settings, the Runs lack %q", got)
	}
	waiting := []string{approved("direct"), approved("lead")}
	check(t, c.runtime.Close(t.Context()))

	core, logs := observer.New(zap.WarnLevel)
	options := c.options
	options.Logger = zap.New(core)
	bare := startNode(t, options, c.specs)
	serving, stop := context.WithCancel(t.Context())
	defer stop()
	go bare.runtime.Serve(serving)
	for _, id := range waiting {
		harness.Eventually(t, "the Run has finished", func() bool { return len(entries[journal.RunFinished](bare, id)) == 1 })
	}
	c.wantCustomers("acme", "acme", "acme") // an approved call keeps the value that its approver saw
	harness.Eventually(t, "the warning is logged", func() bool { return logs.FilterField(zap.String("code", "protection_missing")).Len() > 0 })

	firstWithout := bare.run(c.specs["direct"], "And now?", psych.Following(followUp))
	for _, id := range append(waiting, firstWithout) {
		if got := strings.Join(bare.missingProtections(id), " "); got != "bind by_other" {
			t.Errorf("the Run lacks %q", got)
		}
	}
	if got := bare.missingProtections(bare.run(c.specs["direct"], "Bye.", psych.Following(firstWithout))); len(got) > 0 {
		t.Errorf("the conversation still warns of %q", got)
	}
}
