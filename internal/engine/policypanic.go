package engine

import (
	"context"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/base/panics"
)

// loggedPolicy logs a panic of the application's policy. It then panics again, so that [approval.Judge] denies the call.
type loggedPolicy struct {
	policy approval.Policy
	logger *zap.Logger
}

// Decide implements [approval.Policy].
func (p loggedPolicy) Decide(ctx context.Context, call approval.Call) (approval.Verdict, error) {
	defer func() {
		if value := recover(); value != nil {
			panics.Log(p.logger, "the policy panicked", value,
				zap.String("tool", call.Name), zap.String("run", call.RunID), zap.String("call", call.CallID))
			panic(value)
		}
	}()
	return p.policy.Decide(ctx, call)
}
