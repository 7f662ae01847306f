package runs_test

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

// delegating is a model whose root delegates once, and whose child makes one call. Both respond with the result.
type delegating struct{ call model.ToolCall }

func (d delegating) Generate(_ context.Context, request model.Request, _ func(string)) (model.Response, error) {
	switch last := request.Messages[len(request.Messages)-1]; {
	case last.Role == model.RoleTool:
		return harness.Say(last.Text), nil
	case last.Text == "delegated":
		return harness.Ask(d.call), nil
	default:
		return harness.Ask(harness.Call("d", "helper", `{"task":"delegated"}`)), nil
	}
}

func asSubAgent(t testing.TB, child spec.Version) spec.Version {
	return harness.Agent(t, func(s *spec.Spec) {
		s.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: new(child.Spec())}}
	})
}

func TestSubAgent_ConsentAppearsOnTheRoot(t *testing.T) {
	t.Parallel()
	as, server := harness.Protected(t, mcptest.Authority{}, harness.ScopedServer())
	server.On("/.well-known/oauth-protected-resource/mcp", mcptest.JSON(fmt.Sprintf(
		`{"resource":%q,"authorization_servers":[%q]}`, server.URL(), as.Issuer())))
	store, tokens := harness.NewStore(t), memory.New()
	process := func(redirect psych.AuthorizationRedirect) *psych.Runtime {
		return newDurableRuntime(t, store, psych.UseModel(delegating{harness.Call("b", "crm__find", `{}`)}), func(o *psych.Options) {
			o.MCP.TokenStore, o.MCP.Redirect = tokens, redirect
		})
	}
	id, waits := startSuspended(t, process(nil), asSubAgent(t, harness.OAuthAgent(t, server, harness.UserGrant)))
	if len(waits) != 1 || waits[0].Reason != journal.ReasonAuthorization || waits[0].Origin.Agent != "helper" || waits[0].Server != "crm" {
		t.Errorf("the root waits for %+v", waits)
	}
	if result := resumeAndWait(t, process(nil), id); result.State != psych.StateSuspended {
		t.Errorf("without consent the root is %+v", result)
	}
	if _, err := harness.Probe(t, process(&harness.Consent{}), server, harness.UserGrant); err != nil {
		t.Fatal(err)
	}
	if result := resumeAndWait(t, process(nil), id); len(result.Waits) != 1 || result.Waits[0].Origin.CallID != "b" {
		t.Errorf("after partial consent the root is %+v", result)
	}
	if result := resumeAndWait(t, process(nil), id); len(result.Waits) != 1 || result.Waits[0].Origin.CallID != "b" {
		t.Errorf("without further consent the root is %+v", result)
	}
	if result := resumeAndWait(t, process(&harness.Consent{}), id); result.Text != "ok" {
		t.Errorf("after full consent the root is %+v", result)
	}
}

func TestSubAgent_QuestionsAreAnsweredOnTheRoot(t *testing.T) {
	t.Parallel()
	store, server := harness.NewStore(t), newOrderServer(t, `{"destructiveHint":false}`)
	process := func() *psych.Runtime {
		return newDurableRuntime(t, store, psych.UseModel(delegating{harness.Call("o", "crm__order", `{"item":7}`)}), func(o *psych.Options) {
			o.Approvals, o.MCP.Elicitation = harness.NoApprovals, true
		})
	}
	id, _ := startSuspended(t, process(), asSubAgent(t, harness.Agent(t, nil, harness.ServerSpec(server.Server))))
	var result psych.Result
	for _, answer := range []string{`{"who":{"action":"accept","content":{"name":"Bo"}}}`, `{"key":{"action":"accept"}}`} {
		if err := psych.NewRuns(store).Answer(t.Context(), id, "d", "ann", json.RawMessage(answer)); err != nil {
			t.Fatal(err)
		}
		result = resumeAndWait(t, process(), id)
	}
	if rounds, done := server.seen(); result.State != journal.StateCompleted || len(rounds) != 3 || done != 1 {
		t.Errorf("after %d requests and %d orders the root is %+v", len(rounds), done, result)
	}
}

// delegatingTwice is like [delegating], but its root starts two children.
type delegatingTwice struct{ delegating }

func (d delegatingTwice) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	response, err := d.delegating.Generate(ctx, request, onText)
	if len(response.ToolCalls) > 0 && response.ToolCalls[0].Name == "helper" {
		response.ToolCalls = append(response.ToolCalls, harness.Call("e", "helper", `{"task":"delegated"}`))
	}
	return response, err
}

func TestSubAgents_WithoutConsentDoNotWakeEachOther(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		_, server := harness.Protected(t, mcptest.Authority{}, harness.ScopedServer())
		runtime := newDurableRuntime(t, harness.NewStore(t), psych.UseModel(delegatingTwice{}), func(o *psych.Options) { o.MCP.TokenStore = memory.New() })
		id, _ := startSuspended(t, runtime, asSubAgent(t, harness.OAuthAgent(t, server, harness.UserGrant)))
		showsBoth := func() bool {
			result, _ := runtime.Runs().Get(t.Context(), id) // an error has no waits
			return len(result.Waits) == 2
		}
		harness.Eventually(t, "both waits", showsBoth)
		resumeAndWait(t, runtime, id)
		harness.Eventually(t, "both waits", showsBoth)
		time.Sleep(500 * time.Millisecond)
		for _, child := range []string{id + "-1", id + "-2"} {
			// The start, the first wait, and the retry with its wait.
			if result, err := runtime.Runs().Get(t.Context(), child); result.Seq > 4 || err != nil {
				t.Errorf("after one resume, run %s is %+v (%v)", child, result, err)
			}
		}
	})
}
