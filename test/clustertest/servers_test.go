//go:build linux

package clustertest

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/mcptest"
)

// servers holds the external servers that the nodes use, and what they received.
type servers struct {
	authority *mcptest.AuthorizationServer
	tools     *mcptest.Server
	model     *mcptest.Model
	// gate delays the model's responses while it is locked. While modelDown is set, the model responds with
	// status 503.
	gate      sync.RWMutex
	modelDown atomic.Bool
	// poison is set while the poisonous Run crashes its hosts.
	poison atomic.Pointer[poison]
	// gated counts the requests that wait at the gate.
	gated atomic.Int64
	// repeated counts the greedy conversations that have tried to repeat their lost refunds.
	repeated atomic.Int64
	// finished counts the model's final responses.
	finished atomic.Int64
	// toolsStopped is when the MCP server closed its connections.
	toolsStopped time.Time

	mu sync.Mutex
	// charged counts the tool's executions by arguments.
	charged map[charge]int
	// foreign describes the calls that carried another tenant's token.
	foreign []string
}

// charge holds the tool's arguments, which are unique per call.
type charge struct {
	Tenant string `json:"tenant"`
	Run    int    `json:"run"`
	Step   int    `json:"step"`
}

// tokenLifetime is short, so that access tokens are refreshed constantly.
const tokenLifetime = 5 * time.Second

func newServers(t *testing.T) *servers {
	t.Helper()
	o := &servers{charged: map[charge]int{}}
	o.authority = mcptest.NewAuthorizationServer(t, mcptest.Authority{At: hubAddress, TLS: true, Lifetime: tokenLifetime})
	o.tools = mcptest.NewServer(t, mcptest.At(hubAddress), mcptest.Modern(), mcptest.Protected(o.authority, mcptest.Protection{}),
		mcptest.Tools(mcptest.Tool{
			Name: "charge", Description: "Charges an account once.",
			InputSchema: `{"type":"object","properties":{"tenant":{"type":"string"},"run":{"type":"integer"},"step":{"type":"integer"}},"required":["tenant","run","step"]}`,
			Annotations: `{"readOnlyHint":false,"destructiveHint":true}`,
			Call:        o.charge,
		}))
	o.model = mcptest.NewModelAt(t, hubAddress)
	o.model.AnswerWith(o.respond)
	return o
}

// charge implements the tool: it records the call and responds after a delay.
func (o *servers) charge(ctx context.Context, call mcptest.Call) mcptest.Result {
	var args charge
	if err := json.Unmarshal(call.Arguments, &args); err != nil {
		return mcptest.ToolError(err.Error())
	}
	owner, _ := o.authority.Owner(call.Token)
	o.mu.Lock()
	o.charged[args]++
	if owner.Subject != args.Tenant {
		o.foreign = append(o.foreign, fmt.Sprintf("%+v came with the token of %q", args, owner.Subject))
	}
	o.mu.Unlock()
	select {
	case <-time.After(time.Duration(50+args.Run*37%200) * time.Millisecond):
	case <-ctx.Done():
	}
	return mcptest.Text(fmt.Sprintf("charged %d", args.Step))
}

// chargedRuns returns for how many Runs, directly or through a child, the tool has executed a call.
func (o *servers) chargedRuns() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	runs := map[int]bool{}
	for call := range o.charged {
		runs[call.Run] = true
	}
	return len(runs)
}

// steps is the number of turns with tool calls in a Run; each has two calls.
const steps = 3

// Every delegateEvery-th Run passes its task to the sub-agent clerk, which is also the name of that agent's model.
const delegateEvery, clerk = 4, "clerk"

