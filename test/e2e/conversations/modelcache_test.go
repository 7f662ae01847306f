package conversations

import (
	"context"
	"sync"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/test/internal/harness"
)

// cachingModel caches an entry for each Scope, as a model client does.
type cachingModel struct{ scopes sync.Map }

func (m *cachingModel) Generate(ctx context.Context, request model.Request, _ func(string)) (model.Response, error) {
	provider.CachesFrom(ctx).Add(m)
	m.scopes.Store(messages.Scope{Tenant: request.Tenant, Principal: request.Principal}, true)
	return model.Response{Text: "done"}, nil
}

func (m *cachingModel) Drop(scope messages.Scope) { m.scopes.Delete(scope) }

func TestErasure_DropsModelCaches(t *testing.T) {
	port := &cachingModel{}
	durable(t, func(options *psych.Options, _ *spec.Spec) { options.Model = psych.UseModel(port) }, func(f *fixture) {
		f.expect(f.send("", "a"), journal.StateCompleted, "done")
		if _, cached := port.scopes.Load(harness.Acme); !cached {
			f.t.Fatal("the model cached nothing")
		}
		if err := f.Admin().Erase(f.t.Context(), harness.Acme); err != nil {
			f.t.Fatal(err)
		}
		if _, cached := port.scopes.Load(harness.Acme); cached {
			f.t.Error("the model's cache still holds the erased Scope's data")
		}
	})
}
