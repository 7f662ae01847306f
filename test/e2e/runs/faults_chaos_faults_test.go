package runs_test

import (
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/faults"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
)

// actorPanics makes actors panic at random, before or after a message.
func actorPanics() []faults.Option {
	var all []faults.Option
	for _, what := range []faults.What{faults.PanicBefore, faults.PanicAfter} {
		all = append(all,
			faults.Fault{What: what, Where: "connection", On: faults.Any, When: faults.OneIn(500)},
			faults.Fault{What: what, Where: "catalog", On: faults.Any, When: faults.OneIn(240)},
			faults.Fault{What: what, Where: "run", On: faults.Any, When: faults.OneIn(800)})
	}
	return all
}

// panicTrigger makes an actor panic on its next message once it is armed.
type panicTrigger struct{ armed atomic.Bool }

func (a *panicTrigger) middleware(counts *stats) []actor.ReceiverMiddleware {
	return []actor.ReceiverMiddleware{func(next actor.ReceiverFunc) actor.ReceiverFunc {
		return func(ctx actor.ReceiverContext, envelope *actor.MessageEnvelope) {
			if a.armed.CompareAndSwap(true, false) {
				counts.count("panics of a pool")
				panic("injected")
			}
			next(ctx, envelope)
		}
	}}
}

// badResponses are the faults of single responses. None executes a call and then reports a lost
// session, because the protocol requires the client to repeat such a request.
var badResponses = []mcptest.Behaviour{
	mcptest.Reset().Named("reset before headers"),
	mcptest.Execute().Then(mcptest.Reset()).Named("executed, then reset"),
	mcptest.ResetHalfway().Named("half a body, then reset"),
	mcptest.CutHalfway().Named("half a body, then closed"),
	mcptest.Close().Named("closed without an answer"),
	mcptest.Status(404, "text/plain", "Not here.").Named("404"),
	mcptest.Unauthorized(`Bearer error="invalid_token"`).Named("401"),
	mcptest.TooMany("0").Named("429"),
	mcptest.Status(502, "text/html", "<p>Bad gateway.").Named("502"),
	mcptest.Execute().Then(mcptest.Status(502, "text/html", "<p>Bad gateway.")).Named("executed, then 502"),
	mcptest.Status(503, "text/plain", "Busy.").Named("503"),
	mcptest.JSON("{\x00").Named("garbage"),
	mcptest.Execute().Then(mcptest.JSON("<<<")).Named("executed, then garbage"),
	mcptest.WrongID().Named("a wrong id"),
	mcptest.Body("text/html", "<p>Log in.").Named("a page"),
	mcptest.Hang().Named("no answer"),
}

// faultedMethods lists the targets of bad responses. Duplicates increase the probability.
var faultedMethods = []string{
	"tools/call", "tools/call", "tools/call", "tools/call", "tools/call", "tools/call", "tools/list", "tools/list",
	mcptest.Get, mcptest.Delete, "initialize", "notifications/initialized", "server/discover", "subscriptions/listen",
}

// recordSession responds to initialize and records the owner of the new session.
func (w *chaos) recordSession() mcptest.Behaviour {
	return mcptest.Do("observed", func(x *mcptest.Exchange) {
		setCookie(x)
		x.Ordinary()
		w.addSession(x.Writer().Header().Get("Mcp-Session-Id"), x.Request.Token())
	})
}

func (w *chaos) scriptBadResponse(server *mcptest.Server, random *rand.Rand) {
	what, fault := faultedMethods[random.IntN(len(faultedMethods))], badResponses[random.IntN(len(badResponses))]
	name := fault.String()
	script := []mcptest.Behaviour{
		mcptest.Do(name, func(*mcptest.Exchange) { w.count("bad responses"); w.count("bad responses: " + name) }).Then(fault).Times(1 + random.IntN(3)),
	}
	if what == "initialize" && server == w.legacy {
		script = append(script, w.recordSession())
	}
	server.On(what, script...)
}

// resetScripts removes the bad responses that are still pending.
func (w *chaos) resetScripts() {
	for _, what := range faultedMethods {
		w.modern.On(what)
		w.legacy.On(what)
	}
	w.legacy.On("initialize", w.recordSession())
}

// betweenRestarts is the number of other disturbances between two server restarts.
const betweenRestarts = 80

// injectFaults causes a fault every few milliseconds, for at least w.length and until minCounts is
// reached. It leaves the servers healthy.
func (w *chaos) injectFaults(t testing.TB) {
	t.Helper()
	random := rand.New(rand.NewPCG(w.seed, 4))
	start := time.Now()
	poolPanics, restarts, disturbances := 0, 0, 0
	for {
		passed := time.Since(start)
		if passed >= time.Minute || passed >= w.length && len(w.missing()) == 0 {
			break
		}
		server := w.modern
		if random.IntN(2) == 0 {
			server = w.legacy
		}
		switch due := min(int(4*passed/w.length), 4); {
		case poolPanics < due:
			poolPanics++
			w.panicTrigger.armed.Store(true)
		case restarts < disturbances/betweenRestarts:
			restarts++
			w.restart(restarts, random)
		default:
			disturbances++
			w.disturb(t, server, random)
		}
		time.Sleep(time.Duration(2+random.IntN(14)) * time.Millisecond)
	}
	w.resetScripts()
}

// restart stops the servers alternately, and starts them again immediately or after a delay.
func (w *chaos) restart(n int, random *rand.Rand) {
	name, server := "modern", w.modern
	if n%2 == 0 {
		name, server = "legacy", w.legacy
	}
	w.count("restarts of the " + name + " server")
	server.Stop()
	time.Sleep(time.Duration(random.IntN(2)*random.IntN(250)) * time.Millisecond)
	server.Start()
}

// disturb causes one random disturbance.
func (w *chaos) disturb(t testing.TB, server *mcptest.Server, random *rand.Rand) {
	t.Helper()
	switch random.IntN(20) {
	case 0:
		w.count("rotations")
		w.tokens.rotate(w.scopes[random.IntN(len(w.scopes))])
	case 1:
		w.count("policy changes")
		if err := w.runtime.SetTenants(w.planes(random)); err != nil {
			t.Errorf("SetTenants: %v", err)
		}
	case 2:
		w.listing.Add(1)
		w.add("list_changed", server.NotifyToolsChanged())
	case 3:
		w.count("idle connections closed")
		server.CloseIdle()
	case 4:
		w.count("streams broken")
		server.BreakStreams()
	case 5:
		w.count("streams closed")
		server.CloseStreams()
	case 6:
		w.count("sessions dropped")
		w.legacy.DropSessions()
	default:
		w.scriptBadResponse(server, random)
	}
}

// planes returns random tenant policies. They permit most tools of most servers, but never
// "sealed".
func (w *chaos) planes(random *rand.Rand) map[string]psych.Tenant {
	planes := map[string]psych.Tenant{}
	for i := range harness.ChaosTenants {
		allowed := []string{"find", "set", "mine_*", "slow", "drop", "extra"}
		if random.IntN(6) > 0 {
			allowed = append(allowed, "pay")
		}
		plane := psych.Tenant{Allow: map[string][]string{"bound": {"*"}}}
		for _, alias := range []string{"crm", "vault", "old", "attic", "own"} {
			if random.IntN(20) > 0 {
				plane.Allow[alias] = allowed
			}
		}
		planes[fmt.Sprintf("t%02d", i)] = plane
	}
	return planes
}
