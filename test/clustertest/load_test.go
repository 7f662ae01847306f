//go:build linux

package clustertest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// tenants is the number of tenants, each of which always has a Run.
const tenants = 60

// load admits Runs from outside the cluster. It admits a tenant's next Run when the previous one finishes.
type load struct {
	t       *testing.T
	runtime *psych.Runtime
	store   journal.Store
	version spec.Version
	// options configure the runtime that simulates a user at a terminal.
	options    psych.Options
	lastNumber atomic.Int64
	// otherChildren counts the Runs of sub-agents that belong to no Run of the load.
	otherChildren int

	mu sync.Mutex
	// admitted holds all Runs by ID.
	admitted map[string]admitted
	// consents counts how often a user had to consent again.
	consents int
	// unconfirmed counts the admissions that failed, whose Runs may have been stored nevertheless.
	unconfirmed int
}

type admitted struct {
	tenant string
	number int
	at     time.Time
}

func newLoad(t *testing.T, o *servers, options psych.Options) *load {
	t.Helper()
	version, err := spec.Parse("accountant.yaml", []byte(specification(o.tools.URL())))
	if err != nil {
		t.Fatal(err)
	}
	l := &load{t: t, store: options.Store, version: version, options: options, admitted: map[string]admitted{}}
	l.options.Model = psych.OpenAI(o.model.URL(), nil)
	holdNoCharge := approval.Rule{Name: "after-unknown", Tools: []string{"ledger__charge"}, Then: journal.VerdictAllow} // as on the nodes
	l.options.Approvals = approval.Rules{Selectors: []string{}, Custom: []approval.Rule{holdNoCharge}}
	l.consent(options)
	if l.runtime, err = psych.New(options); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.runtime.Close(context.Background()) })
	return l
}

func scopeOf(number int) messages.Scope {
	return messages.Scope{Tenant: fmt.Sprintf("t%02d", number), Principal: "agent"}
}

// consent authorizes the server for every tenant, in a temporary runtime.
func (l *load) consent(options psych.Options) {
	l.t.Helper()
	temporary, err := psych.New(options)
	if err != nil {
		l.t.Fatal(err)
	}
	var working sync.WaitGroup
	for number := range tenants {
		working.Go(func() {
			if _, err := temporary.Tools(l.t.Context(), scopeOf(number), l.version); err != nil {
				l.t.Errorf("the tenant %d cannot use the server: %v", number, err)
			}
		})
	}
	working.Wait()
	if err := temporary.Close(l.t.Context()); err != nil {
		l.t.Fatal(err)
	}
}

// run admits Runs until ctx is done.
func (l *load) run(ctx context.Context) {
	var working sync.WaitGroup
	for number := range tenants {
		working.Go(func() {
			for ctx.Err() == nil {
				l.runOne(ctx, number)
			}
		})
	}
	working.Wait()
}

// admit admits a Run and returns its ID, or "" if the store is unavailable.
func (l *load) admit(ctx context.Context, tenant int) string {
	scope, number := scopeOf(tenant), int(l.lastNumber.Add(1))
	id, err := l.runtime.Admit(context.WithoutCancel(ctx), scope, l.version, fmt.Sprintf("%s %d", scope.Tenant, number),
		psych.Key(fmt.Sprint(number)))
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		l.unconfirmed++
		l.t.Logf("the run %d of %s was not admitted: %v", number, scope.Tenant, err)
		return ""
	}
	l.admitted[id] = admitted{scope.Tenant, number, time.Now()}
	return id
}

// runOne admits a Run and waits until it finishes or ctx ends.
func (l *load) runOne(ctx context.Context, tenant int) {
	id := l.admit(ctx, tenant)
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(500 * time.Millisecond):
		}
		switch standing := l.status(id); {
		case standing.Status == journal.StatusSuspended && standing.Reason == journal.ReasonAuthorization:
			l.authorize(id)
		case id == "" || standing.Status.Rests():
			return
		}
	}
}

// status returns a Run's status, or the zero value if the store is unavailable.
func (l *load) status(id string) journal.Standing {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	records, err := l.store.Read(ctx, id, 0)
	if err != nil {
		return journal.Standing{}
	}
	standing, _ := journal.Standing{}.After(records)
	return standing
}

// authorize simulates a user who resumes a suspended Run and consents again. That is needed if a node died
// while exchanging a refresh token: the token may have been used, so it is not resent.
func (l *load) authorize(id string) {
	l.mu.Lock()
	l.consents++
	l.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	terminal, err := psych.New(l.options)
	if err != nil {
		l.t.Logf("cannot authorize the run %s: %v", id, err)
		return
	}
	resumed, err := terminal.Resume(ctx, id)
	if err == nil {
		_, err = resumed.Wait(ctx)
	}
	if err := errors.Join(err, terminal.Close(ctx)); err != nil {
		l.t.Logf("the run %s was not resumed: %v", id, err)
	}
}

// settle waits until every Run has finished, for at most timeout. Tenants are handled
// concurrently, because each new consent first waits for a dead node's claim on the grant.
func (l *load) settle(timeout time.Duration) {
	deadline := time.Now().Add(timeout)
	runs := map[string][]string{}
	for id, one := range l.all() {
		runs[one.tenant] = append(runs[one.tenant], id)
	}
	var settling sync.WaitGroup
	for _, ids := range runs {
		settling.Go(func() {
			for len(ids) > 0 && time.Now().Before(deadline) {
				switch standing := l.status(ids[0]); {
				case standing.Status == journal.StatusSuspended && standing.Reason == journal.ReasonAuthorization:
					l.authorize(ids[0])
				case standing.Status.Rests():
					ids = ids[1:]
				default:
					time.Sleep(500 * time.Millisecond)
				}
			}
		})
	}
	settling.Wait()
}

func (l *load) all() map[string]admitted {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.admitted)
}
