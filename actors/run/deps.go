package run

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/actors/supervision"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/base/memory"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/turn/budget"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/offer"
	"github.com/psych-systems/psych-go/sandbox"
	"github.com/psych-systems/psych-go/spec"
)

// Deps is what all Runs of a process share.
type Deps struct {
	Model model.Port
	Store journal.Store
	// Pool reaches the connections; nil in a process without one, which admits no
	// Spec that names servers.
	Pool    *actor.PID
	Targets Targets
	Hosts   Hosts
	// Sandbox runs the model's programs.
	Sandbox sandbox.Sandbox
	Planes  Planes
	// Budgets prices and limits model requests. Webhooks returns a tenant's webhooks and must not
	// block. Both may be nil.
	Budgets  *budget.Enforcer
	Webhooks func(tenant string) map[string]journal.Webhook
	// Memory is the process's memory budget; nil has no limit.
	Memory *memory.Budget
	// Owner names this process in the journal.
	Owner string
	// Lease is for how long this process counts as living without a sign of life; 0 for
	// ever.
	Lease time.Duration
	// LeaseUntil returns the time, by this process's clock, until which no other process can
	// claim its Runs. No call is sent after it. Nil means no limit. It must not block.
	LeaseUntil func() time.Time
	// Approvals decides which calls are held back, together with Policy, which is nil for
	// none. It is looked up in memory at each call.
	Approvals func() approval.Rules
	Policy    approval.Policy
	// Patience is for how long a Run waits for a decision before it is abandoned.
	Patience time.Duration
	// BudgetChars is up to how many characters of tools a server is disclosed
	// whole.
	BudgetChars int
	// TrustAnnotations lets a call be issued once more when it was cut off and its
	// tool's annotations say that this is harmless.
	TrustAnnotations bool
	// CallTimeout bounds one call of a server's tool; 0 leaves it to the Run's
	// deadline.
	CallTimeout time.Duration
	// ConnectTimeout is the connections' setting of that name. A Run waits for a tool list
	// twice as long, and at least a minute.
	ConnectTimeout time.Duration
	// TraceParent is the trace context that a call takes along to its server; nil has none.
	TraceParent func(runID, callID string) string
	Clock       func() time.Time
	Logger      *zap.Logger
	// Middleware is around the Receive of each Run's actor, and SupervisorMiddleware
	// around their supervisor's.
	Middleware, SupervisorMiddleware []actor.ReceiverMiddleware
	// Observe is told what is decided of Runs that fail, and of their supervisor; see
	// [supervision.Watch].
	Observe func(supervision.Event)
}

// Targets makes pool keys.
type Targets interface {
	// Target returns where a Spec's server is reached in a scope: its key, which
	// resolves the credential freshly. Session is the id of the Run for a server
	// that wants its own session.
	Target(ctx context.Context, scope messages.Scope, server spec.Server, runID string) (*messages.Target, error)
}

// Hosts runs the embedding program's tools.
type Hosts interface {
	// Offered returns the tools of these names, in their order.
	Offered(names []string) []offer.HostTool
	// Call runs a tool. Its arguments fit its schema.
	Call(ctx context.Context, scope messages.Scope, name string, arguments json.RawMessage) (HostResult, error)
}

// HostResult is what a host tool returned.
type HostResult struct {
	// Text is what the model reads.
	Text string
	// Structured is the value as JSON; nil when the tool returned text.
	Structured json.RawMessage
	// Parts is the ordered content, if the tool returned parts. Text is their plain rendering.
	Parts []model.Part
}

// Planes is the deployment's word on tenants, looked up in memory at each use.
type Planes interface {
	// Grant is what a tenant permits of a server.
	Grant(tenant, alias string) narrow.Grant
	// Describe is the deployment's line on what a server is for; "" for none.
	Describe(scope messages.Scope, alias string) string
}

func (d Deps) watch() supervision.Watch {
	return supervision.Watch{Logger: d.Logger, Observe: d.Observe}
}

// rules is what the machine looks up in memory while it decides.
type rules struct {
	tenant           func(alias string) narrow.Grant
	describe         func(alias string) string
	approvals        func() approval.Rules
	owner            string
	waitTimeout      time.Duration
	durable          bool
	hosts            []offer.HostTool
	budget           int
	trustAnnotations bool
	// hasRoom reports whether the Run, which holds that many bytes, may stay in memory. maxBytes is
	// the most that it may hold. A nil hasRoom disables both.
	hasRoom  func(bytes int64) bool
	maxBytes int64
	// jitter returns a random number from 0 to 1.
	jitter func() float64
}

func (d Deps) rules(scope messages.Scope, definition spec.Spec) rules {
	planes, budget := d.Planes, d.Memory // so that the closures do not copy d
	var hasRoom func(int64) bool
	if runlog.Abridges(d.Store) {
		hasRoom = func(bytes int64) bool { return budget.HasRoom(scope.Tenant, bytes) }
	}
	return rules{
		hasRoom: hasRoom, maxBytes: budget.HistoryLimit(),
		tenant:    func(alias string) narrow.Grant { return planes.Grant(scope.Tenant, alias) },
		describe:  func(alias string) string { return planes.Describe(scope, alias) },
		approvals: d.Approvals, owner: d.Owner, waitTimeout: d.Patience, durable: d.Store.Durable(), hosts: d.Hosts.Offered(definition.Tools),
		budget: d.BudgetChars, trustAnnotations: d.TrustAnnotations, jitter: rand.Float64,
	}
}
