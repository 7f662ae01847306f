package sandbox

import (
	"encoding/json"
	"slices"
	"testing"
)

func TestConversation_DropsRepeatedAndImpossibleIdleReports(t *testing.T) {
	c := &conversation{count: 2}
	var passed []int
	for _, answers := range []int{0, 0, 1, 0, 1, 3, 2} {
		c.onIdle(answers, func(answers int) { passed = append(passed, answers) })
	}
	if !slices.Equal(passed, []int{0, 1, 2}) {
		t.Errorf("the host got the reports %v", passed)
	}
}

// A custom sandbox may send a program without files to a remote service as JSON, which cannot represent a function.
func TestProgram_EncodesAsJSON(t *testing.T) {
	if _, err := json.Marshal(Program{Code: "1", Idle: func(int) {}}); err != nil { //nolint:staticcheck // only Files cannot be encoded, and it is nil
		t.Error(err)
	}
}
