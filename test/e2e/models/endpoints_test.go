//testenv:race

package models_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"go.uber.org/zap"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/secret"
)

type resolver func(messages.Scope) (string, error)

func (r resolver) Resolve(_ context.Context, scope messages.Scope, _ string) (secret.Credential, error) {
	value, err := r(scope)
	return secret.Credential{Value: secret.NewText(value), Identity: "test"}, err
}

// lookupOnce calls lookup, then finishes.
func lookupOnce(request mcptest.ModelRequest) mcptest.ModelAnswer {
	if last(request.Messages).Role == "tool" {
		return mcptest.Say("Done.")
	}
	return mcptest.Ask(modelCall("lookup", "{}"))
}

// Both endpoints share one origin, and therefore their connections.
func TestTenantKeys_IsolatedUnderConcurrency(t *testing.T) {
	t.Parallel()
	eachDialect(t, func(t *testing.T, d dialect) {
		mock := d.start(t)
		mock.RequireKey("")
		mock.AnswerWith(lookupOnce)
		ownEndpoint := map[string]string{"a": "default", "b": "default", "c": "named", "d": "named", "keyless": ""}
		tenants := map[string]psych.Tenant{}
		for tenant, endpoint := range ownEndpoint {
			if endpoint != "" {
				tenants[tenant] = psych.Tenant{ModelCredentials: map[string]string{endpoint: "own-key"}}
			}
		}
		rt := newModelRuntime(t, psych.Options{
			Model: d.model(mock), Models: map[string]psych.Model{"named": d.model(mock)}, Tenants: tenants,
			MCP:   &psych.MCP{Secrets: resolver(func(s messages.Scope) (string, error) { return "sk-" + s.Tenant + s.Principal, nil })},
			Tools: lookupTool(func() string { return "ok" }),
		})
		var group sync.WaitGroup
		wantKey := map[string]string{} // by the Run's input
		for tenant, own := range ownEndpoint {
			for i := range 8 {
				scope, endpoint := messages.Scope{Tenant: tenant, Principal: fmt.Sprint("p", i/2)}, []string{"default", "named"}[i%2]
				input := fmt.Sprint(tenant, i)
				if wantKey[input] = operatorKey; endpoint == own {
					wantKey[input] = "sk-" + tenant + scope.Principal
				}
				group.Go(func() {
					if _, err := run(t, rt, scope, "{name: agent, tools: [lookup], model: {model: m, endpoint: "+endpoint+"}}", input); err != nil {
						t.Error(err)
					}
				})
			}
		}
		group.Wait()
		checked := 0
		for _, request := range mock.Requests() {
			for _, m := range request.Messages {
				if m.Role != "user" {
					continue
				}
				checked++
				if request.Token() != wantKey[m.Content] || strings.Count(fmt.Sprint(request.Header), "sk-") != 1 {
					t.Errorf("Run %s sent %v, want only the key %s", m.Content, request.Header, wantKey[m.Content])
				}
			}
		}
		if checked < 2*len(wantKey) {
			t.Errorf("checked %d requests of %d Runs", checked, len(wantKey))
		}
	})
}

// ownKeyOptions gives acme its own key for the default endpoint.
func ownKeyOptions(mock *mcptest.Model, secrets resolver) psych.Options {
	return psych.Options{
		Model: dialects[0].model(mock), MCP: &psych.MCP{Secrets: secrets}, Tools: lookupTool(func() string { return "ok" }),
		Tenants: map[string]psych.Tenant{"acme": {ModelCredentials: map[string]string{"default": "own-key"}}},
	}
}

func TestTenantKeys_NeverFallBackToOperatorKey(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		key  string
		err  error
		want failure.Kind
	}{
		"missing":  {"", failure.New(failure.KindCredentialNotFound, "no such secret", nil), failure.KindCredentialNotFound},
		"broken":   {"", errors.New("backend token sk-private"), failure.KindModelError},
		"empty":    {"", nil, failure.KindModelError},
		"rejected": {"sk-private", nil, failure.KindModelError},
	} {
		t.Run(name, func(t *testing.T) {
			mock := mcptest.NewModel(t, mcptest.ModelFailure(401, "Incorrect API key provided: "+c.key))
			rt := newModelRuntime(t, ownKeyOptions(mock, func(messages.Scope) (string, error) { return c.key, c.err }))
			_, err := run(t, rt, modelAcme, lookupAgent, "Go.")
			if failure.KindOf(err) != c.want || strings.Contains(fmt.Sprint(err), "sk-private") {
				t.Errorf("error = %v (%s), want %s without the key", err, failure.KindOf(err), c.want)
			}
			for _, request := range mock.Requests() {
				if c.err != nil || request.Token() != c.key {
					t.Errorf("a request was sent with the key %q", request.Token())
				}
			}
		})
	}
}

// rebuildingPort passes on a new request, which lacks the Extras of the Run's.
type rebuildingPort struct{ model.Port }

func (p rebuildingPort) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	return p.Port.Generate(ctx, model.Request{Model: request.Model, Messages: request.Messages}, onText)
}

func TestTenantKeys_ReachTheClientThroughAPortThatRebuildsTheRequest(t *testing.T) {
	t.Parallel()
	mock := mcptest.NewModel(t, mcptest.Say("Done."))
	options := ownKeyOptions(mock, func(messages.Scope) (string, error) { return "sk-acme", nil })
	connect := options.Model
	options.Model = func(out *egress.Egress, logger *zap.Logger) (model.Port, error) {
		port, err := connect(out, logger)
		return rebuildingPort{port}, err
	}
	_, err := run(t, newModelRuntime(t, options), modelAcme, lookupAgent, "Go.")
	check(t, err)
	if key := mock.Requests()[0].Token(); key != "sk-acme" {
		t.Errorf("the request was sent with the key %q", key)
	}
}

