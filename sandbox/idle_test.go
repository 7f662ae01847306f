package sandbox

import (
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
