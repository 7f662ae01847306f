package policy_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/journal"
)

func TestApprove_EditsArgumentsOverHTTP(t *testing.T) {
	const original, edit = `{"amount":40}`, `{"amount":7}`
	s := newShop(t, approval.Rule{Name: "large", When: "args.amount > 50", Then: journal.VerdictDeny, Reason: "Too much."})
	id := s.pay("model", original, false)
	approve := func(token, arguments string) response {
		return s.post(token, "/v1/runs/"+id+"/approve", fmt.Sprintf(`{"arguments": %s}`, arguments))
	}
	recorded := len(s.records(id))
	for arguments, want := range map[string]string{
		`{"amount":60}`: "Too much.", `{"amount":101}`: "greater than 100", `{"amount":"1"}`: "number", `{"amount":99,"amount":1}`: "amount",
		`{"amount":1,"other":1e999}`: "1e999", `{"Amount":1}`: "Amount", `{}`: "large", `[]`: "object", `"{}"`: "object",
	} {
		if got := approve("approver", arguments); got.status != http.StatusBadRequest || !strings.Contains(got.body, want) {
			t.Errorf("approving with %s: got %d %s, want 400 and %q", arguments, got.status, got.body, want)
		}
	}
	if got := approve("ann", edit); got.status != http.StatusForbidden {
		t.Errorf("approving without the role: got %d %s", got.status, got.body)
	}
	if added := s.records(id)[recorded:]; len(added) > 0 || len(s.received()) > 0 {
		t.Fatalf("the rejected edits recorded %+v and sent %v", added, s.received())
	}

	if got := approve("approver", edit); got.status != http.StatusOK {
		t.Fatalf("approving with %s: got %d %s", edit, got.status, got.body)
	}
	s.wait(s.runtime.Resume(t.Context(), id))
	if sent := s.received(); !slices.Equal(sent, []string{edit}) {
		t.Errorf("the server received %v", sent)
	}
	wait, decision, started := only[journal.Suspended](s.node, id), only[journal.Resumed](s.node, id), only[journal.ToolCallStarted](s.node, id)
	if string(wait.Arguments) != original || string(decision.Arguments) != edit || string(started.Arguments) != edit {
		t.Errorf("the journal has %s in suspended, %s in resumed and %s in tool_call_started", wait.Arguments, decision.Arguments, started.Arguments)
	}
	followUp := s.run(s.version, "recall", psych.Following(id))
	for _, id := range []string{id, followUp, s.run(s.version, "recall", psych.Following(followUp))} {
		const note = "[the user approved s__pay with edited arguments, which replaced yours: " + edit + "]"
		if text := only[journal.RunFinished](s.node, id).Text; strings.Count(text, note) != 1 {
			t.Errorf("the model read %q, want %q once", text, note)
		}
	}
}

func TestApprove_RejectsEditOfGatewayCall(t *testing.T) {
	s := newShop(t)
	id := s.gateway("approver", "s__pay", `{"amount":40}`)
	recorded := len(s.records(id))
	got := s.post("approver", "/v1/runs/"+id+"/approve", `{"arguments": {"amount":7}}`)
	if got.status != http.StatusBadRequest || len(s.records(id)) != recorded || len(s.received()) > 0 {
		t.Errorf("got %d %s, the records %+v, and sent %v", got.status, got.body, s.records(id)[recorded:], s.received())
	}
}
