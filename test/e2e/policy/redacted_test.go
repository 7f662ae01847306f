package policy_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/stdiotest"
	"github.com/psych-systems/psych-go/launcher"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
)

// numberedSecrets resolves the name "address" to "address-of-ann-0", with the current number.
type numberedSecrets struct{ number atomic.Int32 }

func (s *numberedSecrets) Resolve(_ context.Context, scope psych.Scope, name string) (secret.Credential, error) {
	return harness.Identities.Of(fmt.Sprint(name, "-of-", scope.Principal, "-", s.number.Load())), nil
}

func TestRedact_FalseLeavesOnlyThatValue(t *testing.T) {
	t.Parallel()
	for password, shown := range map[launcher.Value]string{{Credential: "password"}: "[redacted]", {Value: "none"}: "none"} {
		config := stdiotest.Launcher(t, "")
		config.Env = map[string]launcher.Value{"ADDRESS": {Credential: "address", Redact: new(false)}, "PASSWORD": password}
		secrets := &numberedSecrets{}
		m := mailroom{node: startNode(t, psych.Options{
			Model:     psych.UseModel(harness.ScriptFollower{}),
			MCP:       &psych.MCP{Secrets: secrets},
			Launchers: map[string]launcher.Config{"local": config},
			Tenants:   map[string]psych.Tenant{"acme": {Launchers: []string{"local"}}},
		}, nil)}
		version := harness.Agent(t, nil, spec.Server{Name: "s", Launcher: "local"})
		for number := range int32(2) { // a new value starts a new process
			secrets.number.Store(number)
			got := m.result(m.run(version, harness.Steps(`s__env {"q":"ADDRESS"}`, `s__env {"q":"PASSWORD"}`))).Text
			if want := fmt.Sprint("address-of-ann-", number, "\n", shown); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
	}
}

func TestRedact_WarnsOfAnAlteredFile(t *testing.T) {
	t.Parallel()
	const key = "key-of-ann-0"
	file := func(member, value string) string {
		return fmt.Sprintf(`{"type":"resource","resource":{"uri":"file:///a.csv","mimeType":"text/csv",%q:%q}}`, member, value)
	}
	inText := `{"type":"text","text":"` + key + `"},` + file("blob", inBase64("a,b"))
	m := mailroom{node: startNode(t, psych.Options{
		Model:   psych.UseModel(harness.ScriptFollower{}),
		MCP:     &psych.MCP{Secrets: &numberedSecrets{}},
		RootCAs: mcptest.RootCAs(),
	}, nil)}
	for era, options := range harness.Eras {
		for content, want := range map[string]bool{file("blob", inBase64("a,"+key)): true, file("text", "a,"+key): true, inText: false} {
			get := harness.Tool("get", func(mcptest.Call) mcptest.Result { return mcptest.Raw(`{"content":[` + content + "]}") })
			server := harness.ServerSpec(mcptest.NewServer(t, append([]mcptest.Option{mcptest.Tools(get)}, options...)...))
			server.Credential = "key"
			got := m.result(m.run(harness.Agent(t, nil, server), harness.Steps(server.Name+"__get {}"))).WarningDetails
			if warns := len(got) > 0 && got[0].Code == "file_redacted"; warns != want {
				t.Errorf("%s, %s: the warnings are %v", era, content, got)
			}
		}
	}
}
