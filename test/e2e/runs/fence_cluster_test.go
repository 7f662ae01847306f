package runs_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/cluster/membership/memory"
	"github.com/psych-systems/psych-go/cluster/mutualtls"
	"github.com/psych-systems/psych-go/cluster/node"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/linktest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/secret"
	tokenmemory "github.com/psych-systems/psych-go/tokenstore/memory"
)

// revocableLeases is a lease store that can end a member's lease at its next renewal.
type revocableLeases struct {
	*memory.Store
	revoke atomic.Bool
}

// Renew implements [membership.Leases].
func (l *revocableLeases) Renew(ctx context.Context, id string, lasts time.Duration) ([]membership.Member, error) {
	if l.revoke.Swap(false) {
		return nil, errors.Join(l.Leave(ctx, id), &membership.Lost{ID: id})
	}
	return l.Store.Renew(ctx, id, lasts)
}

// blockingSecrets calls wait when it resolves the secret of the first tool call.
type blockingSecrets struct {
	harness.Secrets
	once sync.Once
	wait func()
}

// Resolve implements [secret.Resolver].
func (s *blockingSecrets) Resolve(ctx context.Context, scope psych.Scope, name string) (secret.Credential, error) {
	if toolcall.FenceOf(ctx) != nil {
		s.once.Do(s.wait)
	}
	return s.Secrets.Resolve(ctx, scope, name)
}

// While a call waits for its secret or a new token, the node loses its lease and rejoins. Another node could have repeated the call
// meanwhile, so the node must return it unsent. The Run then sends it again.
func TestCluster_ReturnsACallThatOutlastsTheLease(t *testing.T) {
	testenv.Gate(t, "waits for a lease")
	t.Parallel()
	for name, usesOAuth := range map[string]bool{"secret": false, "token": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			expectCallIsReturned(t, usesOAuth)
		})
	}
}

func expectCallIsReturned(t *testing.T, usesOAuth bool) {
	leases := &revocableLeases{Store: memory.New().Open()}
	waiting := make(chan struct{})
	rejoined := make(chan struct{})
	secrets := &blockingSecrets{Secrets: harness.Secrets{"acme": {"key": "the-key"}}}
	secrets.wait = func() {
		close(waiting)
		select {
		case <-rejoined:
		case <-t.Context().Done():
		}
	}
	ca, certificate, key := linktest.NewCA(t).Files(t, "n1", "127.0.0.1")
	runtime := harness.Start(t, psych.Options{
		Model: harness.ByInput(),
		Store: harness.NewStore(t),
		MCP:   &psych.MCP{Secrets: secrets, TokenStore: tokenmemory.New()},
		Cluster: &psych.Cluster{
			Join:   node.Join,
			Node:   "n1",
			Listen: testenv.LoopbackAddress(t),
			Leases: leases,
			Lease:  9 * time.Second,
			TLS:    mutualtls.Files{CA: ca, Certificate: certificate, Key: key},
		},
	})
	server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("pay", nil)))
	entry := harness.ServerSpec(server)
	entry.Credential = "key"
	if usesOAuth {
		issuer, protected := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{}, mcptest.Tools(harness.Tool("pay", nil)))
		slowToken := mcptest.Do("wait", func(*mcptest.Exchange) { secrets.once.Do(secrets.wait) }).Then(mcptest.Ordinary())
		slowDown := mcptest.Do("slow down the issuer", func(*mcptest.Exchange) { issuer.On(mcptest.TokenEndpoint, slowToken) })
		protected.On(mcptest.CallOf("pay"), slowDown.Then(mcptest.Unauthorized(`Bearer error="invalid_token"`)).Once())
		entry = harness.ServerSpec(protected)
		entry.OAuth = harness.ClientGrant
	}
	run, err := runtime.Start(t.Context(), harness.Acme, harness.Agent(t, nil, entry), "crm__pay")
	check(t, err)

	select {
	case <-waiting:
	case <-time.After(testenv.HangTimeout):
		t.Fatal("the call has no fence")
	}
	before, err := leases.Members(t.Context())
	check(t, err)
	leases.revoke.Store(true)
	harness.WaitFor(t, func() bool {
		members, err := leases.Members(t.Context())
		return err == nil && len(members) == 1 && members[0].Epoch != before[0].Epoch && runtime.Ready().Ready
	})
	close(rejoined)

	wasReturned := false
	for record := range run.Records() {
		if _, isRetry := record.Entry.(journal.RetryScheduled); isRetry {
			wasReturned = true
		}
	}
	if !wasReturned {
		t.Error("the node has sent the call under its new lease")
	}
}
