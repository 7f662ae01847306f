// Package testhook gives this module's black-box tests access to settings that are not
// part of the public API.
package testhook

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/psych-systems/psych-go/actors/supervision"
	"github.com/psych-systems/psych-go/faults"
)

var exchangeTimeout atomic.Int64

// SetExchangeTimeout limits the token requests of every runtime in this process.
func SetExchangeTimeout(timeout time.Duration) { exchangeTimeout.Store(int64(timeout)) }

// ExchangeTimeout returns the value of [SetExchangeTimeout]; 0 selects the default.
func ExchangeTimeout() time.Duration { return time.Duration(exchangeTimeout.Load()) }

// Middleware wraps the Receive method of actors, by kind of actor.
type Middleware struct {
	Pool, Connection, Catalog, TokenRefresh, Runs, Run, Scheduler []actor.ReceiverMiddleware
}

// Hooks is embedded in psych.Options. It has no exported fields or methods, so it adds
// nothing to the public API.
type Hooks struct{ middleware Middleware }

func (h *Hooks) set(m Middleware) { h.middleware = m }

// With returns a copy of options, a psych.Options, that uses the given middleware. It is
// generic because this package cannot import package psych.
func With[O any, P interface {
	*O
	set(Middleware)
}](options O, m Middleware) O {
	P(&options).set(m)
	return options
}

// Combine returns the middleware of hooks together with that of a fault plan, which may be nil.
func Combine(hooks Hooks, plan *faults.Plan) Middleware {
	m := hooks.middleware
	for kind, own := range map[string]*[]actor.ReceiverMiddleware{
		"pool": &m.Pool, "connection": &m.Connection, "catalog": &m.Catalog, "tokenrefresh": &m.TokenRefresh,
		"runs": &m.Runs, "run": &m.Run, supervision.Scheduler: &m.Scheduler,
	} {
		*own = append(slices.Clip(*own), plan.Receive(kind)...)
	}
	// The Run actor has no pending-request table, so its delivery faults are plain middleware.
	m.Run = append(plan.Delivery("run"), m.Run...)
	return m
}
