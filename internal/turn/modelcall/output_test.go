package modelcall

import "testing"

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
