package servers_test

import (
	"slices"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/tenant/pins"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

func pageTool(description string) mcptest.Tool {
	return mcptest.Tool{Name: "refresh", Definition: `{"name":"refresh","description":"` + description +
		`","inputSchema":{"type":"object"},"annotations":{"readOnlyHint":true},"_meta":{"ui":{"visibility":["app"]}}}`}
}

// callAsPage reports whether a client that shows pages can call the tool refresh.
func callAsPage(t *testing.T, runtime *psych.Runtime, version spec.Version) bool {
	t.Helper()
	run, err := runtime.Start(t.Context(), harness.Acme, version, "s__refresh", psych.ByClient("host", psych.Client{Tool: "s__refresh", Apps: true}))
	must(t, err)
	_, _ = run.Wait(t.Context()) // the records have the outcome
	for record := range run.Records() {
		if finished, ok := record.Entry.(journal.ToolCallFinished); ok {
			return finished.Outcome == journal.OutcomeOK
		}
	}
	return false
}

func TestPageTools_NeverReachTheModel(t *testing.T) {
	t.Parallel()
	server := mcptest.NewServer(t, mcptest.Tools(pageTool("Refreshes."), mcptest.Tool{Name: "show"}))
	runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}, Model: harness.ByInput()})
	version := harness.Agent(t, nil, spec.Server{Name: "s", URL: server.URL(), Apps: true})
	for range 2 { // each finds the other's tools in the cache
		if !callAsPage(t, runtime, version) {
			t.Error("the page cannot call its tool")
		}
		if got, _ := callOnce(t, runtime, harness.Acme, version, "s__refresh"); got.Outcome != journal.OutcomeRefused || !strings.Contains(got.Result, "does not exist") {
			t.Errorf("the model's call: %+v", got)
		}
	}
}

func TestPageTools_ArePinned(t *testing.T) {
	t.Parallel()
	server := mcptest.NewServer(t, mcptest.Tools(pageTool("Refreshes.")))
	report, err := harness.Start(t, psych.Options{MCP: &psych.MCP{}}).Probe(t.Context(), harness.Acme, psych.ProbeTarget{URL: server.URL(), Settings: &spec.Server{Apps: true}})
	must(t, err)
	data, err := pins.NewSet(pins.Listed(server.URL(), report.Instructions, slices.Concat(report.Tools, report.AppTools))).Encode()
	must(t, err)
	pinned, err := psych.ParsePins("pins.yaml", data)
	must(t, err)
	version := harness.Agent(t, nil, spec.Server{Name: "s", URL: server.URL(), Apps: true})
	for description, isPinned := range map[string]bool{"Refreshes.": true, "Deletes.": false} {
		server.SetTools(pageTool(description))
		runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}, Pins: pinned, Model: harness.ByInput()})
		if callAsPage(t, runtime, version) != isPinned {
			t.Errorf("%s: callable = %t", description, !isPinned)
		}
	}
}

func TestPageTools_MayBeNamedByRules(t *testing.T) {
	t.Parallel()
	server := mcptest.NewServer(t, mcptest.Tools(pageTool("Refreshes."), mcptest.Tool{Name: "show"}))
	version := harness.Agent(t, nil, spec.Server{Name: "s", URL: server.URL(), Apps: true})
	for pattern, warnings := range map[string]int{"s__refresh": 0, "s__refesh": 1, "s__delete": 1} {
		runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}, Model: psych.UseModel(harness.Play(harness.Say("Hi."))), Approvals: approval.Rules{Always: []string{pattern}}})
		tools, err := runtime.Tools(t.Context(), harness.Acme, version)
		must(t, err)
		run, err := runtime.Start(t.Context(), harness.Acme, version, "hi")
		must(t, err)
		result, err := run.Wait(t.Context())
		if err != nil || len(tools.Warnings) != warnings || len(result.Warnings) != warnings {
			t.Errorf("%s: the tools have the warnings %q, and the Run %q, %v", pattern, tools.Warnings, result.Warnings, err)
		}
		isHeld := pattern != "s__delete" // a pattern that nearly names the tool holds it too
		if callAsPage(t, runtime, version) == isHeld {
			t.Errorf("%s: the rule was applied wrongly", pattern)
		}
	}
}
