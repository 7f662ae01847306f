package gate_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/base/schemacheck"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
)

func TestDecide_DeniesInvalidArguments(t *testing.T) {
	schema, err := schemacheck.Compile([]byte(`{"type":"object","properties":{"n":{"type":"integer"}}}`))
	if err != nil {
		t.Fatal(err)
	}
	rules := rulesOf(t, approval.Rules{})
	call := callOf("s", "a", narrow.ReadOnly)
	call.Schema = schema
	if got := rules.Decide(call); got.Verdict != journal.VerdictAllow {
		t.Errorf("valid arguments: %+v", got)
	}
	call.Arguments = []byte(`{"n":"one"}`)
	if got := rules.Decide(call); got.Verdict != journal.VerdictDeny || got.Rule != gate.ByArguments {
		t.Errorf("invalid arguments: %+v", got)
	}
}

func TestDecide_DoesNotCallUncheckedArgumentsAMismatch(t *testing.T) {
	schema, err := schemacheck.Compile([]byte(`{"type":"object","properties":{"next":{"$ref":"#"}}}`))
	if err != nil {
		t.Fatal(err)
	}
	call := callOf("s", "a", narrow.ReadOnly)
	call.Schema = schema
	call.Arguments = []byte(strings.Repeat(`{"next":`, 300) + "{}" + strings.Repeat("}", 300))
	got := rulesOf(t, approval.Rules{}).Decide(call)
	if got.Verdict != journal.VerdictDeny || got.Rule != gate.ByArguments {
		t.Fatalf("got %+v", got)
	}
	if text := got.Err.Error(); !strings.Contains(text, "too complex to check") || strings.Contains(text, "not match") {
		t.Errorf("the error is %q", text)
	}
}

func TestDecide_DeniesEverythingIfTheRulesAreUnusable(t *testing.T) {
	rules := rulesOf(t, approval.Rules{})
	rules.Denied = errors.New("the stored rules do not compile")
	if got := rules.Decide(callOf("s", "a", narrow.ReadOnly)); got.Verdict != journal.VerdictDeny || !errors.Is(got.Err, rules.Denied) {
		t.Errorf("got %+v", got)
	}
}

func TestDecide_AppliesRulesOnLabels(t *testing.T) {
	rules := rulesOf(t, approval.Rules{
		Labels: map[string][]string{"untrusted": {"web__*"}},
		Custom: []approval.Rule{{Name: "after-web", When: `"untrusted" in labels`, Then: journal.VerdictDeny}},
	})
	call := callOf("s", "a", narrow.ReadOnly)
	if got := rules.Decide(call); got.Verdict != journal.VerdictAllow {
		t.Errorf("without the label: %+v", got)
	}
	call.Labels = []journal.Label{{Name: "untrusted"}}
	if got := rules.Decide(call); got.Verdict != journal.VerdictDeny || got.Rule != "after-web" {
		t.Errorf("with the label: %+v", got)
	}
}
