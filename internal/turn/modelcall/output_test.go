package modelcall

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

func TestOutput_SkipsInlineReasoning(t *testing.T) {
	for text, want := range map[string]string{
		"<think>\n```json\n[0]\n```</think>\n[1]":                           "[1]",
		"<reasoning>a</reasoning><reasoning>b</reasoning>```json\n[1]\n```": "[1]",
		`["<think>a</think>"]`:                                              `["<think>a</think>"]`,
		"<think>[1]":                                                        "<think>[1]",
	} {
		if got := Output(text); string(got) != want {
			t.Errorf("Output(%q) = %q, want %q", text, got, want)
		}
	}
}

func TestOutputSchema_IsChargedOnlyForAFinalResponse(t *testing.T) {
	var properties []string
	for i := range 1000 {
		properties = append(properties, fmt.Sprintf(`"field%d":{"type":"string"}`, i))
	}
	schema := `{"type":"object","properties":{` + strings.Join(properties, ",") + `}}`
	for isFinal, response := range map[bool]model.Response{
		true:  {Text: "{}"},
		false: {ToolCalls: []model.ToolCall{{ID: "1", Name: "read", Arguments: "{}"}}},
	} {
		step := newConversation(0, false).step
		step.Spec.OutputSchema = spec.JSON(schema)
		port := portFunc(func(model.Request) (model.Response, error) { return response, nil })
		account := membudget.New(1<<30).Open("acme", "")
		_, err := Caller{Port: port, OnText: func(string) {}, Now: time.Now}.Do(membudget.With(t.Context(), account), step)
		if isCharged := account.Used() > 1<<20; err != nil || isCharged != isFinal {
			t.Errorf("%d bytes are charged for %+v: %v", account.Used(), response, err)
		}
		account.Close()
	}
}
