package console_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/psych-systems/psych-go/failure"
	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

func TestChat_SaysQuietlyThatWritesWerePutOff(t *testing.T) {
	b := newBank(t)
	b.play("ordinary.js", "thankDuringWrites")
	b.checkCalled("note")
}

// A write may finish until 5 seconds after it was sent. A busy machine can need longer for Stop, so the test has several attempts.
func TestStop_ShowsTheRealOutcomeOfAShortWrite(t *testing.T) {
	b := newBank(t)
	released := make(chan struct{})
	save := func(ctx context.Context, _ mcptest.Call) mcptest.Result {
		select {
		case <-released:
		case <-ctx.Done():
		}
		return mcptest.Text("saved")
	}
	server := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "save", Annotations: `{"destructiveHint":false}`, Call: save}))
	b.publish(spec.Spec{Name: "desk", MCPServers: []spec.Server{{Name: "desk", URL: server.URL()}}})
	var during, after string
	for attempt := range 5 {
		scenario(t, b.page, "ordinary.js", "stopDuringWrite", object{"attempt": attempt}, &during)
		select {
		case released <- struct{}{}:
		default: // the call has been cancelled
		}
		scenario(t, b.page, "ordinary.js", "readOutcome", nil, &after)
		if during == "Stopping… stopping…" && after == "ok" {
			return
		}
		t.Logf("the chat shows %q, and then %q", during, after)
	}
	t.Error("no attempt has shown the write's outcome")
}

func callOnce(name string) model.Response {
	return model.Response{ToolCalls: []model.ToolCall{{ID: "call", Name: name, Arguments: "{}"}}}
}

func TestRegenerate_ListsTheWritesOfEveryVersion(t *testing.T) {
	b := newBank(t)
	var hasWritten atomic.Bool
	b.respond.Store(new(func(request model.Request) (model.Response, error) {
		if request.Messages[len(request.Messages)-1].CallID != "" {
			return model.Response{}, nil // the report beside the call then becomes the Run's text
		}
		if hasWritten.Swap(true) {
			return model.Response{Text: "It is noted."}, nil
		}
		response := callOnce("bank__note")
		response.Text = "Here is my report." + strings.Repeat(" It is long.", 50)
		return response, nil
	}))
	b.play("ordinary.js", "regenerateTwice")
}

func TestRegenerate_KeepsTheMessagesOfEveryAttempt(t *testing.T) {
	b := newBank(t)
	var requests atomic.Int32
	b.respond.Store(new(func(model.Request) (model.Response, error) {
		switch requests.Add(1) {
		case 1:
			return callOnce("bank__hang"), nil
		case 2:
			return model.Response{}, failure.New(failure.KindModelError, "the model returned HTTP 400", nil)
		case 3:
			return callOnce("bank__pay"), nil
		default:
			return model.Response{Text: "It is done."}, nil
		}
	}))
	b.play("ordinary.js", "regenerateAfterRetry")
}

func TestChat_StopsAndDeletesAWaitingConversation(t *testing.T) {
	b := newBank(t)
	b.play("ordinary.js", "deleteWaitingChat")
	b.checkCalled("pay")
}

func TestChat_TitleFollowsAnEditUnlessTheUserChoseIt(t *testing.T) {
	newBank(t).play("ordinary.js", "editFirstMessage")
}

func TestConnections_OfferARequiredLogin(t *testing.T) {
	scenario(t, newFixture(t).signIn("ann", drive.Look{}), "ordinary.js", "connectRequiredServer", nil, nil)
}

func TestForm_AcceptsAnEmptyOptionalChoice(t *testing.T) {
	s := newFixture(t)
	const form = `{"extras":{"method":"elicitation/create","params":{"message":"Any extras?","requestedSchema":{"type":"object","properties":{` +
		`"toppings":{"type":"array","minItems":1,"items":{"type":"string","enum":["ham","egg"]}},` +
		`"sauces":{"type":"array","default":["mayo"],"items":{"type":"string","enum":["mayo"]}}}}}}}`
	order := func(_ context.Context, call mcptest.Call) mcptest.Result {
		if len(call.InputResponses) == 0 {
			return mcptest.Wants(form, "")
		}
		return mcptest.Text(string(call.InputResponses))
	}
	s.shop.SetTools(mcptest.Tool{Name: "order", Annotations: `{"readOnlyHint":true}`, Call: order})
	scenario(t, s.signIn("ann", drive.Look{}), "ordinary.js", "leaveChoicesEmpty", nil, nil)
}

func TestSignOut_LeavesTheAddress(t *testing.T) {
	testenv.Essential(t)
	scenario(t, newFixture(t).signIn("ann", drive.Look{}), "ordinary.js", "signOutInChat", nil, nil)
}

func TestChat_LeavesTheFocusWithTheUserWhileItLoads(t *testing.T) {
	scenario(t, newFixture(t).signIn("ann", drive.Look{}), "ordinary.js", "actWhileAgentsLoad", nil, nil)
}

func TestChat_HasLargeTouchTargets(t *testing.T) {
	newBank(t).play("ordinary.js", "measureTouchTargets")
}
