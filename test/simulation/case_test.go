package simulation

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	journalmemory "github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/tokenstore"
	tokenmemory "github.com/psych-systems/psych-go/tokenstore/memory"
)

// A fault is anything that disturbs the connections. Each case has a random subset of them, because with all at once, few
// requests would succeed.
type fault string

// allFaults lists every fault, and routineFaults those that are part of normal operation.
var allFaults, routineFaults []fault

func severe(name fault) fault {
	allFaults = append(allFaults, name)
	return name
}

func routine(name fault) fault {
	routineFaults = append(routineFaults, name)
	return severe(name)
}

// With any of these faults, requests must succeed. The few exceptions are in excuses_test.go.
var (
	twoProcesses = routine("two processes")
	slowActors   = routine("slow actors")
	slowStore    = routine("slow store")
	rotatedKeys  = routine("rotated keys")
	// All access tokens expire, as if the issuer's clock had jumped.
	earlyExpiry = routine("early expiry")
	// A user revokes their grant at the issuer.
	revocations = routine("revocations")
	// A tool needs an additional scope.
	stepUps      = routine("step-ups")
	cutStreams   = routine("cut streams")
	lostSessions = routine("lost sessions")
	// A 2025 server loses a session before that session's first stream opens.
	lostNewSessions = routine("lost new sessions")
	// A call changes the list, and list_changed follows its result.
	enablingCalls = routine("enabling calls")
	// A write takes several rounds, which carry only a requestState.
	continuedWrites = routine("continued writes")
	// The erasure of one tenant must not affect the other.
	erasure = routine("erasure")
	// A user presses Stop, so the Run withdraws its write unless that has been sent.
	withdrawals = routine("withdrawals")
	// A server lists no tools during its first seconds, and does not announce them.
	warmUp = routine("warm-up")
	// A list has two pages, and may change between them.
	pagedLists = routine("paged lists")
	// A server calls a tool unknown before it announces that its list has changed.
	retiredTools = routine("retired tools")
	// A 2025 server loses its sessions, and then responds in them with status 200 and the error -32600.
	oddLostSessions = routine("odd lost sessions")
)

var (
	poolPanics          = severe("pool panics")
	connectionPanics    = severe("connection panics")
	catalogPanics       = severe("catalog panics")
	tokenRefreshPanics  = severe("tokenrefresh panics")
	stoppedCatalog      = severe("stopped catalog")
	stoppedTokenRefresh = severe("stopped tokenrefresh")
	restarts            = severe("restarts")
	fullPool            = severe("full pool")

	slowIssuer        = severe("slow issuer")
	issuerDown        = severe("issuer down")
	lostTokenResponse = severe("lost token response")
	// The issuer rejects a client's secret or assertion, until that is repaired.
	rejectedClients = severe("rejected clients")
	absentUser      = severe("absent user")

	slowServer    = severe("slow server")
	hangingServer = severe("hanging server")
	serverErrors  = severe("server errors")
	serverDown    = severe("server down")
	lostResponse  = severe("lost response")
	// A call's response is lost, and its grant is revoked before the connection can repeat the call.
	repeatNeedsLogin = severe("repeat needs login")
	// A later round of a continued write gets 429 or 401.
	rejectedRounds = severe("rejected rounds")

	storeErrors       = severe("store errors")
	storeDown         = severe("store down")
	lostStoreResponse = severe("lost store response")
	secretsDown       = severe("secrets down")

	disconnections = severe("disconnections")
	reconnections  = severe("reconnections")
	cancellations  = severe("cancellations")
)

// settings holds what a seed determines before its case starts.
type settings struct {
	has map[fault]bool

	tokenLifetime, listTTL, idleClose time.Duration
	// An actor with a fault fails on about one in actorFaultRate messages.
	actorFaultRate uint64
}

// world is one case: the runtimes, and everything around them.
type world struct {
	settings
	*trace

	t       testing.TB
	rng     *rand.Rand
	network *nettest.Network
	tokens  tokenstore.Store
	journal journal.Store
	issuer  *issuer
	users   []*user
	servers []*server
	// countsExcusable means that the findings of [world.violateUnlessExcused] are only counted. A cluster sets it, because the
	// pool's excuses do not describe the loss of a node.
	countsExcusable bool
	// isCalm is set when the faults stop.
	isCalm atomic.Bool
	serial atomic.Int64

	// mu guards the remaining fields, and the state of the users, the issuer and the servers. Nothing sleeps while it is held.
	mu        sync.Mutex
	processes []*process
	// senders maps the client's address of each network connection to its process.
	senders   map[string]*process
	downUntil map[any]time.Time
	keys      map[string]*apiKey
	requests  map[string]*request
	runs      map[string]*run
}

type user struct {
	messages.Scope
	key *apiKey
	// clientWasRejected means that the fault rejectedClients has affected the user.
	clientWasRejected bool
	// isBeingErased is set when the erasure of the user's tenant starts, and erasedAt when it has finished.
	isBeingErased bool
	erasedAt      time.Time
	// disconnecting counts the user's calls of Disconnect that have not returned yet, by server.
	disconnecting map[*server]int
}

func (u *user) String() string { return u.Tenant + "/" + u.Principal }

