package servers_test

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
)

// A call waits for approval. Meanwhile an admin publishes another Version, and replaces the key.
func TestMovedServer_DoesNotGetTheNewKey(t *testing.T) {
	t.Parallel()
	const (
		newKey = "the-key-of-the-new-host"
		denial = `server "crm" has moved since this Run started, and credential "key" now belongs to its new address`
	)
	entry := func(name, url, credential string) spec.Server {
		return spec.Server{Name: name, URL: url, Credential: credential}
	}
	moved := func(_, other string) []spec.Server { return []spec.Server{entry("crm", other, "key")} }
	for name, test := range map[string]struct {
		// source is where the Specs are published: in a file, for a tenant, or for "*".
		source string
		// isCopy means that the Run's Version only shares the name of the published one.
		isCopy   bool
		servers  func(old, other string) []spec.Server
		isDenied bool
		// isDropped means that the Run continues without the server.
		isDropped bool
	}{
		"a tenant's Spec": {source: "acme", servers: moved, isDenied: true},
		"a shared Spec":   {source: "*", servers: moved, isDenied: true},
		"a file":          {source: "file", servers: moved, isDenied: true},
		"an edited copy":  {source: "acme", servers: moved, isCopy: true},
		"another name and host": {source: "acme", isDropped: true, servers: func(_, other string) []spec.Server {
			return []spec.Server{entry("sales", other, "key")}
		}},
		"another path": {source: "acme", servers: func(old, _ string) []spec.Server {
			return []spec.Server{entry("crm", old+"/v2", "key")}
		}},
		"a second host": {source: "acme", servers: func(old, other string) []spec.Server {
			return []spec.Server{entry("crm", old, "key"), entry("more", other, "key")}
		}},
		"another secret": {source: "acme", servers: func(_, other string) []spec.Server {
			return []spec.Server{entry("crm", other, "other-key")}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			old := mcptest.NewServer(t, mcptest.Tools(harness.WhoAmI()))
			runtime := harness.Start(t, psych.Options{
				Store:      harness.NewStore(t),
				Model:      psych.UseModel(harness.ScriptFollower{}),
				MCP:        &psych.MCP{},
				Approvals:  approval.Rules{Always: []string{"crm__whoami"}},
				SecretKeys: []secret.Text{secret.NewText(strings.Repeat("k", 32))},
			})
			var file atomic.Pointer[spec.Version]
			if test.source == "file" {
				runtime.AddScheduleSource(psych.ScheduleSource{Specs: func() map[string]spec.Version {
					return map[string]spec.Version{"agent": *file.Load()}
				}})
			}
			publish := func(version spec.Version, etag string) {
				file.Store(&version)
				if test.source != "file" {
					_, err := runtime.Admin().PutSpec(t.Context(), test.source, version, etag)
					check(t, err)
				}
			}
			version := harness.Agent(t, nil, entry("crm", old.URL(), "key"))
			if test.isCopy {
				publish(harness.Agent(t, nil), "")
			} else {
				publish(version, "")
			}
			_, err := runtime.Admin().PutSecret(t.Context(), harness.Acme, "key", secret.NewText("the-first-key"), "")
			check(t, err)
			run, err := runtime.Start(t.Context(), harness.Acme, version, harness.Steps("crm__whoami {}"))
			check(t, err)
			waiting, _ := run.Wait(t.Context())
			if waiting.State != psych.StateSuspended {
				t.Fatalf("the Run is %s", waiting.State)
			}

			publish(harness.Agent(t, nil, test.servers(old.URL(), mcptest.NewServer(t).URL())...), admin.AnyETag)
			_, err = runtime.Admin().PutSecret(t.Context(), harness.Acme, "key", secret.NewText(newKey), admin.AnyETag)
			check(t, err)
			check(t, runtime.Runs().Approve(t.Context(), run.ID(), waiting.Waits[0].CallID, "ann"))
			run, err = runtime.Resume(t.Context(), run.ID())
			check(t, err)
			result, err := run.Wait(t.Context())

			gotNewKey := slices.ContainsFunc(old.Requests(mcptest.Any), func(r mcptest.Request) bool {
				return r.Header.Get("Authorization") == "Bearer "+newKey
			})
			outcome := fmt.Sprint(result.Text, err)
			if test.isDropped && (err != nil || len(result.Warnings) != 1) {
				t.Errorf("the outcome is %s, with the warnings %q", outcome, result.Warnings)
			}
			if gotNewKey == (test.isDenied || test.isDropped) || strings.Contains(outcome, denial) != test.isDenied {
				t.Errorf("the old host got the new key: %v; the outcome is %s", gotNewKey, outcome)
			}
		})
	}
}

// Two servers share a key. One of them is missing from the Spec that is published between two writes of a Run. A node whose
// file does not have a new server yet is in the same situation.
func TestRemovedServer_DoesNotFailTheRun(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		kept := harness.NewLedger(t)
		removed := harness.NewLedger(t)
		shop := spec.Server{Name: "shop", URL: kept.URL(), Credential: "key"}
		crm := spec.Server{Name: "crm", URL: removed.URL(), Credential: "key"}
		version := harness.Agent(t, nil, shop, crm)
		var published atomic.Pointer[spec.Version]
		published.Store(&version)
		kept.On(mcptest.CallOf("write"), mcptest.Do("publish", func(*mcptest.Exchange) {
			published.Store(new(harness.Agent(t, nil, shop)))
		}))
		runtime := harness.Start(t, psych.Options{
			Store:     harness.NewStore(t),
			Model:     psych.UseModel(harness.ScriptFollower{}),
			MCP:       &psych.MCP{Secrets: harness.Secrets{"acme": {"key": "the-shared-key"}}},
			Approvals: harness.NoApprovals,
		})
		runtime.AddScheduleSource(psych.ScheduleSource{Specs: func() map[string]spec.Version {
			return map[string]spec.Version{"agent": *published.Load()}
		}})

		run, err := runtime.Start(t.Context(), harness.Acme, version, harness.Steps("shop__write {}", "crm__write {}", "shop__write {}"))
		check(t, err)
		result, err := run.Wait(t.Context())
		check(t, err)
		if kept.Writes.Load() != 2 || removed.Writes.Load() != 0 {
			t.Errorf("the kept server made %d writes, and the removed one %d", kept.Writes.Load(), removed.Writes.Load())
		}
		if warnings := result.WarningDetails; len(warnings) != 1 || warnings[0].Code != "server_unavailable" || warnings[0].Subject != "crm" {
			t.Errorf("got the warnings %+v", warnings)
		}
	})
}
