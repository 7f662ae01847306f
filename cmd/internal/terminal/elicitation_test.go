package terminal

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/approval/elicitation"
	"github.com/psych-systems/psych-go/journal"
)

// The example answer is valid exactly as it is printed.
func TestExampleAnswer_IsValid(t *testing.T) {
	for name, asked := range map[string]string{
		"a consent": `{"f":{"method":"elicitation/create","params":{"message":"Go on?","requestedSchema":{"type":"object"}}}}`,
		"a page":    `{"f":{"method":"elicitation/create","params":{"mode":"url","message":"Go","url":"https://a.example/"}}}`,
		"spaces and symbols": `{"f \u202e  f":{"method":"elicitation/create","params":{"requestedSchema":{"type":"object","required":["a  b"],"properties":{
			"a  b":{"type":"string","default":"two  spaces, ` + strings.Repeat("and more words ", 20) + `"},"n":{"type":"integer","minimum":3}}}}}}`,
		"several choices": `{"f":{"method":"elicitation/create","params":{"requestedSchema":{"type":"object","properties":{
			"c":{"type":"array","minItems":2,"items":{"enum":["a","b","c"]}},"d":{"type":"string","oneOf":[{"const":"x y","title":"X"}]},"e":{"type":"boolean"}}}}}}`,
	} {
		requests, err := elicitation.Parse([]byte(asked))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		lines := NewTranscript(false, 60).inputRequests(journal.Suspended{Server: "s", Input: &journal.Input{Requests: json.RawMessage(asked)}})
		if err := elicitation.Check(requests, []byte(strings.TrimSpace(lines[len(lines)-1]))); err != nil {
			t.Errorf("%s: %v\n%s", name, err, strings.Join(lines, "\n"))
		}
	}
}
