package client_test

import (
	"cmp"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/llm/provider/client"
)

func TestStreamedArguments_LastDeltaCountsOnlyIfItRepeatsTheOthers(t *testing.T) {
	// A "|" separates the deltas. An empty value means that the arguments are the joined deltas.
	for deltas, want := range map[string]string{
		`{|{"x"|{"x":1}`:   `{"x":1}`,
		`{"x"|:1}|{"x":1}`: `{"x":1}`,
		`{"x":1}|{"x":1}`:  `{"x":1}`,
		`{}|{"x":1}`:       `{"x":1}`,
		`{"x"|:1}`:         ``,
		`{"x":|{"x":1}|}`:  ``,
		`{"x":| |"a"}`:     ``,
		`{"to":|{"x":1}`:   ``,
		`{"x":1}|{}`:       ``,
		`{"x":1}|{"x":2}`:  ``,
		`{|{"x"|{"x":`:     ``,
	} {
		var arguments client.StreamedArguments
		for delta := range strings.SplitSeq(deltas, "|") {
			arguments.Add(delta)
		}
		if got := arguments.Final(); got != cmp.Or(want, strings.ReplaceAll(deltas, "|", "")) {
			t.Errorf("the deltas %s gave %s", deltas, got)
		}
	}
}
