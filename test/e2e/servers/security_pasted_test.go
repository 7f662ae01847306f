package servers_test

import (
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

func TestPastedSecret_IsRejectedBeforeRunIsStored(t *testing.T) {
	t.Parallel()
	token, store := "ghp_"+strings.Repeat("a1", 18), harness.NewStore(t)
	runtime := harness.Start(t, psych.Options{
		Model: psych.UseModel(harness.Play(harness.Say("done"))), Store: store, MCP: &psych.MCP{Secrets: harness.Secrets{"acme": {token: "value"}}},
	})
	version := harness.Agent(t, nil, spec.Server{Name: "s", URL: mcptest.NewServer(t).URL(), Credential: token})
	other := psych.Scope{Tenant: "globex"}
	_, startErr := runtime.Start(t.Context(), other, version, "go")
	_, admitErr := runtime.Admit(t.Context(), other, version, "go")
	_, toolsErr := runtime.Tools(t.Context(), other, version)
	for _, err := range []error{startErr, admitErr, toolsErr} {
		if failure.KindOf(err) != failure.KindCredentialNotFound || strings.Contains(err.Error(), token) {
			t.Errorf("got %v", err)
		}
	}
	if end := harness.RunAgent(t, runtime, version).End; end.State != journal.StateCompleted {
		t.Errorf("a secret has that name, but: %+v", end.Error)
	}
}
