package faults

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/secret"
)

var errOutage = errors.New("faults: injected outage")

// isDown reports whether a location currently has an [Outage].
func (p *Plan) isDown(where string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.held && time.Now().Before(p.downUntil[where])
}

// Model wraps a model port with the plan's faults. It returns port if there are none.
func (p *Plan) Model(port model.Port) model.Port {
	if !p.faulty(Model) {
		return port
	}
	return &faultyModel{port, p}
}

type faultyModel struct {
	port model.Port
	plan *Plan
}

func (m *faultyModel) inject(ctx context.Context, operation string) error {
	err := m.plan.inject(ctx, Model, operation)
	if errors.Is(err, errOutage) {
		return failure.New(failure.KindModelError, "the model endpoint is unavailable: "+err.Error(), &model.Unavailable{Err: err})
	}
	return err
}

// Generate implements [model.Port].
func (m *faultyModel) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	if err := m.inject(ctx, "Generate"); err != nil {
		return model.Response{}, err
	}
	return m.port.Generate(ctx, request, onText)
}

// Reach implements [model.Reacher].
func (m *faultyModel) Reach(ctx context.Context) error {
	err := m.inject(ctx, "Reach")
	if reacher, ok := m.port.(model.Reacher); ok && err == nil {
		return reacher.Reach(ctx)
	}
	return err
}

// Secrets wraps a resolver with the plan's faults. It returns resolver if there are none.
func (p *Plan) Secrets(resolver secret.Resolver) secret.Resolver {
	if !p.faulty(Secrets) {
		return resolver
	}
	return &faultySecrets{resolver, p}
}

type faultySecrets struct {
	resolver secret.Resolver
	plan     *Plan
}

// Resolve implements [secret.Resolver].
func (s *faultySecrets) Resolve(ctx context.Context, scope messages.Scope, name string) (secret.Credential, error) {
	if err := s.plan.inject(ctx, Secrets, "Resolve"); err != nil {
		return secret.Credential{}, fmt.Errorf("%w: %w", secret.ErrUnavailable, err)
	}
	return s.resolver.Resolve(ctx, scope, name)
}
