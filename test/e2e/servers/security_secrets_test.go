package servers_test

import (
	"context"
	"path/filepath"
	"sync/atomic"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
)

type resolverFunc func(context.Context, messages.Scope, string) (secret.Credential, error)

func (f resolverFunc) Resolve(ctx context.Context, scope messages.Scope, name string) (secret.Credential, error) {
	return f(ctx, scope, name)
}

// The file is unparsable at one read: for the key, the connection, the tool list or the call.
func TestSecrets_DurableRunWaitsForUnparsableFile(t *testing.T) {
	t.Parallel()
	for broken := range int32(6) {
		t.Run("", func(t *testing.T) {
			t.Parallel()
			store, err := sqlite.Open(t.Context(), filepath.Join(t.TempDir(), "runs.db"))
			must(t, err)
			t.Cleanup(func() { store.Close() })
			server := mcptest.NewServer(t, mcptest.Tools(findTool), mcptest.WithoutListChanged())
			var f *securityFixture
			var reads atomic.Int32
			f = newSecurityFixture(t, server, "credential: token", func(o *psych.Options) {
				file := o.MCP.Secrets
				o.Store, o.MCP.Secrets = store, resolverFunc(func(ctx context.Context, scope messages.Scope, name string) (secret.Credential, error) {
					if reads.Add(1) == broken+1 {
						f.writeSecrets(validSecrets + "initech: {")
						defer f.writeSecrets(validSecrets + "initech: {'*': {pin: 12345}}")
					}
					return file.Resolve(ctx, scope, name)
				})
			})
			must(t, f.run())
			if n := len(server.Requests("tools/call")); n != 1 {
				t.Errorf("%d calls, want 1", n)
			}
		})
	}
}
