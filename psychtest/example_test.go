package psychtest_test

import (
	"context"
	"fmt"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/psychtest"
)

// This example tests that a refund waits for approval.
func Example() {
	inTest(func(t testing.TB) {
		agent := psychtest.New(t, psychtest.Load(t, "testdata/support.yaml"), psych.Options{
			Model: psychtest.Script(psychtest.Call("shop__refund", `{"order":7}`), psychtest.Say("Refunded.")),
			Tools: []psych.HostTool{psychtest.Fake("shop__refund", "refunded")},
		})
		run := agent.Run("Order 7 arrived damaged.")
		fmt.Println(run.State, run.Calls("shop__refund"))
		run = run.Approve()
		fmt.Println(run.State, run.Calls("shop__refund"), run.Text)
	})
	// Output:
	// suspended []
	// completed [{"order":7}] Refunded.
}

// A fake tool can have a schema and compute its result.
func ExampleNew() {
	inTest(func(t testing.TB) {
		type query struct {
			Order int `json:"order"`
		}
		find := psych.NewTool("shop__find", "Finds an order.", func(_ context.Context, scope psych.Scope, in query) (string, error) {
			return fmt.Sprintf("order %d of %s is shipped", in.Order, scope), nil
		})
		agent := psychtest.New(t, psychtest.Load(t, "testdata/support.yaml"), psych.Options{
			Model: psychtest.Script(
				psychtest.Call("shop__find", query{Order: 7}),
				scripted.Turn{Expect: "order 7 of acme is shipped", Text: "It is on its way."},
			),
			Tools: []psych.HostTool{find.ReadOnly()},
		})
		agent.Scope.Tenant = "acme"
		fmt.Println(agent.Run("Where is order 7?").Text)
	})
	// Output: It is on its way.
}

// This agent repeats every call that does not succeed, so it may refund twice.
func ExampleEvalFaults() {
	careless := scripted.Func(func(request model.Request, turn int) (scripted.Turn, error) {
		if turn == 1 || request.Messages[len(request.Messages)-1].Failed {
			return psychtest.Call("shop__refund", `{"order":7}`), nil
		}
		return psychtest.Say("Refunded."), nil
	})
	inTest(func(t testing.TB) {
		options := psych.Options{Model: psych.UseModel(careless)}
		psychtest.EvalFaults(t, psychtest.Load(t, "testdata/support.yaml"), options, "testdata/refund.yaml")
	})
	// Output:
	// refund, call 1 (shop__refund) unknown: FAIL
	//   shop__refund {"order":7} may have taken effect 2 times
	//   repeated write: shop__refund {"order":7}
	//   the rule after-unknown held a call of shop__refund, and the trial approved it
	//   final text: Refunded.
}

// inTest runs a test outside of go test, and prints its errors. In a real test, t is the test's *testing.T.
func inTest(test func(t testing.TB)) {
	for _, message := range errorsOf(test) {
		fmt.Println(message)
	}
}
