package clients_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// echo is a model that responds with the user messages and tool results that it received, joined by commas, as in
// "one,two". The last of them may be a command:
//
//	call refund   It calls that tool without arguments.
//	slow one      After "slow", it streams its response, and then waits for release before it finishes.
type echo struct {
	release chan struct{}
	mu      sync.Mutex
	last    model.Request
}

func (e *echo) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	e.mu.Lock()
	e.last = request
	e.mu.Unlock()
	var seen []string
	for _, message := range request.Messages {
		if message.Role != model.RoleAssistant {
			seen = append(seen, message.Text)
		}
	}
	last, text := seen[len(seen)-1], strings.Join(seen, ",")
	if tool, calls := strings.CutPrefix(last, "call "); calls {
		return harness.Ask(harness.Call(fmt.Sprint("c", len(request.Messages)), tool, "{}")), nil
	}
	onText(text)
	if strings.HasPrefix(last, "slow") {
		select {
		case <-e.release:
		case <-ctx.Done():
			return model.Response{}, ctx.Err()
		}
	}
	return harness.Say(text), nil
}

func (e *echo) request() model.Request {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.last
}

type conversationFixture struct {
	*psych.Runtime
	t       testing.TB
	model   *echo
	options psych.Options
	version spec.Version
}

func newConversationFixture(t testing.TB, store journal.Store, change func(*psych.Options, *spec.Spec)) *conversationFixture {
	f := &conversationFixture{t: t, model: &echo{release: make(chan struct{})}}
	pay := psych.NewTool("pay", "Pays.", func(ctx context.Context, _ messages.Scope, _ struct{}) (string, error) {
		return "paid" + psych.RunMetadata(ctx)["order"], nil
	})
	f.options = psych.Options{Store: store, Model: psych.UseModel(f.model), Tools: []psych.HostTool{pay}}
	f.version = harness.Agent(t, func(s *spec.Spec) {
		if s.Tools = []string{"pay"}; change != nil {
			change(&f.options, s)
		}
	})
	f.Runtime = harness.Start(t, f.options)
	return f
}

// bothStores runs a test in virtual time, with and without a durable store.
func bothStores(t *testing.T, test func(*conversationFixture)) {
	t.Run("memory", func(t *testing.T) {
		harness.Virtual(t, func(t testing.TB) { test(newConversationFixture(t, nil, nil)) })
	})
	t.Run("sqlite", func(t *testing.T) { durable(t, nil, test) })
}

func durable(t *testing.T, change func(*psych.Options, *spec.Spec), test func(*conversationFixture)) {
	harness.Virtual(t, func(t testing.TB) { test(newConversationFixture(t, harness.NewStore(t), change)) })
}

// send sends a message and lets the runtime act on it. It needs virtual time.
func (f *conversationFixture) send(conversation, input string, options ...psych.StartOption) string {
	f.t.Helper()
	defer synctest.Wait()
	return f.admit(conversation, input, options...)
}

func (f *conversationFixture) admit(conversation, input string, options ...psych.StartOption) string {
	f.t.Helper()
	id, err := f.Send(f.t.Context(), harness.Acme, conversation, f.version, input, options...)
	if err != nil {
		f.t.Fatalf("Send(%q): %v", input, err)
	}
	return id
}

func (f *conversationFixture) expect(id string, state journal.RunState, text string) psych.Result {
	f.t.Helper()
	result, err := f.Wait(f.t.Context(), id)
	if result.State != state || result.Text != text {
		f.t.Fatalf("run is %s with %q (%v), want %s with %q", result.State, result.Text, err, state, text)
	}
	return result
}
