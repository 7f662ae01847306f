package faults

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// What is a type of fault.
type What string

// The kinds of faults.
const (
	// PanicBefore and PanicAfter make an actor panic before or after it handles a message. With PanicAfter,
	// the actor has already changed its state and sent its messages.
	PanicBefore What = "panic-before"
	PanicAfter  What = "panic-after"
	// Delay delivers a message late, Drop loses it, and Duplicate enqueues it again. They do
	// not affect messages that an actor sends to itself.
	//
	// The copy is enqueued before the actor handles the original, so Duplicate tests a second delivery of a pending
	// request. The runtime never delivers a finished call again, and a connection would execute it as a new one. The pool
	// forwards the two copies separately, so a test that duplicates its CallTool needs a tool that is still running then.
	Delay     What = "delay"
	Drop      What = "drop"
	Duplicate What = "duplicate"
	// Restart restarts a healthy actor after it has handled a message. KillChild instead stops the actor's
	// children of the kind that [Fault.Child] names.
	Restart   What = "restart"
	KillChild What = "kill-child"
	// Slow delays the start of a store operation or request.
	Slow What = "slow"
	// Jump shifts the clock permanently.
	Jump What = "jump"
	// ResetBefore resets a request's connection before the request is written. ResetAfter
	// resets it after execution, before the response is read.
	ResetBefore What = "reset-before"
	ResetAfter  What = "reset-after"
	// EndStream closes a response body early.
	EndStream What = "end-stream"
	// Outage makes a dependency unavailable for a duration. The operation that triggers it fails, and so does
	// every operation at that location until the outage ends.
	Outage What = "outage"
)

// Injection points, in addition to the actor kinds.
const (
	// Journal and Tokens are the two stores. Their operations are their method names.
	Journal = "journal"
	Tokens  = "tokens"
	// Clock is the clock that admission, Runs, budgets and totals share. Its operation is Now. Other clocks, such as those
	// of leases, tokens and the scheduler, never jump.
	Clock = "clock"
	// Network covers requests to servers. The operation is the MCP method (tools/call),
	// [Watch], or otherwise the HTTP method.
	Network = "network"
	// Model is all model endpoints, with the operations Generate and Reach.
	Model = "model"
	// Secrets is the secret resolver, with the operation Resolve.
	Secrets = "secrets"
)

// Watch is the request that opens a server's notification stream, in any revision.
const Watch = "watch"

// Any matches every message type or operation. Each is counted separately.
const Any = "*"

// Actors are the kinds of actors.
var Actors = []string{"runs", "run", "pool", "connection", "catalog", "tokenrefresh", "scheduler"}

// Fault describes one fault to inject. It is an [Option] of [New].
type Fault struct {
	What What
	// Where is a kind of actor, or another location such as [Network].
	Where string
	// On is a message type (CallTool), an operation, or [Any].
	On   string
	When When
	// For is the duration of a Delay, Outage or Slow, the time until an EndStream, or the size of a Jump. It
	// is 0 for other faults.
	For time.Duration
	// Child is the kind of child actor that KillChild stops. It is empty for other faults.
	Child string
	// Tenant, if not empty, limits the fault to that tenant's actors, and When then counts only their occurrences. It
	// applies to run, connection, catalog and tokenrefresh. A plan's text has it last, as in
	// "panic-before connection CallTool #1 tenant=acme".
	Tenant string
}

// When selects the occurrences that trigger a fault. The zero value selects none.
type When struct{ nth, oneIn uint64 }

// Nth selects only the nth occurrence, counted from 1.
func Nth(n uint64) When { return When{nth: n} }

// OneIn selects each occurrence with a probability of 1/many, determined by the plan's seed. OneIn(1) selects
// every occurrence.
func OneIn(many uint64) When { return When{oneIn: many} }

// String formats the trigger as in a plan: #3 or 1/10.
func (w When) String() string {
	if w.nth > 0 {
		return fmt.Sprintf("#%d", w.nth)
	}
	return fmt.Sprintf("1/%d", w.oneIn)
}

func parseWhen(text string) (When, error) {
	for prefix, made := range map[string]func(uint64) When{"#": Nth, "1/": OneIn} {
		if digits, ok := strings.CutPrefix(text, prefix); ok {
			if n, err := strconv.ParseUint(digits, 10, 64); err == nil && n > 0 {
				return made(n), nil
			}
		}
	}
	return When{}, fmt.Errorf("%q is not a trigger such as #3 or 1/10", text)
}

