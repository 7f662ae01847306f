package servers_test

import (
	"cmp"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

const maintenancePage = "<html>Back soon</html>"

var shortFaults = []mcptest.Behaviour{
	mcptest.Status(http.StatusBadRequest, "text/plain", "Bad Request").Named("400"),
	mcptest.Unauthorized("").Named("401"),
	mcptest.Status(http.StatusForbidden, "application/json", `{"error":"forbidden"}`).Named("403"),
	mcptest.Status(http.StatusNotFound, "text/html", maintenancePage).Named("404"),
	mcptest.TooMany("2").Named("429"),
	mcptest.Status(http.StatusInternalServerError, "application/json", `{"jsonrpc":"2.0","id":null,"error":{"code":-32603,"message":"no backend"}}`).Named("500"),
	mcptest.Status(http.StatusBadGateway, "", "").Named("502"),
	mcptest.Status(http.StatusServiceUnavailable, "text/html", maintenancePage).Named("503"),
	mcptest.Body("text/html", maintenancePage).Named("a page"),
	mcptest.JSON("{").Named("broken JSON"),
	mcptest.Reset().Named("a reset"),
	mcptest.Hang().Named("silence"),
	storeOutage,
}

// storeOutage stands for an outage of the token store that starts while the server handles the request.
var storeOutage = mcptest.Ordinary().Named("a store outage")

// generation is a kind of server. The newest also accepts initialize, so that a fallback would go unnoticed by a Run.
type generation struct {
	name   string
	option mcptest.Option
	// stream selects the request that opens the notification stream.
	stream string
}

var generations = []generation{
	{"2026", mcptest.Dual(mcptest.Version20251125), "subscriptions/listen"},
	{"2025", mcptest.Legacy(mcptest.Version20251125), mcptest.Get},
	{"SSE", mcptest.HTTPSSE(), "/sse"},
}

// requestKind is a request that a connection or its token-refresh child makes, in one situation.
type requestKind struct {
	name string
	// what selects the request at the MCP server, or at the issuer if toIssuer is set. "" selects the notification stream.
	what     string
	toIssuer bool
	// only lists the generations that make the request, if not all do.
	only []string
	// inLogin means that the request belongs to a login, which the user then repeats. Otherwise the user ignores every
	// prompt from the fault on, so only the stored grant can make a Run succeed.
	inLogin bool
	// grant is the server's OAuth setting, if not [harness.UserGrant].
	grant *spec.OAuth
	// prepare creates the situation in which the next Run, or the connection itself, makes the request. It may be nil.
	prepare func(*patient)
}

func afterLogin(p *patient)  { p.warmUp("find") }
func afterStepUp(p *patient) { p.warmUp("find", "write") }

func afterRestart(p *patient) {
	afterStepUp(p)
	p.restart()
}

func afterRevocation(p *patient) {
	afterStepUp(p)
	p.issuer.RevokeTokens()
}

func afterSessionLoss(p *patient) {
	afterStepUp(p)
	p.server.DropSessions()
}

const (
	resourceMetadata = "/.well-known/oauth-protected-resource/mcp"
	issuerMetadata   = "/.well-known/oauth-authorization-server"
	// A refresh is scheduled at a random time, and goes to the same endpoint as a login's code. If it met the fault too, the
	// user would be asked for another login. So this selects only the code, and the refresh has its own cases.
	codeExchange = "authorization_code"
)

var (
	withSessions = []string{"2025", "SSE"}
	streamable   = []string{"2026", "2025"}
	dpopGrant    = &spec.OAuth{Grant: spec.GrantAuthorizationCode, DPoP: true}
)

var requestKinds = []requestKind{
	{name: "the probe", what: "server/discover", only: streamable, prepare: afterRestart},
	{name: "initialize", what: "initialize", only: withSessions, prepare: afterRestart},
	{name: "initialized", what: "notifications/initialized", only: withSessions, prepare: afterRestart},
	{name: "initialize again", what: "initialize", only: []string{"2025"}, prepare: afterSessionLoss},
	{name: "initialized again", what: "notifications/initialized", only: []string{"2025"}, prepare: afterSessionLoss},
	{name: "the first list", what: "tools/list", prepare: afterRestart},
	{name: "a changed list", what: "tools/list", prepare: func(p *patient) {
		afterStepUp(p)
		time.AfterFunc(time.Millisecond, func() { p.server.NotifyToolsChanged() })
	}},
	{name: "a call", what: "tools/call", prepare: afterStepUp},
	{name: "the first stream", prepare: afterRestart},
	{name: "a reopened stream", prepare: func(p *patient) {
		afterStepUp(p)
		time.AfterFunc(time.Millisecond, p.server.CloseStreams)
	}},

	{name: "resource metadata for a login", what: resourceMetadata, only: streamable, inLogin: true},
	{name: "issuer metadata for a login", what: issuerMetadata, toIssuer: true, only: streamable, inLogin: true},
	{name: "registration", what: mcptest.RegisterEndpoint, toIssuer: true, only: streamable, inLogin: true},
	{name: "a login's code", what: mcptest.TokenEndpoint, toIssuer: true, only: streamable, inLogin: true},
	{name: "a step-up's page", what: mcptest.AuthorizeEndpoint, toIssuer: true, only: streamable, inLogin: true, prepare: afterLogin},
	{name: "a step-up's code", what: codeExchange, toIssuer: true, only: streamable, inLogin: true, prepare: afterLogin},
	{name: "resource metadata after a 401", what: resourceMetadata, only: streamable, prepare: afterRevocation},
	{name: "issuer metadata after a 401", what: issuerMetadata, toIssuer: true, only: streamable, prepare: afterRevocation},
	{name: "a refresh after a 401", what: mcptest.TokenEndpoint, toIssuer: true, only: streamable, prepare: afterRevocation},
	{name: "a refresh after the expiry", what: mcptest.TokenEndpoint, toIssuer: true, only: streamable, prepare: func(p *patient) {
		afterRestart(p)
		time.Sleep(tokenLifetime)
	}},
	{name: "a scheduled refresh", what: mcptest.TokenEndpoint, toIssuer: true, only: streamable, prepare: afterStepUp},
	{name: "a refresh with DPoP", what: mcptest.TokenEndpoint, toIssuer: true, only: []string{"2026"}, grant: dpopGrant, prepare: afterStepUp},

	{name: "a client's first token", what: mcptest.TokenEndpoint, toIssuer: true, only: streamable, grant: harness.ClientGrant},
	{name: "a client's step-up", what: mcptest.TokenEndpoint, toIssuer: true, only: streamable, grant: harness.ClientGrant, prepare: afterLogin},
	{name: "a client's next token", what: mcptest.TokenEndpoint, toIssuer: true, only: streamable, grant: harness.ClientGrant, prepare: afterRevocation},
}

// sequel is what happens between the end of a fault and the examination.
type sequel struct {
	name string
	pass func(*patient)
}

var sequels = []sequel{
	{"traffic", func(p *patient) {
		const chats = 7
		for range chats {
			p.startChat()
			time.Sleep(healingTime / chats)
		}
	}},
	{"idle", func(*patient) { time.Sleep(healingTime) }},
	{"restart", func(p *patient) {
		p.restart()
		time.Sleep(healingTime)
	}},
}

// exceptions lists the cases that may differ from those without a fault. pattern matches a case's name, and forgive
// corrects the one observation that may differ. The faults omit invalid_grant, with which an issuer ends a grant for good.
var exceptions = []struct {
	pattern string
	reason  string
	forgive func(got *health, want health)
}{
	{
		`^the probe/.*/2026/traffic`,
		"a live session keeps its older revision, because replacing it would lose the server's state",
		forgiveRevision,
	},
	{
		`^the probe/(400|silence)/2026/idle`,
		"older servers respond to the probe in just this way, so the revision is remembered for a day",
		forgiveRevision,
	},
	{
		`^the first stream/((400|a page|broken JSON)/202.|404/2025)/traffic`,
		"servers without a stream respond in just this way, so the list's TTL finds changes until the next session",
		func(got *health, want health) { got.change = want.change },
	},
}

func forgiveRevision(got *health, want health) { got.revision = want.revision }

type healingCase struct {
	request    requestKind
	fault      mcptest.Behaviour
	generation generation
	sequel     sequel
}

func (c healingCase) name() string {
	return strings.Join([]string{c.request.name, c.fault.String(), c.generation.name, c.sequel.name}, "/")
}

// variants returns the cases of one request and fault.
func variants(request requestKind, fault mcptest.Behaviour) (cases []healingCase) {
	for _, generation := range generations {
		if request.only != nil && !slices.Contains(request.only, generation.name) {
			continue
		}
		for _, sequel := range sequels {
			cases = append(cases, healingCase{request, fault, generation, sequel})
		}
	}
	return cases
}

// Each kind of request meets each fault for four seconds. 70 seconds later, the user must see what they would without the
// fault, and must not have logged in more often.
func TestHealing_EveryCase(t *testing.T) {
	testenv.Computing(t)
	t.Parallel()
	for _, request := range requestKinds {
		for _, fault := range shortFaults {
			for _, c := range variants(request, fault) {
				t.Run(c.name(), c.test)
			}
		}
	}
}

// The gate tries two random cases of each request.
func TestHealing_Sample(t *testing.T) {
	testenv.Gate(t, "takes seconds")
	t.Parallel()
	random := testenv.Random(t)
	for _, request := range requestKinds {
		for _, i := range random.Perm(len(shortFaults))[:2] {
			cases := variants(request, shortFaults[i])
			c := cases[random.IntN(len(cases))]
			t.Run(c.name(), c.test)
		}
	}
}

// Each of these cases depends on a memory that must expire, so the quick tests always include them.
func TestHealing_KnownFaults(t *testing.T) {
	t.Parallel()
	known := []string{
		"the probe/503/2026/idle",
		"initialized/503/2025/traffic",
		"initialized/a page/SSE/traffic",
		"initialized again/503/2025/traffic",
		"a reopened stream/a page/2025/traffic",
		"the first stream/404/2026/traffic",
		"a refresh after the expiry/a page/2026/restart",
		"a scheduled refresh/403/2025/traffic",
		"a step-up's page/503/2026/traffic",
		"a client's step-up/503/2025/traffic",
	}
	found := 0
	for _, request := range requestKinds {
		for _, fault := range shortFaults {
			for _, c := range variants(request, fault) {
				if slices.Contains(known, c.name()) {
					found++
					t.Run(c.name(), c.test)
				}
			}
		}
	}
	if found != len(known) {
		t.Errorf("only %d of the %d names are cases", found, len(known))
	}
}

func (c healingCase) test(t *testing.T) {
	t.Parallel()
	var got health
	harness.Virtual(t, func(t testing.TB) { got = c.try(t) })
	want := c.withoutFault()
	for _, exception := range exceptions {
		if got != want && regexp.MustCompile(exception.pattern).MatchString(c.name()) {
			t.Logf("this case may differ: %s", exception.reason)
			exception.forgive(&got, want)
		}
	}
	if got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// withoutFault returns the health of a case that meets no fault; TestHealing_WithoutFault confirms it.
func (c healingCase) withoutFault() health {
	revisions := map[string]string{"2026": mcptest.Version20260728, "2025": mcptest.Version20251125, "SSE": mcptest.Version20241105}
	want := health{run: "ok", change: "ok", revision: revisions[c.generation.name]}
	if c.request.grant != harness.ClientGrant {
		want.logins = 2 // the first one and the step-up
	}
	return want
}

func TestHealing_WithoutFault(t *testing.T) {
	t.Parallel()
	random := testenv.Random(t)
	for _, request := range requestKinds {
		cases := variants(request, mcptest.Ordinary().Named("no fault"))
		c := cases[random.IntN(len(cases))]
		t.Run(c.name(), c.test)
	}
}

func (c healingCase) try(t testing.TB) health {
	p := newPatient(t, c.generation.option, cmp.Or(c.request.grant, harness.UserGrant))
	if c.request.prepare != nil {
		c.request.prepare(p)
	}
	if !c.request.inLogin {
		p.user.Thinking = make(chan struct{})
	}
	on := p.server.On
	if c.request.toIssuer {
		on = p.issuer.On
	}
	over := p.inject(on, cmp.Or(c.request.what, c.generation.stream), c.fault)
	p.chatUntil(over)
	c.sequel.pass(p)
	return p.examine()
}
