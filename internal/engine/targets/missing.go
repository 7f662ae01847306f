package targets

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/secretname"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// A server whose secret is missing has no pool key, so it never gets a connection that could report the failure. This file
// remembers those failures, with the limits that the pool has for the failures of closed connections.

const (
	maxMissingSecrets     = 1024
	missingSecretLifetime = 7 * 24 * time.Hour
)

// serverUse identifies one Scope's use of the server at a canonical URL.
type serverUse struct {
	scope messages.Scope
	url   string
}

// missingSecret is the latest failure of a [serverUse].
type missingSecret struct {
	serverUse

	id        string
	alias     string
	transport messages.Transport
	// name is "" if the secret is not among the user's own, as that of an OAuth client is not.
	name string
	at   time.Time
}

type missingSecrets struct {
	mu     sync.RWMutex
	latest map[serverUse]missingSecret
}

func (m *missingSecrets) add(missing missingSecret) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.latest == nil {
		m.latest = map[serverUse]missingSecret{}
	}
	missing.id = cmp.Or(m.latest[missing.serverUse].id, rand.Text())
	m.latest[missing.serverUse] = missing
	if len(m.latest) > maxMissingSecrets {
		oldest := slices.MinFunc(slices.Collect(maps.Values(m.latest)), func(a, b missingSecret) int { return a.at.Compare(b.at) })
		delete(m.latest, oldest.serverUse)
	}
}

// remove is called for each target that is found, so it takes the exclusive lock only if there is something to remove.
func (m *missingSecrets) remove(use serverUse) {
	m.mu.RLock()
	_, found := m.latest[use]
	m.mu.RUnlock()
	if found {
		m.removeIf(func(missing missingSecret) bool { return missing.serverUse == use })
	}
}

func (m *missingSecrets) removeIf(matches func(missingSecret) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.latest, func(_ serverUse, missing missingSecret) bool { return matches(missing) })
}

// current returns the failures that have not expired, oldest first.
func (m *missingSecrets) current() []missingSecret {
	m.removeIf(func(missing missingSecret) bool { return time.Since(missing.at) > missingSecretLifetime })
	m.mu.RLock()
	defer m.mu.RUnlock()
	return slices.SortedFunc(maps.Values(m.latest), func(a, b missingSecret) int { return a.at.Compare(b.at) })
}

// noteSecrets remembers or forgets a missing secret, given the result of the search for a server's target. A server with
// on_demand is not failing if the user has no secret for it.
func (t *Targets) noteSecrets(ctx context.Context, scope messages.Scope, server spec.Server, target *messages.Target, err error) {
	if err == nil {
		t.missing.remove(serverUse{scope, target.GetKey().GetUrl()})
		return
	}
	if server.OnDemand || failure.KindOf(err) != failure.KindCredentialNotFound {
		return
	}
	use, err := policy.UseOfServer(scope.Tenant, server)
	if err != nil {
		return
	}
	missing := missingSecret{serverUse: serverUse{scope, use.URL}, alias: server.Name, transport: server.Transport, at: time.Now()}
	names := connectedCheck{targets: t}.secretsOf(use, server)
	if i := slices.IndexFunc(names, func(name string) bool { return t.lacksInReplica(ctx, scope, name) }); i >= 0 {
		missing.name = names[i]
	}
	t.missing.add(missing)
}

// lacksInReplica reports whether a secret is missing, without loading the changes of other processes.
func (t *Targets) lacksInReplica(ctx context.Context, scope messages.Scope, name string) bool {
	return t.Secrets.Lacks(ctx, scope, name, func() error { return nil })
}

// MissingSecrets describes each server that this process could not use because a secret is still missing, as a closed
// connection. An empty tenant selects all tenants.
func (t *Targets) MissingSecrets(ctx context.Context, tenant string) (statuses []*messages.ConnectionStatus) {
	for _, missing := range t.missing.current() {
		if tenant != "" && missing.scope.Tenant != tenant {
			continue
		}
		if missing.name == "" || t.lacksInReplica(ctx, missing.scope, missing.name) {
			statuses = append(statuses, missing.status())
		}
	}
	return statuses
}

func (m missingSecret) status() *messages.ConnectionStatus {
	why := fmt.Sprintf("a secret that the server needs is missing for %s", m.scope)
	if m.name != "" {
		why = fmt.Sprintf("the secret %s is missing for %s", secretname.Quote(m.name), m.scope)
	}
	return &messages.ConnectionStatus{
		Id:            m.id,
		Key:           &messages.Key{Tenant: m.scope.Tenant, Principal: m.scope.Principal, Url: m.url, Transport: string(m.transport)},
		Server:        m.alias,
		State:         "closed",
		Breaker:       "closed",
		LastError:     why,
		CheckedUnixMs: m.at.UnixMilli(),
	}
}

// ForgetMissingSecrets removes the entries of [Targets.MissingSecrets] that a request to disconnect selects.
func (t *Targets) ForgetMissingSecrets(request *messages.Disconnect) {
	t.missing.removeIf(func(missing missingSecret) bool {
		isOfScope := missing.scope.Tenant == request.GetTenant() && (request.GetPrincipal() == "" || missing.scope.Principal == request.GetPrincipal())
		return isOfScope && (request.GetUrl() == "" || missing.url == request.GetUrl())
	})
}
