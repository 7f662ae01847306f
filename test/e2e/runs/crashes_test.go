package runs_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/cluster/control"
	"github.com/psych-systems/psych-go/cluster/membership/memory"
	"github.com/psych-systems/psych-go/cluster/mutualtls"
	"github.com/psych-systems/psych-go/cluster/node"
	"github.com/psych-systems/psych-go/faults"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/linktest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
	tokenmemory "github.com/psych-systems/psych-go/tokenstore/memory"
)

var bystander = psych.Scope{Tenant: "globex", Principal: "ann"}

// findAs executes a Run of harness.ByInput that makes one call, and returns that call's outcome.
func findAs(t testing.TB, runtime *psych.Runtime, scope psych.Scope, version spec.Version) journal.Outcome {
	t.Helper()
	run, err := runtime.Start(t.Context(), scope, version, "crm__find")
	if err != nil {
		t.Fatal(err)
	}
	for _, call := range harness.Follow(t, run).Finished {
		return call.Outcome
	}
	return ""
}

// Another tenant goes first, and would get each fault if the plan counted all tenants.
func TestCrash_HitsTheSelectedTenantAndNamesIt(t *testing.T) {
	t.Parallel()
	for _, line := range []string{
		"panic-before run CallDone #1",
		"panic-before run Started 1/1",
		"panic-before connection CallTool #1",
		"panic-before catalog GetCatalogue #1",
		"panic-before tokenrefresh NeedToken #1",
		"kill-child connection CallTool #1 catalog",
		"delay run CallDone #1 1s",
		"delay connection CallTool #1 1s",
		"delay catalog GetCatalogue #1 1s",
		"delay tokenrefresh NeedToken #1 1s",
	} {
		t.Run(line, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				core, logs := observer.New(zap.WarnLevel)
				events := make(chan psych.Supervision, 100)
				plan := faults.New(t, faults.Replay(line+" tenant=acme"))
				_, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
				runtime := harness.Start(t, psych.Options{
					Faults:        plan,
					OnSupervision: func(event psych.Supervision) { events <- event },
					Logger:        zap.New(core),
					MCP:           &psych.MCP{},
					Model:         harness.ByInput(),
				})
				version := harness.OAuthAgent(t, server, harness.ClientGrant)
				if outcome := findAs(t, runtime, bystander, version); outcome != journal.OutcomeOK || len(plan.Hits()) > 0 {
					t.Fatalf("the other tenant's call is %q, and the hits are %v", outcome, plan.Hits())
				}
				findAs(t, runtime, harness.Acme, version)
				time.Sleep(10 * time.Second) // until the restart
				reports := logs.FilterMessageSnippet("actor").All()
				isDelay := strings.HasPrefix(line, "delay")
				if len(plan.Missed()) > 0 || isDelay != (len(events) == 0) || isDelay != (len(reports) == 0) {
					t.Errorf("the hits are %v, with %d events and the log %v", plan.Hits(), len(events), reports)
				}
				for len(events) > 0 {
					if event := <-events; event.Scope != harness.Acme {
						t.Errorf("%v has the scope %q", event, event.Scope)
					}
				}
				for _, entry := range reports {
					checkNamesOwner(t, entry, server.URL())
				}
			})
		})
	}
}

// checkNamesOwner checks that a log entry about an actor names acme and either its Run or its server, each only once.
func checkNamesOwner(t testing.TB, entry observer.LoggedEntry, url string) {
	t.Helper()
	fields := entry.ContextMap()
	// The actor's own entry has only the URL, and its supervisor's entry also has the alias.
	namesServer := fields["url"] == url && (fields["server"] == "crm" || entry.Message == "actor panicked")
	if fields["tenant"] != "acme" || (fields["run"] == nil && !namesServer) || len(fields) != len(entry.Context) {
		t.Errorf("the entry %q has the fields %v", entry.Message, entry.Context)
	}
}

func TestCrash_StatusMentionsItForAMinute(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		_, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
		plan := faults.New(t, faults.Replay("panic-before connection CallTool 1/1 tenant=acme\npanic-before catalog GetCatalogue #1 tenant=globex"))
		runtime := harness.Start(t, psych.Options{Faults: plan, MCP: &psych.MCP{}, Model: harness.ByInput()})
		version := harness.OAuthAgent(t, server, harness.ClientGrant)
		statusOf := func(tenant string) psych.Connection {
			t.Helper()
			time.Sleep(time.Second) // until the connection has reported
			connections, err := runtime.Connections(t.Context(), tenant)
			if err != nil || len(connections) != 1 {
				t.Fatalf("the connections of %s are %+v, %v", tenant, connections, err)
			}
			return connections[0]
		}

		findAs(t, runtime, bystander, version)
		findAs(t, runtime, harness.Acme, version)
		got := statusOf("acme")
		if got.Server != "crm" || got.Restarts != 1 || !got.Failing || !strings.Contains(got.LastError, "crashed") || strings.Contains(got.LastError, "faults:") {
			t.Errorf("after a crash, the status is %+v", got)
		}
		if got := statusOf("globex"); got.Restarts != 0 || got.LastError != "" || len(plan.Missed()) > 0 {
			t.Errorf("after the crash of only a catalog, the status is %+v", got)
		}
		time.Sleep(time.Minute)
		if got := statusOf("acme"); got.Server != "crm" || got.Restarts != 1 || got.Failing || got.LastError != "" {
			t.Errorf("a minute after the crash, the status is %+v", got)
		}

		// After the ninth crash, the supervisor gives up, and the Run's next turn gets a new connection.
		for range 9 {
			findAs(t, runtime, harness.Acme, version)
		}
		if got := statusOf("acme"); got.Server != "crm" || got.Restarts != 0 || !strings.Contains(got.LastError, "crashed") {
			t.Errorf("after repeated crashes, the status is %+v", got)
		}
	})
}

