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

// outside is the servers that the nodes use, and what they saw.
type outside struct {
	authority *mcptest.AuthorizationServer
	tools     *mcptest.Server
	model     *mcptest.Model
	// gate delays the model's responses while it is locked; modelDown makes them 503.
	gate      sync.RWMutex
	modelDown atomic.Bool
	// poison is set while the poisonous Run crashes its hosts.
	poison atomic.Pointer[poison]
	// gated counts the requests that wait at the gate.
	gated atomic.Int64
	// finished counts the model's final responses.
	finished atomic.Int64
	// toolsStopped is when the MCP server closed its connections.
	toolsStopped time.Time

	mu sync.Mutex
	// charged counts what the tool did, by what it was told.
	charged map[charge]int
	// foreign is the calls that came with another tenant's token.
	foreign []string
}

// charge is what the tool is told to do, once.
type charge struct {
	Tenant string `json:"tenant"`
	Run    int    `json:"run"`
	Step   int    `json:"step"`
}

// lifetime is that of an access token: it is refreshed all the time.
const lifetime = 5 * time.Second

func newOutside(t *testing.T) *outside {
	t.Helper()
	o := &outside{charged: map[charge]int{}}
	o.authority = mcptest.NewAuthorizationServer(t, mcptest.Authority{At: hubAddress, TLS: true, Lifetime: lifetime})
	o.tools = mcptest.NewServer(t, mcptest.At(hubAddress), mcptest.Modern(), mcptest.Protected(o.authority, mcptest.Protection{}),
		mcptest.Tools(mcptest.Tool{
			Name: "charge", Description: "Charges an account once.",
			InputSchema: `{"type":"object","properties":{"tenant":{"type":"string"},"run":{"type":"integer"},"step":{"type":"integer"}},"required":["tenant","run","step"]}`,
			Annotations: `{"readOnlyHint":false,"destructiveHint":true}`,
			Call:        o.charge,
		}))
	o.model = mcptest.NewModelAt(t, hubAddress)
	o.model.AnswerWith(o.answer)
	return o
}

// charge does the tool's work, which takes a while.
func (o *outside) charge(ctx context.Context, call mcptest.Call) mcptest.Result {
	var told charge
	if err := json.Unmarshal(call.Arguments, &told); err != nil {
		return mcptest.ToolError(err.Error())
	}
	owner, _ := o.authority.Owner(call.Token)
	o.mu.Lock()
	o.charged[told]++
	if owner.Subject != told.Tenant {
		o.foreign = append(o.foreign, fmt.Sprintf("%+v came with the token of %q", told, owner.Subject))
	}
	o.mu.Unlock()
	select {
	case <-time.After(time.Duration(50+told.Run*37%200) * time.Millisecond):
	case <-ctx.Done():
	}
	return mcptest.Text(fmt.Sprintf("charged %d", told.Step))
}

// charges returns how many distinct calls the tool has executed.
func (o *outside) charges() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.charged)
}

// steps is how many turns with calls a Run has; each has two calls.
const steps = 3

// answer is the model: it goes on where the conversation stands.
func (o *outside) answer(request mcptest.ModelRequest) mcptest.ModelAnswer {
	if request.Model == poisonModel {
		return o.answerPoisoned(request)
	}
	o.gated.Add(1)
	o.gate.RLock()
	o.gated.Add(-1)
	defer o.gate.RUnlock()
	if o.modelDown.Load() {
		return mcptest.ModelFailure(http.StatusServiceUnavailable, "unavailable")
	}
	var told charge
	results, withheld := 0, false
	for _, message := range request.Messages {
		switch message.Role {
		case "user":
			_, _ = fmt.Sscanf(message.Content, "%s %d", &told.Tenant, &told.Run)
		case "tool":
			results++
			// Repeated crashes can lose three calls in a row. The runtime then adds this note.
			withheld = withheld || strings.Contains(message.Content, "is withheld for the rest of this run")
		}
	}
	if results >= 2*steps || withheld {
		o.finished.Add(1)
		return mcptest.Say("done")
	}
	var calls []mcptest.ModelCall
	for i := range 2 {
		told.Step = results + i
		arguments, _ := json.Marshal(told)
		calls = append(calls, mcptest.ModelCall{ID: fmt.Sprintf("call_%d", told.Step), Name: "ledger__charge", Arguments: string(arguments)})
	}
	return mcptest.Ask(calls...)
}

// sending is a refresh token that was sent, and from where.
type sending struct {
	at   time.Time
	from string
}

// refreshes is the sendings of each refresh token, in their order.
func (o *outside) refreshes() map[string][]sending {
	sent := map[string][]sending{}
	for _, request := range o.authority.Requests(mcptest.TokenEndpoint) {
		form, err := url.ParseQuery(string(request.Body))
		if err != nil || form.Get("grant_type") != "refresh_token" {
			continue
		}
		host, _, _ := net.SplitHostPort(request.From)
		sent[form.Get("refresh_token")] = append(sent[form.Get("refresh_token")], sending{request.At, host})
	}
	return sent
}

// consenting is every person, who consents.
type consenting struct{}

// Begin implements [psych.AuthorizationRedirect].
func (consenting) Begin(_ context.Context, about psych.Authorization) (psych.Redirection, error) {
	return &consent{person: mcptest.Person{Name: about.Scope.Tenant}}, nil
}

// consent is one person's.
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
limits: {max_turns: 10, deadline: 15m}
`, "$TOOLS", tools)
}
