package storedspec_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/storedspec"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// joined formats an item for each number below count, and separates the items with commas.
func joined(count int, item string) string {
	items := make([]string, count)
	for i := range items {
		items[i] = strings.ReplaceAll(item, "#", fmt.Sprintf("%05d", i))
	}
	return strings.Join(items, ",")
}

// wideSchemas is a canonical form with four sub-agents, whose output schemas have 4,000 properties each.
var wideSchemas = `{"agents":[` + joined(4, `{"description":"d","name":"a#","spec":{"model":{"model":"m"},"name":"a",`+
	`"output_schema":{"properties":{`+joined(4000, `"p#":{}`)+`}}}}`) + `],"model":{"model":"m"},"name":"s"}`

// runOf returns the first record of a tenant's Run, with the hash of its definition.
func runOf(tenant, definition string) *journal.RunStarted {
	return &journal.RunStarted{
		Scope:      messages.Scope{Tenant: tenant, Principal: "ann"},
		Definition: []byte(definition),
		Version:    fmt.Sprintf("%x", sha256.Sum256([]byte(definition))),
	}
}

// read decodes a Run's Spec on a new account, and checks its hash.
func read(t *testing.T, budget *membudget.Budget, run *journal.RunStarted) {
	t.Helper()
	ctx, done := budget.Ensure(t.Context(), run.Scope.Tenant)
	defer done()
	version, err := storedspec.OfRun(ctx, "the Spec", run)
	if err != nil || version.Hash() != run.Version {
		t.Errorf("got the Version %q, want %s; error %v", version.Hash(), run.Version, err)
	}
	if used := membudget.From(ctx).Used(); used != 0 {
		t.Errorf("%d bytes stay charged", used)
	}
}

func TestDecode_ReportsACorruptSpec(t *testing.T) {
	const head = `{"model":{"model":"m"},"name":"s",`
	for definition, want := range map[string]string{
		"":                                "not valid JSON",
		"name: s\nmodel: m":               "not valid JSON",
		head:                              "not valid JSON",
		head + "\"tools\":[\"\xff\"]}":    "not valid JSON",
		`{}`:                              "name is required",
		`[]`:                              "must be",
		head + `"name":"t"}`:              "duplicate key",
		head + `"colour":1}`:              "colour",
		head + `"agents":[{}]}`:           "agent",
		head + `"call_order":"odd"}`:      "call order",
		head + `"output_schema":"{"}`:     "output_schema must be a JSON object",
		head + `"limits":{"max_cost":0}}`: "max_cost",
	} {
		altered := runOf("acme", definition)
		altered.Version = "another"
		_, ofAltered := storedspec.OfRun(t.Context(), "the Spec of run 7", altered)
		_, ofHashed := storedspec.OfRun(t.Context(), "the Spec of run 7", runOf("acme", definition))
		_, ofPublished := storedspec.Published(t.Context(), "acme", "s", []byte(definition), "")
		for _, err := range []error{ofAltered, ofHashed, ofPublished} {
			if failure.KindOf(err) != failure.KindSpecInvalid || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "is corrupt") {
				t.Errorf("%s: got the error %v, want %q", definition, err, want)
			}
		}
	}
}

func TestOfRun_ChecksOnlyASpecThatLacksItsHash(t *testing.T) {
	run := runOf("acme", `{"model":{"model":"m"},"name":"s","output_schema":{"$ref":"#"}}`)
	read(t, nil, run)
	run.Version = "another"
	for _, subject := range []string{"the Spec of run 1", "the Spec of run 2"} {
		_, err := storedspec.OfRun(t.Context(), subject, run)
		if err == nil || !strings.Contains(err.Error(), subject) || !strings.Contains(err.Error(), "not a usable JSON Schema") {
			t.Errorf("%s: got the error %v", subject, err)
		}
	}
}

func TestOfRun_IsNotSelectedByAClaimedHashOrAnotherOrder(t *testing.T) {
	ctx, done := membudget.New(64<<20).Ensure(t.Context(), "acme")
	defer done()
	first := runOf("acme", `{"model":{"model":"m"},"name":"s","output_schema":{"title":"t","type":"object"}}`)
	reordered := *first
	reordered.OutputOrder = "2:1,0"
	forged := *first
	forged.Definition = []byte(`{"model":{"model":"m"},"name":"s"}`)
	for _, test := range []struct {
		run  *journal.RunStarted
		want string
	}{
		{first, `{"title":"t","type":"object"}`},
		{&reordered, `{"type":"object","title":"t"}`},
		{&forged, ""},
	} {
		version, err := storedspec.OfRun(ctx, "the Spec", test.run)
		if got := string(version.Spec().OutputSchema); err != nil || got != test.want {
			t.Errorf("got the schema %s, want %s; error %v", got, test.want, err)
		}
	}
}

func TestOfRun_WaitsForMemory(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		budget := membudget.New(1 << 20)
		holder := budget.Open(t.Name(), "")
		holder.ForOutline()
		if err := holder.Charge(t.Context(), 8<<20); err != nil {
			t.Fatal(err)
		}
		read(t, budget, runOf(t.Name(), `{"model":{"model":"m"},"name":"small"}`))
		budget.DropCached(membudget.Scope{})

		ctx, cancel := context.WithCancel(membudget.With(t.Context(), budget.Open(t.Name(), "")))
		var cancelled error
		go func() { _, cancelled = storedspec.OfRun(ctx, "the Spec", runOf(t.Name(), wideSchemas)) }()
		go read(t, budget, runOf(t.Name(), wideSchemas))
		synctest.Wait()
		if waiting := budget.Usage().Waiting; waiting != 2 {
			t.Errorf("%d callers wait for memory, want 2", waiting)
		}
		cancel()
		synctest.Wait()
		if !errors.Is(cancelled, context.Canceled) {
			t.Errorf("the cancelled caller got %v", cancelled)
		}
		holder.Close()
		synctest.Wait()
		if usage := budget.Usage(); usage.Waiting != 0 || usage.InFlight != 0 || usage.Cached != 0 {
			t.Errorf("the budget is too small for the result, but its usage is %+v", usage)
		}
	})
}

func TestOfRun_ErasureDropsTheResult(t *testing.T) {
	budget := membudget.New(64 << 20)
	draft := runOf("acme", `{"model":{"model":"m"},"name":"s"}`)
	draft.Draft = true
	for erased, run := range map[membudget.Scope]*journal.RunStarted{
		{Tenant: "acme", Principal: "ann"}: draft,
		{Tenant: "acme"}:                   runOf("acme", string(draft.Definition)),
	} {
		read(t, budget, run)
		runtime.GC()
		before := budget.Usage().Cached
		budget.DropCached(erased)
		if after := budget.Usage().Cached; before == 0 || after != 0 {
			t.Errorf("erasing %v changed the cached bytes from %d to %d", erased, before, after)
		}
	}
}