// respond implements the model. It derives the next step from the conversation.
func (o *servers) respond(request mcptest.ModelRequest) mcptest.ModelAnswer {
	if request.Model == poisonModel {
		return o.respondPoisoned(request)
	}
	if request.Model == greedyModel || request.Model == tellerModel {
		return o.respondGreedily(request)
	}
	o.gated.Add(1)
	o.gate.RLock()
	o.gated.Add(-1)
	defer o.gate.RUnlock()
	if o.modelDown.Load() {
		return mcptest.ModelFailure(http.StatusServiceUnavailable, "unavailable")
	}
	var args charge
	results, withheld := 0, false
	for _, message := range request.Messages {
		switch message.Role {
		case "user":
			_, _ = fmt.Sscanf(message.Content, "%s %d", &args.Tenant, &args.Run)
		case "tool":
			results++
			// Repeated crashes can lose three calls in a row. The runtime then adds this note.
			withheld = withheld || strings.Contains(message.Content, "is withheld for the rest of this run")
		}
	}
	delegates := args.Run%delegateEvery == 0 && request.Model != clerk
	if delegates && results == 0 {
		return mcptest.Ask(mcptest.ModelCall{ID: "delegation", Name: clerk, Arguments: fmt.Sprintf(`{"task":"%s %d"}`, args.Tenant, args.Run)})
	}
	if results >= 2*steps || withheld || delegates {
		o.finished.Add(1)
		return mcptest.Say("done")
	}
	var calls []mcptest.ModelCall
	for i := range 2 {
		args.Step = results + i
		arguments, _ := json.Marshal(args)
		calls = append(calls, mcptest.ModelCall{ID: fmt.Sprintf("call_%d", args.Step), Name: "ledger__charge", Arguments: string(arguments)})
	}
	return mcptest.Ask(calls...)
}

// refreshRequest records when, from where and for whom a refresh token was sent.
type refreshRequest struct {
	at           time.Time
	from, tenant string
}

// refreshes returns the requests for each refresh token, oldest first.
func (o *servers) refreshes() map[string][]refreshRequest {
	sent := map[string][]refreshRequest{}
	tenants := map[string]string{}
	secrets := o.authority.Secrets()
	for i := 1; i < len(secrets); i++ { // a refresh token follows its access token
		owner, _ := o.authority.Owner(secrets[i-1])
		tenants[secrets[i]] = owner.Subject
	}
	for _, request := range o.authority.Requests(mcptest.TokenEndpoint) {
		form, err := url.ParseQuery(string(request.Body))
		if err != nil || form.Get("grant_type") != "refresh_token" {
			continue
		}
		host, _, _ := net.SplitHostPort(request.From)
		token := form.Get("refresh_token")
		sent[token] = append(sent[token], refreshRequest{at: request.At, from: host, tenant: tenants[token]})
	}
	return sent
}

// autoConsent simulates users who always consent.
type autoConsent struct{}

// Begin implements [psych.AuthorizationRedirect].
func (autoConsent) Begin(_ context.Context, about psych.Authorization) (psych.Redirection, error) {
	return &consent{person: mcptest.Person{Name: about.Scope.Tenant}}, nil
}

// consent is one user's authorization flow.
type consent struct {
	person mcptest.Person
	page   string
}

func (*consent) RedirectURI() string { return "http://127.0.0.1:7777/callback" }

func (c *consent) Visit(_ context.Context, page string) error {
	c.page = page
	return nil
}

func (c *consent) Callback(ctx context.Context) (url.Values, error) {
	return c.person.Visit(ctx, c.page)
}

func (*consent) Finish(error) {}

func specification(tools string) string {
	return strings.ReplaceAll(`
name: accountant
model: {model: any}
instructions: Charge.
mcp_servers:
  - name: ledger
    url: $TOOLS
    oauth: {grant: authorization_code}
agents:
  - name: clerk
    description: Charges for you.
    spec:
      name: clerk
      model: {model: clerk}
      mcp_servers:
        - name: ledger
          url: $TOOLS
          oauth: {grant: authorization_code}
      limits: {max_turns: 10, deadline: 15m}
limits: {max_turns: 10, deadline: 15m}
`, "$TOOLS", tools)
}
