package budget

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

type silentPort struct{}

func (silentPort) Generate(ctx context.Context, _ model.Request, _ func(string)) (model.Response, error) {
	<-ctx.Done()
	return model.Response{}, ctx.Err()
}

func TestStep_ChargesRequestInterruptedBeforeText(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		enforcer := &Enforcer{}
		if err := enforcer.SetPrices(nil); err != nil {
			t.Fatal(err)
		}
		step, request := &Step{enforcer: enforcer, port: silentPort{}}, model.Request{Model: "m", System: "some instructions", OnReset: func() {}}
		go func() { _, _ = step.send(t.Context(), &flight{request: request}, nil) }()
		time.Sleep(time.Second) // synctest.Wait would hide a data race
		entries := step.Interrupt(nil)
		if len(entries) != 1 || entries[0].(journal.ModelCallDiscarded).Usage.Tokens() == 0 {
			t.Errorf("Interrupt returned %+v, want the estimated input of one request", entries)
		}
	})
}

// countingPort counts its requests. Each uses 10 tokens.
type countingPort struct{ requests int }

func (p *countingPort) Generate(context.Context, model.Request, func(string)) (model.Response, error) {
	p.requests++
	return model.Response{Text: "done", Usage: model.Usage{Input: new(int64(10))}}, nil
}

func TestStep_SendsNoRequestBeyondALimit(t *testing.T) {
	for name, test := range map[string]struct {
		limits spec.Limits
		budget model.Budget
		runID  string
		want   int
	}{
		"no limit":     {want: 2},
		"run's tokens": {limits: spec.Limits{MaxTokens: 10}, want: 1},
		// slowLedger rejects the reservations of run7.
		"tenant's budget": {budget: model.Budget{Daily: model.Allowance{MaxTokens: new(int64(10))}}, runID: "run7", want: 0},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				e := &Enforcer{Ledger: &slowLedger{}, Now: time.Now, Logger: zap.NewNop(), Budget: func(string) model.Budget { return test.budget }}
				e.SetPrices(nil)
				port := &countingPort{}
				step := e.NewStep(port, test.limits, &journal.State{RunID: test.runID})
				var err error
				for range 2 {
					_, err = step.Generate(t.Context(), model.Request{Tenant: "acme", Model: "m"}, func(string) {})
				}
				if port.requests != test.want || errors.Is(err, ErrExhausted) != (test.want < 2) {
					t.Errorf("the model received %d requests, want %d; the last error is %v", port.requests, test.want, err)
				}
			})
		})
	}
}

func TestStep_AdvisesOnlyTheOperatorOfAMissingPrice(t *testing.T) {
	e := &Enforcer{Budget: func(string) model.Budget { return model.Budget{} }}
	e.SetPrices(nil)
	step := e.NewStep(&countingPort{}, spec.Limits{MaxCost: 1}, &journal.State{})
	_, err := step.Generate(t.Context(), model.Request{Model: "m"}, nil)
	if !strings.Contains(err.Error(), "add it to the prices") || modeltext.Of(err) != `model "m" has no price` {
		t.Errorf("the operator reads %q, and a model %q", err, modeltext.Of(err))
	}
}
