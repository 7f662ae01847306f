package offer_test

import (
	"slices"
	"testing"

	"github.com/psych-systems/psych-go/internal/turn/offer"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/narrow"
)

func TestTurnStarted_EncodesDefinitionsOnce(t *testing.T) {
	snapshot := &messages.Snapshot{Tools: []*messages.Tool{{Name: "find", InputSchema: []byte(`{"type": "object"}`)}}}
	resolved, err := offer.Resolve(nil, []offer.Server{{Alias: "crm", Snapshot: snapshot, Tenant: narrow.All(), Spec: narrow.All()}}, nil, 1000)
	if err != nil {
		t.Fatal(err)
	}
	first := resolved.TurnStarted("acme", 1)
	if allocations := testing.AllocsPerRun(10, func() { resolved.TurnStarted("acme", 2) }); allocations > 0 {
		t.Errorf("a further turn makes %v allocations", allocations)
	}
	if extended := resolved.WithOutputs().TurnStarted("acme", 3); extended.Definitions[0] == first.Definitions[0] || extended.Definitions[1] != first.Definitions[1] {
		t.Errorf("read_tool_output changed the digests %q to %q", first.Definitions, extended.Definitions)
	}
	if other := resolved.TurnStarted("other", 1); slices.ContainsFunc(other.Definitions, func(digest string) bool { return slices.Contains(first.Definitions, digest) }) {
		t.Errorf("two tenants share a digest: %q", other.Definitions)
	}
}
