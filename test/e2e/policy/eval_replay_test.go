package policy_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/engine/conversation"
	"github.com/psych-systems/psych-go/internal/eval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/scripted"
)

func TestEval_ReplaysSteeringAndEdits(t *testing.T) {
	server, store, ctx := harness.NewLedger(t), harness.NewStore(t), t.Context()
	script := &recorder{scripts: map[string][]scripted.Turn{"m": {call("crm__read", `{"q":"7"}`), call("crm__write", `{"q":"7"}`), {Text: "Done."}}}}
	options := psych.Options{Model: psych.UseModel(script), MCP: &psych.MCP{}, Store: store, Egress: harness.Loopback}
	runtime, version := harness.Start(t, options), harness.Agent(t, nil, harness.ServerSpec(server.Server))
	message := conversation.Message{Mode: conversation.Steer}
	send := func(input string, attachments ...model.Part) {
		message.Scope, message.Version, message.Input, message.Attachments = harness.Acme, version, input, attachments
		message.Conversation = must(bridge.Engine(runtime).Conversations.Send(ctx, message))(t).Conversation
	}
	send("Refund order 7")
	send("Quickly")
	id := message.Conversation
	must(must(runtime.Resume(ctx, id))(t).Wait(ctx))(t)
	send("It was order 8", model.Part{Type: model.PartImage, Data: []byte(png)})
	seen := psych.Seen(must(runtime.Runs().Get(ctx, id))(t).Seq)
	if err := runtime.Runs().Approve(ctx, id, "", "eval", seen, psych.WithArguments([]byte(`{"q":"8"}`))); err != nil {
		t.Fatal(err)
	}
	must(must(runtime.Resume(ctx, id))(t).Wait(ctx))(t)
	original, text := script.take(), export(t, store, id)
	cases := load(t, strings.Replace(text, "expect:\n", "expect:\n  - writes[0].args.q == '8'\n", 1))

	suite := eval.Suite{Config: bridge.Config(options), Version: version}
	checkTrials(t, suite.Run(ctx, cases), "as recorded | pass")
	if diff := difference(original, script.take()); diff != "" {
		t.Errorf("requests (-recorded +evaluated):\n%s\ncase:\n%s", diff, text)
	}

	write := call("crm__write", `{"q":"7"}`)
	suite.Faults, suite.Config.Model = true, psych.UseModel(scripted.Func(func(request model.Request, turn int) (scripted.Turn, error) {
		if turn == 1 || turn == 2 && request.Messages[len(request.Messages)-1].Failed {
			return write, nil
		}
		return scripted.Turn{Text: "Done."}, nil
	}))
	checkTrials(t, suite.Run(ctx, cases), "as recorded | pass",
		`call 2 (crm__write) unknown | FAIL | crm__write {"q":"8"} may have taken effect 2 times | repeated write: crm__write {"q":"8"} | `+heldRepeat+" | final text: Done.",
		"call 2 (crm__write) error | pass")
}

func TestEval_SteersAgentThatFinishesSooner(t *testing.T) {
	suite := scriptedSuite(t, nil)
	suite.Config.Model = psych.UseModel(scripted.Func(func(request model.Request, _ int) (scripted.Turn, error) {
		return scripted.Turn{Text: request.Messages[len(request.Messages)-1].Text}, nil
	}))
	const text = "input: one\nsteering: [{after_turn: 5, input: two}, {after_turn: 9, input: three}]\nexpect: ['turns == 3 && text == \"three\"']\nservers: [{name: crm}]"
	checkTrials(t, suite.Run(t.Context(), load(t, text)), "as recorded | pass"+
		` | the message "two" arrived after turn 1 instead of 5, because the agent finished sooner`+
		` | the message "three" arrived after turn 2 instead of 9, because the agent finished sooner`)
}

func TestLoad_LocatesInvalidSteeringAndEdit(t *testing.T) {
	for text, want := range map[string]string{
		"steering: [{after_turn: 1}]":                                      "needs an input",
		"steering: [{after_turn: -1, input: a}]":                           "at least 0",
		"steering: [{after_turn: 2, input: a}, {after_turn: 1, input: b}]": "at least 2",
		"calls: [{tool: ask_user, edited: '[]'}]":                          "edited must be",
	} {
		file := filepath.Join(t.TempDir(), "case.yaml")
		if err := os.WriteFile(file, []byte("input: hi\n"+text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := eval.Load(file); err == nil || !strings.HasPrefix(err.Error(), file+":2: ") || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: err = %v", text, err)
		}
	}
}
