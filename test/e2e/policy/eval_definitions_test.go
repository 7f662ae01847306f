package policy_test

import (
	"database/sql"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/turn/rebuild"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/spec"
)

var longDescription = strings.Repeat("A long description. ", 500)

// describedAgent returns a runtime and an agent with one tool, which has longDescription.
func describedAgent(t testing.TB, store journal.Store) (*psych.Runtime, spec.Version) {
	server := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "find", Description: longDescription, Annotations: `{"readOnlyHint":true}`}))
	script := scripted.New(scripted.Turn{ToolCalls: []scripted.Call{{Name: "crm__find"}}}, scripted.Turn{Text: "done"})
	return harness.Start(t, psych.Options{MCP: &psych.MCP{}, Store: store, Model: psych.UseModel(script)}), harness.Agent(t, nil, harness.ServerSpec(server))
}

func TestDefinitions_FurtherRunAddsOnlyDigests(t *testing.T) {
	path := filepath.Join(t.TempDir(), "psych.db")
	store := must(sqlite.Open(t.Context(), path))(t)
	t.Cleanup(func() { _ = store.Close() })
	runtime, version := describedAgent(t, store)
	db := must(sql.Open("sqlite", path))(t)
	defer func() { _ = db.Close() }()
	query := func(text string) (n int) {
		if err := db.QueryRowContext(t.Context(), text).Scan(&n); err != nil {
			t.Fatal(err)
		}
		return n
	}
	const documents = `SELECT sum(length(body)) FROM documents`
	complete(t, runtime, harness.Acme, version, "start")
	first := query(documents)
	complete(t, runtime, psych.Scope{Tenant: "acme", Principal: "bob"}, version, "start")
	if second := query(documents); first < len(longDescription) || first > 2*len(longDescription) || second != first {
		t.Errorf("the documents have %d bytes after one Run and %d after two", first, second)
	}
	// The tag shows that the previous release reads the record.
	if n := query(`SELECT count(*) FROM records WHERE type = 'turn_started@18' AND length(body) < 100`); n != 4 {
		t.Errorf("%d of 4 turns are small and in the previous release's format", n)
	}
}

func TestDefinitions_BelongToOneTenant(t *testing.T) {
	for name, open := range map[string]func(testing.TB) journal.Store{
		"sqlite": harness.NewStore,
		"postgres": func(t testing.TB) journal.Store {
			store := must(postgres.Open(t.Context(), postgrestest.Start(t).Database()))(t)
			t.Cleanup(func() { _ = store.Close() })
			return store
		},
	} {
		t.Run(name, func(t *testing.T) {
			store, ctx, other := open(t), t.Context(), psych.Scope{Tenant: "other"}
			runtime, version := describedAgent(t, store)
			digestsOf := func(id string) []string {
				return must(store.Read(ctx, id, 1))(t)[0].Entry.(journal.TurnStarted).Definitions
			}
			stored := func(digest string) bool {
				_, err := runlog.Document(ctx, store, digest)
				_, missing := errors.AsType[*journal.UnknownDocument](err)
				return !missing
			}
			checkComplete := func(id string) {
				t.Helper()
				if turn := must(rebuild.Request(ctx, store, id, 2))(t); turn.Tools[0].Description != longDescription {
					t.Errorf("the definition is missing: %q", turn.Missing)
				}
			}
			remove := func(id string) {
				if err := runtime.Runs().Delete(ctx, id, "ann"); err != nil {
					t.Fatal(err)
				}
			}
			first, second := complete(t, runtime, harness.Acme, version, "start"), complete(t, runtime, harness.Acme, version, "start")
			foreign := complete(t, runtime, other, version, "start")
			own, others := digestsOf(first), digestsOf(foreign)

			var export strings.Builder
			if err := runtime.Admin().Export(ctx, harness.Acme, &export); err != nil || strings.Count(export.String(), longDescription) != 1 {
				t.Errorf("the export has the definition %d times; err = %v", strings.Count(export.String(), longDescription), err)
			}
			remove(first)
			checkComplete(second)
			if remove(second); len(own) != 2 || slices.ContainsFunc(own, stored) {
				t.Errorf("the definitions %q outlive their Runs", own)
			}
			checkComplete(foreign)
			checkComplete(complete(t, runtime, harness.Acme, version, "start")) // from the cached offer
			if err := runtime.Admin().EraseTenant(ctx, other.Tenant); err != nil || slices.ContainsFunc(others, stored) {
				t.Errorf("the definitions outlive their tenant; err = %v", err)
			}
		})
	}
}
