package models_test

import (
	"context"
	"errors"
	"sync"
	"testing"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/model"
)

// rewording is a program's own port, which does not wrap the errors of the built-in client.
type rewording struct{ model.Port }

func (r rewording) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	response, err := r.Port.Generate(ctx, request, onText)
	if err != nil {
		return response, errors.New("our model failed")
	}
	return response, nil
}

func TestRateLimit_IsRetriedBehindAPortThatReplacesErrors(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		builtIn := serveModel(t, perSecond(1))
		wrapped := func(out *egress.Egress, logger *zap.Logger) (model.Port, error) {
			client, err := builtIn(out, logger)
			return rewording{client}, err
		}
		r := limitedRuntime{harness.Start(t, psych.Options{Model: wrapped}), t}
		completeAll(t, r.batch(2, plain))
	})
}

// hedging is a program's own port, which sends each request twice at the same time, and prefers a success.
type hedging struct{ model.Port }

func (h hedging) Generate(ctx context.Context, request model.Request, _ func(string)) (model.Response, error) {
	var second sync.WaitGroup
	var spare model.Response
	var spareErr error
	second.Go(func() { spare, spareErr = h.Port.Generate(ctx, request, func(string) {}) })
	response, err := h.Port.Generate(ctx, request, func(string) {})
	second.Wait()
	if err != nil {
		return spare, spareErr
	}
	return response, nil
}

// Both calls report to the same queue, which the race detector checks.
func TestRateLimit_IsRetriedBehindAPortThatSendsTwoRequests(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		builtIn := serveModel(t, perSecond(2))
		wrapped := func(out *egress.Egress, logger *zap.Logger) (model.Port, error) {
			client, err := builtIn(out, logger)
			return hedging{client}, err
		}
		r := limitedRuntime{harness.Start(t, psych.Options{Model: wrapped}), t}
		completeAll(t, r.batch(3, plain))
	})
}
