package budget

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// Step wraps a model client ([model.Port]) to check each request against the Run's limits and the tenant's budget, and
// to collect its usage. It serves one model step, which is all the requests that a Run sends to get one response,
// including retries, probes and summaries. The Run writes to its journal only at the end of the step.
//
// The Run gets the collected usage from Settle if the step finishes, and from Interrupt if it abandons the step.
// Neither blocks, and both accept a nil Step.
type Step struct {
	enforcer *Enforcer
	port     model.Port
	limits   spec.Limits
	runID    string
	// principal is the Run's user, or "".
	principal string
	seq       int64
	recorded  journal.Spend
	// reserved is the reservation of the latest request, or nil. Only Generate and Release use it.
	reserved *journal.Reservation

	mu      sync.Mutex
	charges []charge
	flight  *flight
	// interrupted is true after Interrupt, and no later usage is collected.
	interrupted bool
	// perUser is true once a budget per user has applied to a request. The step's usage then counts against it.
	perUser bool
}

// charge is the usage and cost of one attempt at a model request. complete means that the whole response arrived.
type charge struct {
	entry    journal.ModelCallDiscarded
	complete bool
}

// NewStep returns a Step for the next model step of the Run with the given state.
func (e *Enforcer) NewStep(port model.Port, limits spec.Limits, state *journal.State) *Step {
	step := &Step{
		enforcer: e,
		port:     port,
		limits:   limits,
		runID:    state.RunID,
		seq:      state.Seq,
		recorded: Spent(state),
	}
	if state.Started != nil {
		step.principal = state.Started.Scope.Principal
	}
	return step
}

// Generate implements [model.Port]. Calls must not overlap.
func (s *Step) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	f, err := s.admit(ctx, &request)
	if err != nil {
		return model.Response{}, err
	}
	return s.send(ctx, f, onText)
}

// admit checks a request against the Run's limits and, if the tenant has a budget, reserves the request's cost there,
// which may involve waiting. It fails if a limit is used up, or if a cost limit applies and the model has no price.
func (s *Step) admit(ctx context.Context, request *model.Request) (*flight, error) {
	endpoint := cmp.Or(request.Endpoint, policy.DefaultModel)
	budget := s.enforcer.Budget(request.Tenant)
	limitsCost := policy.LimitsCost(s.limits, budget)
	if s.principal == "" { // the Run counts only for the tenant
		budget.PerUser = model.UserBudget{}
	}
	price, priced := FindPrice((*s.enforcer.prices.Load())[endpoint], request.Model)
	if limitsCost && !priced {
		advice := fmt.Sprintf(", so max_cost cannot be enforced; add it to the prices of model endpoint %q", endpoint)
		return nil, modeltext.Failure(failure.KindBudgetExceeded, fmt.Sprintf("model %q has no price", request.Model), advice, ErrUnpriced)
	}
	unrecorded := s.unrecorded()
	err := checkRun(s.limits, s.recorded.Add(unrecorded))
	if err == nil && budget != (model.Budget{}) {
		reservation := journal.Reservation{
			Tenant: request.Tenant,
			RunID:  s.runID,
			Seq:    s.seq,
			Spend:  worstCase(*request, price),
		}
		if budget.PerUser != (model.UserBudget{}) {
			reservation.Principal = s.principal
			s.update(func() { s.perUser = true })
		}
		s.reserved = &reservation
		err = s.enforcer.reserve(ctx, reservation, unrecorded)
	}
	needsCounts := priced || s.limits.MaxTokens != 0 || budget != (model.Budget{})
	return &flight{request: *request, price: price, needsCounts: needsCounts}, err
}

// Release ends the reservation of the step's latest request, which would otherwise last until the next request or record.
// Call it before the step waits between two requests. It accepts a nil Step, and must not overlap with Generate.
func (s *Step) Release(ctx context.Context) {
	if s == nil || s.reserved == nil {
		return
	}
	s.enforcer.release(ctx, *s.reserved, s.unrecorded())
	s.reserved = nil
}

// send sends an admitted request, and charges its response and the attempts that have failed.
func (s *Step) send(ctx context.Context, f *flight, onText func(string)) (model.Response, error) {
	request := f.request
	if reset := request.OnReset; reset != nil {
		request.OnReset = func() {
			s.update(f.discardDelivered)
			reset()
		}
	}
	if deliver := request.OnReasoning; deliver != nil {
		request.OnReasoning = func(delta string) {
			s.update(func() { f.delivered += len(delta) })
			deliver(delta)
		}
	}
	if !s.update(func() { s.flight = f }) {
		return model.Response{}, context.Canceled
	}
	extras := provider.ExtrasOf(&request)
	extras.Bill = &f.bill
	provider.SetExtras(&request, extras)
	response, err := s.port.Generate(ctx, request, func(delta string) {
		s.update(func() { f.delivered += len(delta) })
		if onText != nil {
			onText(delta)
		}
	})
	s.update(func() {
		s.flight = nil
		s.charges = append(s.charges, f.chargesAfter(response, err)...)
	})
	return response, err
}

