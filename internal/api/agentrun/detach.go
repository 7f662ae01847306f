package agentrun

import (
	"context"

	"github.com/psych-systems/psych-go/internal/engine/admission"
)

// RetryElsewhere is like [Agent.Retry], for a command that only queues the retry and may lack the settings of the process that
// will execute it; see [admission.Request.KeepsProtections].
func (a Agent) RetryElsewhere(ctx context.Context, id string) (string, error) {
	request, err := a.Engine.Admission.PlanRetry(ctx, admission.Request{Version: a.Version, KeepsProtections: true}, id)
	if err != nil {
		return "", err
	}
	return a.admit(ctx, request)
}
