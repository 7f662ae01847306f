package gateway

import (
	"testing"

	"github.com/psych-systems/psych-go/journal"
)

func promptFor(params string) *prompt {
	requests := `{"q":{"method":"elicitation/create","params":` + params + `}}`
	return newPrompt("run", 1, []journal.Suspended{{CallID: "call", Input: &journal.Input{Requests: []byte(requests)}}})
}

func TestPrompt_OmitsTheServersTask(t *testing.T) {
	p := promptFor(`{"message":"m","_meta":{"io.modelcontextprotocol/related-task":{"taskId":"t1"},"a":1}}`)
	if got := string(p.questions[0].params); got != `{"message":"m","_meta":{"a":1}}` {
		t.Errorf("got %s", got)
	}
}

func TestPrompt_DoesNotTreatMalformedContentAsEmpty(t *testing.T) {
	for content, want := range map[string]string{`"yes"`: `"yes"`, `null`: `{}`, `{"a":1,"b":null}`: `{"a":1}`} {
		got := promptFor(`{}`).answer("call", []byte(`{"q":{"action":"accept","content":`+content+`}}`))
		if string(got) != `{"q":{"action":"accept","content":`+want+`}}` {
			t.Errorf("%s: got %s", content, got)
		}
	}
}
