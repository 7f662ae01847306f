package admission

import (
	"context"
	"time"

	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// agentClient returns the labels of a gateway client that calls an agent rather than one tool. It reports false if the store
// has no notes. No client can have labels then, because every tool call that would add one fails.
func (a *Admitter) agentClient(scope messages.Scope, specName, session string) (gate.ClientLabels, bool) {
	run := &journal.RunStarted{Scope: scope, AgentClient: journal.AgentClient{Spec: specName, Session: gate.SessionDigest(session)}}
	return gate.ClientLabels{Notes: a.Features.Notes, Run: run, Now: time.Now()}, a.Features.Notes.Supports(inventory.ClientLabel)
}

// loadClientLabels copies the client's labels to the conversation, because its message may quote a labelled result.
func (a *Admitter) loadClientLabels(ctx context.Context, r *Request) (err error) {
	if client, ok := a.agentClient(r.Scope, r.Version.Name(), r.AgentSession); ok {
		r.agentClient = client.Run.AgentClient
		r.history.Labels, err = client.Join(ctx, r.history.Labels, a.Gate(r.Scope.Tenant).LabelNames(), r.ID, "")
	}
	return err
}

// LabelClient adds a Run's labels to the gateway client that is about to receive its result. Even the client that started
// the Run needs this: it has the labels of the Run's calls, but not those that the Run inherited with its history. session
// is as in [Request.AgentSession].
func (a *Admitter) LabelClient(ctx context.Context, session string, run *journal.State) error {
	if client, ok := a.agentClient(run.Started.Scope, run.Started.Spec, session); ok {
		return client.Receive(ctx, run.Labels)
	}
	return nil
}
