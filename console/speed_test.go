package console_test

import (
	"testing"

	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
)

// The scenario asserts on counts of work, because a busy machine distorts times. With -v, this shows the CPU times too.
func TestDelta_CostsTheSameInALongChatAndALongAnswer(t *testing.T) {
	var costs []string
	scenario(t, newFixture(t).signIn("ann", drive.Look{}), "speed.js", "streamDeltas", nil, &costs)
	for _, cost := range costs {
		t.Log(cost)
	}
}

func TestStreaming_EndsLikeOneParse(t *testing.T) {
	scenario(t, newFixture(t).signIn("ann", drive.Look{}), "speed.js", "streamEveryPrefix", nil, nil)
}

func TestFirstLoad_TakesFiveRoundTrips(t *testing.T) {
	var rounds []string
	scenario(t, newFixture(t).signIn("ann", drive.Look{}), "speed.js", "loadInRounds", nil, &rounds)
	for _, round := range rounds {
		t.Log(round)
	}
}