// The connection's session stays ready, so without an error it would look healthy while every Run fails.
func TestCrash_StatusMentionsAChildThatKeepsCrashing(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		plan := faults.New(t, faults.Replay("panic-before catalog GetCatalogue 1/1"))
		runtime := harness.Start(t, psych.Options{Faults: plan, MCP: &psych.MCP{}, Model: harness.ByInput()})
		version := harness.Agent(t, nil, harness.ServerSpec(mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", nil)))))
		status := func() psych.Connection {
			t.Helper()
			time.Sleep(time.Second) // until the connection has reported
			connections, err := runtime.Connections(t.Context(), "acme")
			if err != nil || len(connections) != 1 {
				t.Fatalf("the connections are %+v, %v", connections, err)
			}
			return connections[0]
		}
		findAs(t, runtime, harness.Acme, version)
		if got := status(); got.Restarts != 0 || !got.Failing || !strings.Contains(got.LastError, "crashed") || strings.Contains(got.LastError, "faults:") {
			t.Errorf("after repeated crashes of the catalog, the status is %+v", got)
		}
		time.Sleep(time.Minute)
		if got := status(); got.Failing || got.LastError != "" {
			t.Errorf("a minute later, the status is %+v", got)
		}
	})
}

func TestCrash_ErasureRemovesTheClosedConnection(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		server := mcptest.NewServer(t)
		plan := faults.New(t, faults.Replay("panic-before connection Started 1/1"))
		runtime := harness.Start(t, psych.Options{Faults: plan, MCP: &psych.MCP{}, Store: harness.NewStore(t)})
		for _, scope := range []psych.Scope{harness.Acme, bystander} {
			if _, err := runtime.Probe(t.Context(), scope, psych.ProbeTarget{URL: server.URL()}); err == nil {
				t.Fatal("the probe succeeded")
			}
		}
		harness.WaitUntil(t, "both connections are closed", func() bool {
			all, err := runtime.Connections(t.Context(), "")
			return err == nil && len(all) == 2 && all[0].State == "closed" && all[1].State == "closed"
		})
		if err := runtime.Admin().EraseTenant(t.Context(), "acme"); err != nil {
			t.Fatal(err)
		}
		if left, err := runtime.Connections(t.Context(), ""); err != nil || len(left) != 1 || left[0].Scope != bystander {
			t.Errorf("after the erasure, the connections are %+v, %v", left, err)
		}
	})
}

func TestCrash_AppearsInTheStatusOfItsClusterNode(t *testing.T) {
	t.Parallel()
	ca, certificate, key := linktest.NewCA(t).Files(t, "one", "127.0.0.1")
	runtime := harness.Start(t, psych.Options{
		Faults: faults.New(t, faults.Replay("panic-before connection CallTool #1 tenant=acme")),
		Store:  harness.NewStore(t),
		Model:  harness.ByInput(),
		MCP:    &psych.MCP{TokenStore: tokenmemory.New()},
		Cluster: &psych.Cluster{
			Join:   node.Join,
			Node:   "one",
			Listen: testenv.LoopbackAddress(t),
			Leases: memory.New().Open(),
			Lease:  2 * time.Minute,
			TLS:    mutualtls.Files{CA: ca, Certificate: certificate, Key: key},
		},
	})
	version := harness.Agent(t, nil, harness.ServerSpec(mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", nil)))))
	findAs(t, runtime, bystander, version)
	findAs(t, runtime, harness.Acme, version)
	harness.WaitUntil(t, "only acme's connection has an error", func() bool {
		cluster, err := runtime.Cluster(t.Context())
		check(t, err)
		var failing []string
		for _, owned := range cluster.Nodes[0].Owned {
			if strings.Contains(owned.Error, "crashed") {
				failing = append(failing, owned.About)
			}
		}
		return len(failing) == 1 && strings.HasPrefix(failing[0], "acme/ann ")
	})

	// A server's long error is cut, because a node may list thousands of them.
	verbose := mcptest.NewServer(t)
	verbose.On("tools/list", mcptest.Status(404, "text/plain", strings.Repeat("no such page; ", 100)))
	const urlKey = "sk-live-4f9Qx7Lm2Zp8Rt6V"
	if _, err := runtime.Probe(t.Context(), bystander, psych.ProbeTarget{URL: verbose.URL() + "?key=" + urlKey}); err == nil {
		t.Fatal("the probe succeeded")
	}
	harness.WaitUntil(t, "the long error is listed and cut", func() bool {
		cluster, err := runtime.Cluster(t.Context())
		check(t, err)
		return slices.ContainsFunc(cluster.Nodes[0].Owned, func(owned control.Owned) bool {
			return strings.HasSuffix(owned.Error, "…") && len(owned.Error) <= 200+len("…")
		})
	})
	cluster, err := runtime.Cluster(t.Context())
	check(t, err)
	for _, owned := range cluster.Nodes[0].Owned {
		if strings.Contains(owned.About+owned.Error, urlKey) {
			t.Errorf("the status shows the key in a server's URL: %+v", owned)
		}
	}
}
