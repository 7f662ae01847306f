package telemetry_test

import (
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/telemetry"
)

func TestTraces_IdentifyTheTenantAndTheUsersHash(t *testing.T) {
	shop := mcptest.NewServer(t, mcptest.Tools(tool("find", `{"readOnlyHint":true}`)))
	model := callingModel(t, mcptest.ModelCall{ID: "one", Name: "shop__find", Arguments: "{}"})
	traces := newCollector(t)
	options := telemetry.Options{OTLP: traces.URL, Sample: 1, UserKey: new(secret.NewText("an-identity-key"))}
	p := newProcess(t, database(t), options, model, nil)
	run, err := p.Start(t.Context(), messages.Scope{Tenant: "acme", Principal: "ann"}, agent(t, nil, spec.Server{Name: "shop", URL: shop.URL()}), "go")
	awaitRun(t, run, err)
	p.shutdown()

	spans := traces.received(t)
	for name, span := range spans {
		got := []string{attribute(span, "psych.tenant"), attribute(span, "langfuse.trace.metadata.tenant"), attribute(span, "user.id")}
		if want := "acme acme 1db2e6fabb01a8db2c8205938628d387"; strings.Join(got, " ") != want {
			t.Errorf("%s has %q, want %s", name, got, want)
		}
	}
	if len(spans) != 3 {
		t.Errorf("got %d kinds of spans, want 3", len(spans))
	}
}