func TestTenantKeys_SurviveOutageAndRotation(t *testing.T) {
	t.Parallel()
	mock := mcptest.NewModel(t)
	mock.AnswerWith(lookupOnce)
	var reads atomic.Int32
	options := ownKeyOptions(mock, func(messages.Scope) (string, error) {
		if n := reads.Add(1); n > 1 {
			return fmt.Sprint("sk-", n), nil
		}
		return "", secret.ErrUnavailable
	})
	store, err := sqlite.Open(t.Context(), filepath.Join(t.TempDir(), "runs.db"))
	check(t, err)
	t.Cleanup(func() { _ = store.Close() })
	options.Store = store
	_, err = run(t, newModelRuntime(t, options), modelAcme, lookupAgent, "Go.")
	check(t, err)
	if sent := mock.WaitFor(2); sent[0].Token() != "sk-2" || sent[1].Token() != "sk-3" {
		t.Errorf("keys = %s, %s; want sk-2, sk-3", sent[0].Token(), sent[1].Token())
	}
}

func TestTenantKeys_NotSentToFallback(t *testing.T) {
	t.Parallel()
	primary, backup := mcptest.NewModel(t), dialects[0].start(t, mcptest.Say("Done."))
	primary.AnswerWith(func(mcptest.ModelRequest) mcptest.ModelAnswer { return mcptest.ModelFailure(503, "Overloaded") })
	options := ownKeyOptions(primary, func(messages.Scope) (string, error) { return "sk-acme", nil })
	options.Models = map[string]psych.Model{"backup": dialects[0].model(backup)}
	_, err := run(t, newModelRuntime(t, options), modelAcme, "{name: agent, model: {model: m, fallback: [{endpoint: backup}]}}", "Go.")
	check(t, err)
	if first, second := primary.Requests()[0].Token(), backup.Requests()[0].Token(); first != "sk-acme" || second != operatorKey {
		t.Errorf("primary got %q and fallback got %q", first, second)
	}
}

func TestEndpoints_RejectedBeforeAnyRequest(t *testing.T) {
	t.Parallel()
	mock := mcptest.NewModel(t)
	connect := psych.OpenAI(mock.URL(), nil)
	rt := newModelRuntime(t, psych.Options{
		Models:  map[string]psych.Model{"small": connect, "large": connect},
		Tenants: map[string]psych.Tenant{"acme": {Models: []string{"small"}}, "none": {Models: []string{}}},
	})
	for _, c := range []struct {
		tenant, settings string
		want             failure.Kind
	}{
		{"acme", "endpoint: large", failure.KindAccessDenied},
		{"acme", "endpoint: unknown", failure.KindAccessDenied},
		{"acme", "endpoint: small, fallback: [{endpoint: large}]", failure.KindAccessDenied},
		{"none", "endpoint: small", failure.KindAccessDenied},
		{"other", "endpoint: default", failure.KindSpecInvalid},
		{"other", "endpoint: small, fallback: [{endpoint: unknown}]", failure.KindSpecInvalid},
	} {
		_, err := run(t, rt, messages.Scope{Tenant: c.tenant}, "{name: agent, model: {model: m, "+c.settings+"}}", "Go.")
		if failure.KindOf(err) != c.want || len(mock.Requests()) > 0 {
			t.Errorf("%s with %s: %v after %d requests, want %s", c.tenant, c.settings, err, len(mock.Requests()), c.want)
		}
	}
}

func TestEndpoints_PolicyChangeAppliesToNextRequest(t *testing.T) {
	t.Parallel()
	mock := mcptest.NewModel(t)
	mock.AnswerWith(lookupOnce)
	var rt *psych.Runtime
	rt = newModelRuntime(t, psych.Options{Model: psych.OpenAI(mock.URL(), nil), Tools: lookupTool(func() string {
		return fmt.Sprint(rt.SetTenants(map[string]psych.Tenant{"acme": {Models: []string{}}}))
	})})
	_, err := run(t, rt, modelAcme, lookupAgent, "Go.")
	if failure.KindOf(err) != failure.KindAccessDenied || len(mock.Requests()) != 1 {
		t.Errorf("%v after %d requests, want access denied after 1", err, len(mock.Requests()))
	}
}

func TestNew_RejectsInvalidEndpoint(t *testing.T) {
	t.Parallel()
	valid := psych.OpenAI(mcptest.NewModel(t).URL(), nil)
	for name, connect := range map[string]psych.Model{"": valid, "default": valid, "nil": nil, "url": psych.OpenAI("no URL", nil)} {
		_, err := psych.New(psych.Options{Models: map[string]psych.Model{name: connect}})
		contains(t, fmt.Sprint(err), fmt.Sprintf("%q", name))
	}
}

func TestEndpoints_ConfiguredTimeoutsTriggerRetry(t *testing.T) {
	t.Parallel()
	for field, stalled := range map[string]mcptest.ModelAnswer{
		"first_byte_timeout": mcptest.Say("Never.").Held(make(chan struct{})),
		"idle_timeout":       mcptest.Say("This is never finished.").IdlesAfter(2),
	} {
		t.Run(field, func(t *testing.T) {
			t.Parallel()
			done := mcptest.Say("Done.")
			mock := mcptest.NewModel(t, stalled, done, done, done)
			cli := deploy(t, fmt.Sprintf("model: {base_url: %q, %s: 1s}", mock.URL(), field))
			cli.write("agent.yaml", "{name: agent, model: {model: m}, limits: {deadline: 55s}}") // below both defaults
			contains(t, cli.command(0, "run", "agent.yaml", "--input", "Go."), "Done.")
		})
	}
}
