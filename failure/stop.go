package failure

import "errors"

// ErrProviderStop is a cause of a Run's failure if the model's provider has stopped the conversation of the Run, or of one of its
// sub-agents. A provider does that when it suspects that the agent acts against the user's intent. A retry would let the agent
// continue, so a program must leave that decision to a person:
//
//	if errors.Is(err, failure.ErrProviderStop) {
//		escalate(id)
//	}
var ErrProviderStop = errors.New("the model's provider has stopped the conversation")
