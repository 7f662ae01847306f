package servers_test

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/engine"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// unresolvedModel fails one request with a DNS error. Its first response calls a tool, and the second is the answer.
type unresolvedModel struct {
	lookup   *net.DNSError
	failing  int32
	requests atomic.Int32
}

func (m *unresolvedModel) Generate(_ context.Context, request model.Request, _ func(string)) (model.Response, error) {
	if m.requests.Add(1) == m.failing {
		return model.Response{}, failure.New(failure.KindModelError, "no address", &model.Unavailable{Err: m.lookup})
	}
	if len(request.Messages) == 1 {
		return harness.Ask(harness.Call("1", "list_files", `{}`)), nil
	}
	return harness.Say("Done."), nil
}

func TestMissingModelHost_FailsOnlyAtTerminalIfItNeverResolved(t *testing.T) {
	missing := &net.DNSError{IsNotFound: true}
	for name, test := range map[string]struct {
		lookup            *net.DNSError
		failing           int32
		atTerminal, fails bool
	}{
		"at a terminal":       {missing, 1, true, true},
		"in a server":         {missing, 1, false, false},
		"in a later turn":     {missing, 2, true, false},
		"in a later Run":      {missing, 3, true, false},
		"a temporary failure": {&net.DNSError{IsTemporary: true}, 1, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				options := psych.Options{Model: psych.UseModel(&unresolvedModel{lookup: test.lookup, failing: test.failing}), Store: harness.NewStore(t)}
				runtime := harness.StartWith(t, options, func(options psych.Options) (*psych.Runtime, error) {
					config := bridge.Config(options)
					config.AtTerminal = test.atTerminal
					built, err := engine.New(config)
					return bridge.Runtime(built).(*psych.Runtime), err
				})
				var err error
				for i := 0; i < 2 && err == nil; i++ {
					var run *psych.Run
					run, err = runtime.Start(t.Context(), harness.Acme, harness.Agent(t, func(s *spec.Spec) { s.Files = true }), "go")
					check(t, err)
					_, err = run.Wait(t.Context())
				}
				if _, failed := errors.AsType[*failure.ModelError](err); failed != test.fails || (err != nil && !failed) {
					t.Errorf("got %v", err)
				}
			})
		})
	}
}