// update calls change while it holds s.mu, and returns true. After Interrupt, it does nothing and returns false.
func (s *Step) update(change func()) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.interrupted {
		return false
	}
	change()
	return true
}

func (s *Step) unrecorded() (total journal.Spend) {
	s.update(func() {
		for _, c := range s.charges {
			total = total.Add(journal.Spend{Tokens: c.entry.Usage.Tokens(), Cost: c.entry.Cost})
		}
	})
	return total
}

// Settle fills in the usage and cost of a finished step's journal entries. A failed step has no entries. For
// each request that no entry accounts for, Settle prepends a [journal.ModelCallDiscarded].
func (s *Step) Settle(entries []journal.Entry) []journal.Entry {
	if s == nil {
		return entries
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	// entries may already have ModelCallDiscarded entries for unused responses, but without their cost. If this Step
	// has charges for the same model, those charges include the unused responses. Drop such entries, so that nothing is
	// counted twice.
	entries = slices.DeleteFunc(entries, func(entry journal.Entry) bool {
		e, ok := entry.(journal.ModelCallDiscarded)
		return ok && slices.ContainsFunc(s.charges, func(c charge) bool { return c.entry.Endpoint == e.Endpoint && c.entry.Model == e.Model })
	})
	for i, entry := range entries {
		switch e := entry.(type) {
		case journal.ModelCallFinished:
			if sum, found := s.take(e.Endpoint, e.Model, 1); found {
				e.Usage = sum.Usage
				e.Cost = sum.Cost
				e.UsageEstimated = sum.UsageEstimated
				entries[i] = e
			}
		case journal.ContextCompacted:
			if sum, found := s.take(e.Endpoint, e.Model, len(s.charges)); found {
				e.Usage = sum.Usage
				e.Cost = sum.Cost
				e.UsageEstimated = sum.UsageEstimated
				entries[i] = e
			}
		}
	}
	return s.chargeUser(s.enforcer.markUnpriced(append(s.discard(), entries...)))
}

// chargeUser marks the entries with usage as counting against the user's budget, if that has applied to the step.
func (s *Step) chargeUser(entries []journal.Entry) []journal.Entry {
	if !s.perUser {
		return entries
	}
	for i, entry := range entries {
		switch e := entry.(type) {
		case journal.ModelCallFinished:
			e.PerUser = true
			entries[i] = e
		case journal.ContextCompacted:
			e.PerUser = true
			entries[i] = e
		case journal.ModelCallDiscarded:
			e.PerUser = true
			entries[i] = e
		}
	}
	return entries
}

// take removes the latest charges of the given endpoint and model from s.charges, at most limit of them, and returns
// their sum. It skips the charges of incomplete responses. found is false if it removed none.
func (s *Step) take(endpoint, name string, limit int) (sum journal.ModelCallDiscarded, found bool) {
	for i := len(s.charges) - 1; i >= 0 && limit > 0; i-- {
		if c := s.charges[i].entry; s.charges[i].complete && c.Endpoint == endpoint && c.Model == name {
			sum.Usage = sum.Usage.Add(c.Usage)
			sum.Cost += c.Cost
			sum.UsageEstimated = sum.UsageEstimated || c.UsageEstimated
			s.charges = append(s.charges[:i], s.charges[i+1:]...)
			limit--
			found = true
		}
	}
	return sum, found
}

func (s *Step) discard() (entries []journal.Entry) {
	for _, c := range s.charges {
		if c.entry.Usage != (model.Usage{}) {
			entries = append(entries, c.entry)
		}
	}
	s.charges = nil
	return entries
}

// Interrupt stops collecting usage, and returns a [journal.ModelCallDiscarded] for each of the step's charged requests.
// For a request in flight, the counts that have not arrived are estimated. The Run calls Interrupt when it abandons the
// step, as after a cancellation, because the requests must still be paid for.
//
// dropped holds entries that the Run had queued but will no longer write. The result includes their usage too.
func (s *Step) Interrupt(dropped []journal.Entry) []journal.Entry {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.flight != nil {
		s.charges = append(s.charges, s.flight.chargesSoFar()...)
	}
	s.flight = nil
	s.interrupted = true
	entries := s.discard()
	for _, entry := range dropped {
		var used journal.ModelCallDiscarded
		switch e := entry.(type) {
		case journal.ModelCallDiscarded:
			used = e
		case journal.ModelCallFinished:
			used = journal.ModelCallDiscarded{
				Endpoint:       e.Endpoint,
				Model:          e.Model,
				Usage:          e.Usage,
				Cost:           e.Cost,
				UsageEstimated: e.UsageEstimated,
			}
		case journal.ContextCompacted:
			used = journal.ModelCallDiscarded{
				Endpoint:       e.Endpoint,
				Model:          e.Model,
				Usage:          e.Usage,
				Cost:           e.Cost,
				UsageEstimated: e.UsageEstimated,
			}
		}
		if used.Usage != (model.Usage{}) {
			entries = append(entries, used)
		}
	}
	return s.chargeUser(s.enforcer.markUnpriced(entries))
}
