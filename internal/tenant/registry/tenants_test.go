package registry

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
)

var doubling = "[1]" + strings.Repeat(".map(a,{a:a})", 15) + ".size() > 0"

// policyWith returns a policy with count rules that have the same verdict and condition.
func policyWith(count int, then, when string) []byte {
	var rules []map[string]string
	for i := range count {
		rules = append(rules, map[string]string{"name": fmt.Sprint("r", i), "then": then, "when": when})
	}
	data, _ := json.Marshal(map[string]any{"rules": rules})
	return data
}

// countCompilations counts the conditions that are compiled during a test, which must not be parallel.
func countCompilations(t *testing.T) *int {
	count, compile := 0, gate.CompileCondition
	gate.CompileCondition = func(when string) (gate.Condition, error) {
		count++
		return compile(when)
	}
	t.Cleanup(func() { gate.CompileCondition = compile })
	return &count
}

func TestParseTenant_LimitsCompilation(t *testing.T) {
	compiled := countCompilations(t)
	for _, c := range []struct {
		when, problem string
		atMost        int
	}{
		{doubling, "too complex to compile", 1},
		{strings.Repeat("args.a == 'b' || ", 230) + "true", "too complex in total", 12},
		{"args.amount > 100 && args.currency in ['EUR', 'USD'] && args.?cc.orValue([]).exists(a, !a.endsWith('@acme.example'))", "", 200},
	} {
		*compiled = 0
		_, _, err := ParseTenant(config.Config{}, "acme", policyWith(200, "deny", c.when))
		if (err == nil) != (c.problem == "") || err != nil && (failure.KindOf(err) != failure.KindSpecInvalid || !strings.Contains(err.Error(), c.problem)) {
			t.Errorf("%.40s: ParseTenant = %v, want %q", c.when, err, c.problem)
		}
		if *compiled > c.atMost {
			t.Errorf("%.40s: compiled %d conditions, want at most %d", c.when, *compiled, c.atMost)
		}
	}
}

func TestUpdatePolicy_CompilesOnlyForTheTenantItself(t *testing.T) {
	compiled := countCompilations(t)
	var stored []journal.Resource
	for tenant, data := range map[string][]byte{
		"denies": policyWith(200, "deny", doubling), "allows": policyWith(1, "allow", doubling), "quiet": policyWith(1, "allow", "true"),
	} {
		stored = append(stored, journal.Resource{ResourceKey: journal.ResourceKey{Kind: KindTenant, Tenant: tenant}, Data: data})
	}
	core, logs := observer.New(zap.ErrorLevel)
	loaded := UpdatePolicy(new(policy.Policy), stored, true, zap.New(core))
	process, err := gate.Compile(approval.Rules{Selectors: []string{"@write"}})
	if err != nil || *compiled != 0 {
		t.Fatalf("loading compiled %d conditions (%v)", *compiled, err)
	}
	decide := func(tenant string) gate.Decision {
		return loaded.Gate(process, tenant).Decide(gate.Call{Tool: gate.NewTool("s__t", "s", "t", narrow.Write), Arguments: []byte("{}")})
	}
	for range 2 {
		if got := decide("quiet"); got.Verdict != journal.VerdictAllow || *compiled != 1 {
			t.Errorf("the quiet tenant got %+v after %d compilations, want allow after 1", got, *compiled)
		}
	}
	if got := decide("allows"); got.Verdict != journal.VerdictAsk {
		t.Errorf("an allow rule that is too complex gave %+v, want ask", got)
	}
	if got := decide("denies"); got.Verdict != journal.VerdictDeny || !strings.Contains(got.Err.Error(), "too complex") {
		t.Errorf("a deny rule that is too complex gave %+v, want a denial that says so", got)
	}
	if logs.Len() != 201 || loaded.CheckTenant("denies") != nil {
		t.Errorf("logged %d errors, want one for each of 201 rules; CheckTenant = %v", logs.Len(), loaded.CheckTenant("denies"))
	}
}
