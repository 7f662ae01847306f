package servers_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

// The issuer has already rotated the refresh token, so the user stays logged in only if its response is stored.
func TestClose_WaitsForARefreshWithinItsOwnLimit(t *testing.T) {
	t.Parallel()
	const refreshTime = 7 * time.Second
	for _, limit := range []time.Duration{30 * time.Second, 5 * time.Second} {
		harness.Virtual(t, func(t testing.TB) {
			issuer, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
			redirect := &harness.Consent{Network: nettest.NetworkOf(t)}
			options := psych.Options{MCP: &psych.MCP{Redirect: redirect, TokenStore: memory.New()}, Model: harness.ByInput()}
			version := harness.OAuthAgent(t, server, harness.UserGrant)
			runtime := harness.Start(t, options)
			checkCall(t, "at first", runtime, version, "crm__find")
			rotated := make(chan struct{})
			issuer.On("refresh_token", mcptest.Execute().Then(mcptest.Tell(rotated), mcptest.Delay(refreshTime)).Once())
			issuer.RevokeTokens()
			if _, err := runtime.Start(t.Context(), harness.Acme, version, "crm__find"); err != nil {
				t.Fatal(err)
			}
			<-rotated
			start := time.Now()
			err := runtime.Close(harness.Timeout(t, limit))
			if took := time.Since(start).Round(time.Second); took != min(limit, refreshTime) || errors.Is(err, context.DeadlineExceeded) != (limit < refreshTime) {
				t.Errorf("with a limit of %s, Close took %s and returned %v", limit, took, err)
			}
			if limit < refreshTime {
				time.Sleep(refreshTime)
				return
			}
			checkCall(t, "after a restart", harness.Start(t, options), version, "crm__find")
			if asked, _, _ := redirect.Told(); len(asked) != 1 || issuer.Reused() != 0 {
				t.Errorf("the user logged in %d times, and %d refresh tokens were reused", len(asked), issuer.Reused())
			}
		})
	}
}

func TestSecretsFile_RunsWaitWhileItIsEmptied(t *testing.T) {
	t.Parallel()
	for content, want := range map[string]journal.RunState{"": journal.StateCompleted, "{}": journal.StateFailed} {
		harness.Virtual(t, func(t testing.TB) {
			path := filepath.Join(t.TempDir(), "secrets.yaml")
			write := func(text string) {
				if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			write(`acme: {"*": {token: the-old-value}}`)
			server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", nil)))
			entry := harness.ServerSpec(server)
			entry.Credential = "token"
			version := harness.Agent(t, nil, entry)
			secrets := secret.NewFile(path, secret.NewIdentities(secret.Text{}))
			runtime := harness.Start(t, psych.Options{Store: harness.NewStore(t), MCP: &psych.MCP{Secrets: secrets}, Model: harness.ByInput()})
			checkCall(t, "at first", runtime, version, "crm__find")
			write(content)
			run, err := runtime.Start(t.Context(), harness.Acme, version, "crm__find")
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(4 * time.Second)
			if calls := len(server.Requests(mcptest.CallOf("find"))); calls != 1 {
				t.Errorf("%q: the old secret was used; the server has %d calls", content, calls)
			}
			write(`acme: {"*": {token: the-new-value}}`)
			if result, err := runtime.Wait(harness.Timeout(t, time.Minute), run.ID()); result.State != want {
				t.Errorf("%q: the Run is %s (%v), want %s", content, result.State, err, want)
			}
		})
	}
}
