package interop_test

import (
	"encoding/json"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/venv"
	"github.com/psych-systems/psych-go/spec"
)

// The manual's example gets the response of an agent whose model streams. Both frameworks contact their vendors, so they run
// in a namespace that has only loopback.
func TestLargePeer_ADKAndStrands(t *testing.T) {
	testenv.LargePeer(t, "needs Google's ADK and Strands")
	env := venv.InstallCurrent(t, pythonFile("adk.txt"))
	if !venv.Isolate(t) {
		return
	}
	const response = "Order 7 has shipped."
	version := harness.Agent(t, func(s *spec.Spec) { s.Name = "support" })
	runtime := harness.Start(t, psych.Options{Model: psych.UseModel(harness.Play(harness.Say(response))), Store: harness.NewStore(t)})
	server := httptest.NewServer(httpapi.New(httpapi.Options{
		Runtime: runtime,
		Specs:   func() map[string]spec.Version { return map[string]spec.Version{"support": version} },
		Access:  access.Known{"ann": {Scope: harness.Acme}},
	}))
	defer server.Close()
	var serving sync.WaitGroup
	serving.Go(func() { _ = runtime.Serve(t.Context()) })
	t.Cleanup(serving.Wait)

	example := harness.Fenced(harness.ReadSection(t, "docs/guides/remote.md", "A2A"), "python")[0]
	example = strings.ReplaceAll(example, "http://127.0.0.1:8080", server.URL)
	for _, streaming := range []string{"streaming=False", "streaming=True"} {
		code := strings.ReplaceAll(example, "httpx_client=http", "httpx_client=http, "+streaming)
		command := env.Command(t, "python", pythonFile("adk_client.py"), code, "ann", "Where is order 7?")
		var log strings.Builder
		command.Stderr = &log
		output, err := command.Output()
		if err != nil {
			t.Fatalf("with %s: %v\n%s", streaming, err, &log)
		}
		var got struct{ ADK, Strands string }
		must(t, json.Unmarshal(output, &got))
		if got.ADK != response || strings.TrimSpace(got.Strands) != response {
			t.Errorf("with %s, ADK got %q and Strands %q, want %q", streaming, got.ADK, got.Strands, response)
		}
	}
}
