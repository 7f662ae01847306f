package console_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

var walks = flag.Int("walks", 0, "take this many walks with random seeds, each twice as long as the one with a fixed seed")

// walkSteps are the scenarios of walk.js. A walk takes each at least once, so that no seed can miss a broken rule.
var walkSteps = []string{"startChat", "continueChat", "reloadChat", "decideInQueue", "decideInChat", "testServers"}

// A walk uses the real pages over a network that delays and loses responses, while a second approver decides calls too. After
// each step, testdata/walk.js checks the messages, the decisions and the page.
func TestWalk(t *testing.T) {
	if *walks == 0 {
		walk(t, 1, walkSteps)
		return
	}
	first := testenv.Seed(t)
	for seed := range uint64(*walks) {
		t.Run(fmt.Sprint("seed=", first+seed), func(t *testing.T) { walk(t, first+seed, slices.Repeat(walkSteps, 2)) })
	}
}

func walk(t *testing.T, seed uint64, steps []string) {
	b := newBank(t)
	random := rand.New(rand.NewPCG(seed, 0))
	scenario(t, b.page, "walk.js", "begin", nil, nil)
	for _, position := range random.Perm(len(steps)) {
		t.Log(steps[position])
		given := object{"seed": fmt.Sprint(random.Uint32())}
		scenario(t, b.page, "walk.js", steps[position], given, nil)
		scenario(t, b.page, "walk.js", "check", nil, nil)
	}
	var approved []string
	scenario(t, b.page, "walk.js", "approvedCalls", nil, &approved)
	b.checkCalled("pay", approved...)
}
