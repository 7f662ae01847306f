package servers_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/launcher"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
)

var (
	ann    = messages.Scope{Tenant: "acme", Principal: "ann"}
	bob    = messages.Scope{Tenant: "acme", Principal: "bob"}
	globex = messages.Scope{Tenant: "globex", Principal: "ann"}
)

// stdioFixture is a runtime with one launcher, "local", which acme and globex may use.
type stdioFixture struct {
	*psych.Runtime
	t       *testing.T
	logs    *observer.ObservedLogs
	session spec.Session
	// rotations is part of every secret.
	rotations atomic.Int64
}

func newStdioFixture(t *testing.T, config launcher.Config, mcp psych.MCP) *stdioFixture {
	t.Helper()
	core, logs := observer.New(zap.InfoLevel)
	f := &stdioFixture{t: t, logs: logs}
	mcp.Secrets = f
	granted := psych.Tenant{Launchers: []string{"local"}}
	f.Runtime = harness.Start(t, psych.Options{
		Launchers: map[string]launcher.Config{"local": config}, Tenants: map[string]psych.Tenant{"acme": granted, "globex": granted},
		MCP: &mcp, Approvals: harness.NoApprovals, Logger: zap.New(core),
		Model: psych.UseModel(scripted.Func(func(request model.Request, turn int) (scripted.Turn, error) {
			if turn > 1 {
				return scripted.Turn{Text: "done"}, nil
			}
			tool, arguments, _ := strings.Cut(request.Messages[0].Text, " ")
			return scripted.Turn{ToolCalls: []scripted.Call{{Name: "s__" + tool, Arguments: arguments}}}, nil
		})),
	})
	return f
}

func (f *stdioFixture) token(scope messages.Scope) string {
	return fmt.Sprintf("s3cret-%s-%d", scope, f.rotations.Load())
}

func (f *stdioFixture) Resolve(_ context.Context, scope messages.Scope, _ string) (secret.Credential, error) {
	return harness.Identities.Of(f.token(scope)), nil
}

// start starts a Run whose model makes one call, and then responds with "done". The call is a tool's name on the server,
// optionally followed by a space and JSON arguments. For example, `echo {"q":"hi"}` calls s__echo with those arguments,
// and "id" calls s__id with none. Package stdiotest lists the tools of its server.
func (f *stdioFixture) start(scope messages.Scope, call string) *psych.Run {
	f.t.Helper()
	version := harness.Agent(f.t, nil, spec.Server{Name: "s", Launcher: "local", Session: f.session, Preload: new(true)})
	run, err := f.Start(f.t.Context(), scope, version, call)
	if err != nil {
		f.t.Fatal(err)
	}
	return run
}

func (f *stdioFixture) finish(run *psych.Run) journal.ToolCallFinished {
	f.t.Helper()
	transcript := harness.Follow(f.t, run)
	for _, call := range transcript.Finished {
		return call
	}
	f.t.Fatalf("no call was made: %+v\n%s", transcript.End.Error, f.stderr())
	return journal.ToolCallFinished{}
}

// expect makes a call, checks its outcome and returns its result.
func (f *stdioFixture) expect(want journal.Outcome, scope messages.Scope, call string) string {
	f.t.Helper()
	got := f.finish(f.start(scope, call))
	if got.Outcome != want {
		f.t.Fatalf("%s: outcome %s, want %s: %.300s", call, got.Outcome, want, got.Result)
	}
	return got.Result
}

func (f *stdioFixture) call(scope messages.Scope, call string) string {
	f.t.Helper()
	return f.expect("ok", scope, call)
}

func (f *stdioFixture) probeFails(scope messages.Scope, want string) {
	f.t.Helper()
	if _, err := f.Probe(f.t.Context(), scope, psych.ProbeTarget{URL: "stdio:local"}); err == nil || !strings.Contains(err.Error(), want) {
		f.t.Errorf("probe as %s: error = %v, want %q", scope, err, want)
	}
}

func (f *stdioFixture) setPolicy(tenant psych.Tenant) {
	f.t.Helper()
	if err := f.SetTenants(map[string]psych.Tenant{"*": tenant}); err != nil {
		f.t.Fatal(err)
	}
}

func (f *stdioFixture) exits() []observer.LoggedEntry {
	return f.logs.FilterMessage("stdio server exited").All()
}

func (f *stdioFixture) awaitExits(n int) {
	f.t.Helper()
	harness.Eventually(f.t, fmt.Sprint(n, " processes exit"), func() bool { return len(f.exits()) == n })
}

func (f *stdioFixture) stderr() string {
	var all strings.Builder
	for _, exit := range f.exits() {
		fmt.Fprintln(&all, exit.ContextMap()["stderr"])
	}
	return all.String()
}
