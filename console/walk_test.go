package console_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

var walks = flag.Int("walks", 0, "take this many walks with random seeds, each twice as long as the one with a fixed seed")

// walkSteps are the scenarios of walk.js. A walk takes each at least once, so that no seed can miss a broken rule.
var walkSteps = []string{"startChat", "continueChat", "reloadChat", "decideInQueue", "decideInChat", "testServers", "leaveFailureIdle"}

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

// addLedger publishes the agent "books" with the server "ledger". It returns a URL whose paths /stop and /start control that server.
func (b bank) addLedger() string {
	ledger := mcptest.NewServer(b.t, mcptest.Tools(mcptest.Tool{Name: "read"}))
	b.publish(spec.Spec{Name: "books", MCPServers: []spec.Server{{Name: "ledger", URL: ledger.URL()}}})
	mux := http.NewServeMux()
	mux.HandleFunc("/stop", func(http.ResponseWriter, *http.Request) { ledger.Stop() })
	mux.HandleFunc("/start", func(http.ResponseWriter, *http.Request) { ledger.Start() })
	control := httptest.NewServer(mux)
	b.t.Cleanup(control.Close)
	return control.URL
}

func walk(t *testing.T, seed uint64, steps []string) {
	b := openBank(newFixture(t, closeIdleSoon))
	control := b.addLedger()
	random := rand.New(rand.NewPCG(seed, 0))
	scenario(t, b.page, "walk.js", "begin", object{"control": control}, nil)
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