// The Scopes share names, so that a pool key that omits the tenant or the principal causes a collision.
var scopes = []messages.Scope{
	{Tenant: "acme", Principal: "ann"},
	{Tenant: "acme", Principal: "bob"},
	{Tenant: "globex", Principal: "ann"},
}

func newWorld(t testing.TB, seed uint64, sim simulation) *world {
	w := &world{
		trace:     newTrace(seed),
		t:         t,
		rng:       testenv.SharedRandom(seed),
		network:   nettest.NetworkOf(t),
		tokens:    tokenmemory.New(),
		journal:   journalmemory.New(0),
		senders:   map[string]*process{},
		downUntil: map[any]time.Time{},
		keys:      map[string]*apiKey{},
		requests:  map[string]*request{},
		runs:      map[string]*run{},
	}
	w.settings = settings{
		has:            w.chooseFaults(sim),
		tokenLifetime:  pick(w, 20*time.Second, time.Minute, time.Hour),
		listTTL:        pick(w, 20*time.Second, time.Hour, time.Hour),
		idleClose:      pick(w, 15*time.Second, 3*time.Minute, 3*time.Minute),
		actorFaultRate: pick[uint64](w, 15, 40, 150),
	}
	w.log("seed %d has the faults %q", seed, slices.Sorted(maps.Keys(w.has)))
	w.log("tokens last %s, lists %s, and idle connections %s", w.tokenLifetime, w.listTTL, w.idleClose)
	if w.has[erasure] {
		w.journal = harness.NewStore(t) // an erasure needs a durable store
	}
	for _, scope := range scopes {
		u := &user{Scope: scope, disconnecting: map[*server]int{}}
		w.rotateKey(u)
		w.users = append(w.users, u)
	}
	w.issuer = newIssuer(w)
	for i := range pick(w, 1, 1, 1, 2) {
		w.servers = append(w.servers, newServer(w, fmt.Sprint("server", i)))
	}
	return w
}

// chooseFaults picks a case's faults. Most severe faults excuse any failed request, so some cases have few or none of them,
// and half of the routine ones instead.
func (w *world) chooseFaults(sim simulation) map[fault]bool {
	has := map[fault]bool{}
	if *onlyFaults != "" {
		for name := range strings.SplitSeq(*onlyFaults, ",") {
			if !slices.Contains(sim.faults, fault(name)) {
				w.t.Fatalf("there is no fault %q; choose from %q", name, sim.faults)
			}
			has[fault(name)] = true
		}
		return has
	}
	severeShare := pick(w, 0, 0.05, 0.15, 0.3, 0.5)
	for _, candidate := range sim.faults {
		share := severeShare
		if severeShare < 0.1 && slices.Contains(sim.routine, candidate) {
			share = 0.5
		}
		if candidate == erasure { // it needs SQLite, which doubles the cost of a case
			share /= 3
		}
		if w.rng.Float64() < share {
			has[candidate] = true
		}
	}
	return has
}

func (w *world) hasAny(wanted ...fault) bool {
	return slices.ContainsFunc(wanted, func(name fault) bool { return w.has[name] })
}

// sometimes reports whether a fault occurs now, which is about once in n times. None does once the faults have stopped.
func (w *world) sometimes(name fault, n int) bool {
	return w.has[name] && !w.isCalm.Load() && w.oneIn(n)
}

// isDown reports whether a service has an outage. The service is a server, or the fault that names it.
func (w *world) isDown(service any) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !w.isCalm.Load() && time.Now().Before(w.downUntil[service])
}

var maxPause = map[fault]time.Duration{
	slowIssuer: 3 * time.Second,
	slowServer: 2 * time.Second,
	slowStore:  200 * time.Millisecond,
}

// pause delays a service. The issuer and the servers take a moment even without their fault.
func (w *world) pause(slow fault) {
	switch {
	case w.sometimes(slow, 2):
		time.Sleep(w.upTo(maxPause[slow]))
	case slow != slowStore:
		time.Sleep(w.upTo(20 * time.Millisecond))
	}
}

// maxDelay is how long a request may be in flight after the runtime has last checked its credential.
func (w *world) maxDelay() time.Duration {
	delay := 100 * time.Millisecond
	for slow, pause := range maxPause {
		if w.has[slow] {
			delay += 2 * pause
		}
	}
	return delay
}

// listen serves a handler on the in-memory network, and returns its URL.
func (w *world) listen(handler http.Handler) string {
	listener, err := w.network.Listen("127.0.0.1:0")
	if err != nil {
		w.t.Fatal(err)
	}
	server := &http.Server{Handler: handler}
	go server.Serve(listener)
	w.t.Cleanup(func() { server.Close() })
	return "http://" + listener.Addr().String()
}

func (w *world) locked(do func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	do()
}

func (w *world) unique(prefix string) string { return fmt.Sprint(prefix, w.serial.Add(1)) }

func (w *world) oneIn(n int) bool { return w.rng.IntN(n) == 0 }

// upTo returns a random duration below limit.
func (w *world) upTo(limit time.Duration) time.Duration {
	return time.Duration(w.rng.Int64N(int64(limit)))
}

func pick[T any](w *world, choices ...T) T { return choices[w.rng.IntN(len(choices))] }