// String formats the fault as a line of a plan.
func (f Fault) String() string {
	line := fmt.Sprintf("%s %s %s %s", f.What, f.Where, f.On, f.When)
	if f.For != 0 {
		line += " " + f.For.String()
	}
	if f.Child != "" {
		line += " " + f.Child
	}
	if f.Tenant != "" {
		line += " " + formatTenant(f.Tenant)
	}
	return line
}

// ParseFault parses the format of [Fault.String]. It rejects a malformed fault, and one that does not apply to its
// location. It does not check the name of the message or operation, so "outage journal Apend #1 1s" is accepted and
// never happens; see [Plan.Missed].
func ParseFault(line string) (Fault, error) {
	untargeted, tenant, err := cutTenant(line)
	if err != nil {
		return Fault{}, fmt.Errorf("%q: %w", line, err)
	}
	words := strings.Fields(untargeted)
	if len(words) < 4 {
		return Fault{}, fmt.Errorf("%q must have the form FAULT LOCATION OPERATION TRIGGER", line)
	}
	when, err := parseWhen(words[3])
	if err != nil {
		return Fault{}, fmt.Errorf("%q: %w", line, err)
	}
	parsed := Fault{What: What(words[0]), Where: words[1], On: words[2], When: when, Tenant: tenant}
	switch rest := words[4:]; {
	case len(rest) == 0:
	case len(rest) == 1 && parsed.What == KillChild:
		parsed.Child = rest[0]
	case len(rest) == 1:
		if parsed.For, err = time.ParseDuration(rest[0]); err != nil {
			return Fault{}, fmt.Errorf("%q: %w", line, err)
		}
	default:
		return Fault{}, fmt.Errorf("%q has too many fields", line)
	}
	return parsed, parsed.check()
}

// locations returns where this type of fault can be injected.
func (w What) locations() []string {
	switch w {
	case PanicBefore, PanicAfter, Restart:
		return Actors
	case Delay, Drop, Duplicate:
		return []string{"run", "pool", "connection", "catalog", "tokenrefresh"}
	case KillChild:
		return []string{"runs", "pool", "connection"}
	case Slow, Outage:
		return []string{Journal, Tokens, Network, Model, Secrets}
	case Jump:
		return []string{Clock}
	case ResetBefore, ResetAfter, EndStream:
		return []string{Network}
	default:
		return nil
	}
}

// check returns an error if the fault is malformed, or does not apply to its location.
func (f Fault) check() error {
	lasts := f.What == Delay || f.What == Slow || f.What == Jump || f.What == Outage
	switch {
	case f.What.locations() == nil:
		return fmt.Errorf("%q: unknown fault %q", f, f.What)
	case !slices.Contains(f.What.locations(), f.Where):
		return fmt.Errorf("%q: this fault applies only to %v", f, f.What.locations())
	case f.On == "" || strings.ContainsAny(f.On, " \n"):
		return fmt.Errorf("%q has no message type or operation", f)
	case f.When == When{}:
		return fmt.Errorf("%q has no trigger", f)
	case lasts == (f.For == 0) && f.What != EndStream, f.For < 0 && f.What != Jump:
		return fmt.Errorf("%q: invalid duration %s", f, f.For)
	case (f.What == KillChild) == (f.Child == "") || strings.ContainsAny(f.Child, " \n"):
		return fmt.Errorf("%q: a child kind is required for %s and not allowed otherwise", f, KillChild)
	case f.Tenant != "" && !slices.Contains(tenantActors, f.Where):
		return fmt.Errorf("%q: %s serves all tenants; a tenant can be selected only for %v", f, f.Where, tenantActors)
	default:
		return nil
	}
}

// Now wraps a clock with the plan's jumps, if there are any. A nil clock is the system's. A jump shifts every
// clock that the plan has wrapped.
func (p *Plan) Now(clock func() time.Time) func() time.Time {
	if clock == nil {
		clock = time.Now
	}
	if !p.faulty(Clock) {
		return clock
	}
	return func() time.Time {
		if fault, hit := p.happens(taking, Clock, "Now", func(What) bool { return true }); hit {
			p.clockOffset.Add(int64(fault.For))
		}
		return clock().Add(time.Duration(p.clockOffset.Load()))
	}
}
