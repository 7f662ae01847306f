//testenv:race

package runs_test

import (
	"slices"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/psych-systems/psych-go/faults"
	"github.com/psych-systems/psych-go/internal/testutil/actormessages"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/messages"
)

// testedActors are the kinds of actors that the scenarios cover. The scheduler has tests of its own.
var testedActors = []string{"pool", "connection", "catalog", "tokenrefresh", "runs", "run"}

// testedElsewhere maps the messages that no scenario produces to the package that tests them.
var testedElsewhere = map[string]string{
	// Producing this message takes longer than responseTimeout.
	"run catalogueOverdue": "actors/run",
	// These messages occur only with sub-agents.
	"run childPolled":     "agents_*_test.go",
	"run childrenStopped": "agents_*_test.go",
	"run pauseDue":        "agents_*_test.go",
	"run rootStopped":     "test/e2e/runs/agents_stop_test.go",
	"run treeForecast":    "test/e2e/runs/wrapup_test.go",
	"run duePassed":       "test/e2e/runs/wrapup_test.go",
	// These messages occur only with a program that may be replayed.
	"run programIdle": "actors/run",
	"run watchDue":    "actors/run",
	// This message occurs only while a client executes a function.
	"run resultPollDue": "test/e2e/policy/functions_test.go",
	// A scenario in real time produces this message only by chance.
	"run flushDue": "agents_*_test.go",
	// These messages occur only in a cluster, when a connection moves to another node.
	"pool Retire":    "actors/pool",
	"pool retireDue": "actors/pool",
	// This message occurs only if two nodes have different policies.
	"pool caughtUp": "actors/pool",
	// These messages occur only with stdio servers.
	"pool ProcessNeeded":      "actors/pool",
	"pool Processes":          "test/e2e/servers",
	"connection SpareProcess": "test/e2e/servers",
	"connection spareChecked": "test/e2e/servers",
	// This message occurs only during a login through the HTTP API.
	"tokenrefresh detached": "httpapi",
	// These messages occur only after a PostgreSQL failover.
	"runs Abandon": "actors/run",
	"run Abandon":  "actors/run",
}

// Each actor panics on each of its message types, once before and once after handling it. Every
// request must get a response, every call must have one outcome, be executed at most once and
// carry its own token, and the runtime must recover and leak nothing.
func TestActors_SurvivePanicOnEveryMessage(t *testing.T) {
	testenv.Program(t, "bwrap")
	t.Parallel()
	wanted := map[faults.Happened]bool{}
	for _, kind := range testedActors {
		for _, name := range actormessages.Of(t, kind) {
			if _, tested := testedElsewhere[kind+" "+name]; !tested {
				wanted[faults.Happened{Where: kind, On: name}] = true
			}
		}
	}
	if len(wanted) < 60 {
		t.Fatalf("%d messages were found: %v", len(wanted), wanted)
	}
	found := scenariosByMessage(t)
	for message := range wanted {
		if len(found[message]) == 0 {
			t.Errorf("no scenario sends a %s the message %s", message.Where, message.On)
		}
	}
	for message, in := range found {
		if _, tested := testedElsewhere[message.Where+" "+message.On]; tested {
			continue
		}
		for _, what := range []faults.What{faults.PanicBefore, faults.PanicAfter} {
			fault := faults.Fault{What: what, Where: message.Where, On: message.On, When: faults.Nth(1)}
			testFault(t, fault, in)
		}
	}
}

// Each message between actors is delayed and duplicated. Those that may cross the network in a
// cluster are also dropped. The checks are those of the panic test.
func TestActors_SurviveDelayedDuplicatedAndDroppedMessages(t *testing.T) {
	testenv.Program(t, "bwrap")
	t.Parallel()
	for message, in := range scenariosByMessage(t) {
		if messages.File_messages_proto.Messages().ByName(protoreflect.Name(message.On)) == nil {
			continue
		}
		injected := []faults.Fault{
			{What: faults.Delay, Where: message.Where, On: message.On, When: faults.Nth(1), For: 100 * time.Millisecond},
			{What: faults.Duplicate, Where: message.Where, On: message.On, When: faults.OneIn(1)},
		}
		if slices.Contains(remoteMessages[message.Where], message.On) {
			injected = append(injected, faults.Fault{What: faults.Drop, Where: message.Where, On: message.On, When: faults.Nth(1)})
		}
		for _, fault := range injected {
			testFault(t, fault, in)
		}
	}
}

// remoteMessages lists the messages between a Run and a connection, by recipient.
var remoteMessages = map[string][]string{
	"pool":       {"GetCatalogue", "CallTool", "CancelCall", "ReleaseSession", "ListConnections", "Disconnect"},
	"connection": {"GetCatalogue", "CallTool", "CancelCall", "ReleaseSession"},
	"run":        {"Catalogue", "CallDone"},
}

// discovered caches the result of scenariosByMessage.
var discovered struct {
	sync.Once
	scenarios map[faults.Happened][]scenario
}

// scenariosByMessage runs every scenario without injected faults, and returns those that
// produce each message.
func scenariosByMessage(t *testing.T) map[faults.Happened][]scenario {
	t.Helper()
	discovered.Do(func() {
		discovered.scenarios = map[faults.Happened][]scenario{}
		for _, one := range scenarios {
			t.Run(one.name, func(t *testing.T) {
				for _, message := range one.run(t).Happened() {
					if slices.Contains(testedActors, message.Where) {
						message.N = 0
						discovered.scenarios[message] = append(discovered.scenarios[message], one)
					}
				}
			})
		}
	})
	return discovered.scenarios
}

// testFault adds a subtest that runs scenarios under a fault until one triggers it.
func testFault(t *testing.T, fault faults.Fault, in []scenario) {
	t.Run(fault.String(), func(t *testing.T) {
		t.Parallel()
		for _, one := range in {
			if slices.ContainsFunc(one.run(t, fault).Hits(), func(hit faults.Hit) bool { return hit.Fault == fault }) {
				return
			}
		}
		t.Errorf("the fault triggered in none of %d scenarios", len(in))
	})
}

// run runs the scenario, in virtual time if possible, and returns its plan.
func (one scenario) run(t *testing.T, injected ...faults.Fault) (plan *faults.Plan) {
	t.Helper()
	if one.sandboxed {
		return runScenario(t, one, injected...)
	}
	harness.Virtual(t, func(t testing.TB) { plan = runScenario(t, one, injected...) })
	return plan
}
