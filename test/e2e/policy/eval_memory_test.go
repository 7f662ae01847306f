package policy_test

import (
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/eval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/spec"
)

func TestEval_CaseHasItsOwnMemory(t *testing.T) {
	var seen []string
	script := []scripted.Turn{
		call("read_file", `{"path":"/memory/orders.md"}`), call("edit_file", `{"path":"/memory/todo.md","old":"open","new":"closed"}`),
		call("write_file", `{"path":"/memory/MEMORY.md","content":"Changed."}`), {Text: "Done."},
	}
	store, agent := harness.NewStore(t), harness.Agent(t, func(s *spec.Spec) { s.Memory = &spec.Memory{} })
	options := psych.Options{Store: store, Model: psych.UseModel(scripted.Func(func(request model.Request, turn int) (scripted.Turn, error) {
		if turn == len(script) {
			var texts []string
			for _, message := range request.Messages {
				texts = append(texts, message.Text)
			}
			seen = append(seen, strings.Join(texts, "\n"))
		}
		return script[turn-1], nil
	}))}
	runtime := harness.Start(t, options)
	memory := runtime.AgentMemory(harness.Acme, agent.Name())
	for path, content := range map[string]string{"MEMORY.md": "Likes tea.\n", "orders.md": "Order 7", "todo.md": "Ticket is open", "unread.md": "Private"} {
		must(memory.Replace(t.Context(), path, []byte(content), psych.MemoryOptions{}))(t)
	}
	text := export(t, store, complete(t, runtime, harness.Acme, agent, "Tidy up"))
	if strings.Contains(text, "Private") {
		t.Errorf("the case has a file that the Run did not read:\n%s", text)
	}
	must(memory.Replace(t.Context(), "MEMORY.md", []byte("Later."), psych.MemoryOptions{}))(t)
	for trial := 1; trial <= 2; trial++ {
		checkTrials(t, eval.Suite{Config: bridge.Config(options), Version: agent}.Run(t.Context(), load(t, text)), "as recorded | pass")
		if seen[trial] != seen[0] {
			t.Errorf("the model of trial %d read\n%s\nwant\n%s", trial, seen[trial], seen[0])
		}
	}
	if got := must(memory.Read(t.Context(), "MEMORY.md"))(t); string(got.Content) != "Later." {
		t.Errorf("the evaluation changed the user's memory to %q", got.Content)
	}
}
