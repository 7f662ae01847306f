package evalcase

import (
	"cmp"
	"context"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/trust"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// TypedHistory returns what the user typed of each message in History.
func (c *Case) TypedHistory() []string {
	typed := make([]string, len(c.History))
	for i, message := range c.History {
		typed[i] = message.Typed
		if message.Untrusted {
			typed[i] = ""
		} else if message.Typed == "" && message.Role == string(model.RoleUser) {
			typed[i] = message.Text
		}
	}
	return typed
}

// TypedFrom converts the fields input and typed of a case or a steering message to [journal.RunStarted.TypedFrom].
func TypedFrom(input, typed string) int {
	if typed == "" {
		return 0
	}
	return len(input) - len(typed)
}

// typedPart is the inverse of [TypedFrom]. It returns the fields typed and untrusted for a recorded message.
func typedPart(input string, typedFrom int, relayed bool) (typed string, untrusted bool) {
	if relayed || typedFrom <= 0 {
		return "", relayed
	}
	typed = input[min(typedFrom, len(input)):]
	return typed, typed == ""
}

func checkTyped(path, input, typed string, found *strictyaml.Problems) {
	if !strings.HasSuffix(input, typed) {
		found.Add(path, "typed must be the end of the input: what the user wrote after the retrieved passages")
	}
}

// markTyped notes what the user typed of the input and the history, where that differs from the default. log is the state
// of the root after its first turn has started.
func (r *recorder) markTyped(ctx context.Context, log *journal.State) error {
	r.Typed, r.Untrusted = typedPart(log.Started.Input, log.Started.TypedFrom, trust.Relayed(log.Started))
	if len(r.History) == 0 {
		return nil
	}
	// The view reads every earlier Run of the conversation, and their sub-agents.
	const maxReadAhead = 2000
	earlier := journal.Query{Tenant: log.Started.Scope.Tenant, Before: log.RunID, Limit: maxReadAhead}
	ctx = runlog.WithReadAheadOf(ctx, r.definitions.Store, journal.Filter{Query: earlier, Conversation: cmp.Or(log.Started.Conversation, log.RunID)})
	at := trust.PositionOf(log, "")
	at.Turn = 1
	view, err := trust.Reader{Store: r.definitions.Store, Rules: gate.Rules{Process: &gate.Settings{}}}.View(ctx, at)
	if err != nil {
		return err
	}
	for i := range r.History {
		switch message := &r.History[i]; message.Role {
		case string(model.RoleUser):
			if typed := view.Typed(message.Text); typed != message.Text {
				message.Typed = typed
				message.Untrusted = typed == ""
			}
		case string(model.RoleTool): // it may be an answer to ask_user
			message.Typed = view.Typed(message.Text)
		}
	}
	return nil
}
