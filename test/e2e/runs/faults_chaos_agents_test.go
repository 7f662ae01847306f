package runs_test

import (
	"context"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/secret"
)

// faultTokens issues a new token on every resolution. A token encodes its owner, the version of the
// secret and a serial number. A version has the same identity for every Scope, so only the Scope
// keeps pool keys apart.
type faultTokens struct {
	mu       sync.Mutex
	versions map[messages.Scope]int
	minted   int
	// rotatedAt records the value of the minted counter at the time each version was replaced.
	rotatedAt map[owner]int
}

// owner identifies a Scope and a version of its secret.
type owner struct {
	tenant, principal string
	version           int
}

func newTokens() *faultTokens {
	return &faultTokens{versions: map[messages.Scope]int{}, rotatedAt: map[owner]int{}}
}

// Resolve implements [secret.Resolver].
func (k *faultTokens) Resolve(_ context.Context, scope messages.Scope, _ string) (secret.Credential, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.minted++
	version := k.versions[scope]
	return secret.Credential{
		Value:    secret.NewText(fmt.Sprintf("%s %s %d %d", scope.Tenant, scope.Principal, version, k.minted)),
		Identity: fmt.Sprint("version ", version),
	}, nil
}

func (k *faultTokens) rotate(scope messages.Scope) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.rotatedAt[owner{scope.Tenant, scope.Principal, k.versions[scope]}] = k.minted
	k.versions[scope]++
}

// resolvedBeforeRotation reports whether a token was resolved while its version was current.
func (k *faultTokens) resolvedBeforeRotation(holder owner, number int) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	ended, rotated := k.rotatedAt[holder]
	return number <= k.minted && (!rotated || number <= ended)
}

// ownerOf parses a token.
func ownerOf(token string) (holder owner, number int, ok bool) {
	n, err := fmt.Sscanf(token, "%s %s %d %d", &holder.tenant, &holder.principal, &holder.version, &number)
	return holder, number, err == nil && n == 4
}

// callArgs is the arguments of a call. The server counts executions by ID and echoes them.
type callArgs struct {
	ID        string `json:"id"`
	Tenant    string `json:"tenant"`
	Principal string `json:"principal"`
	// Count must be an integer, or the runtime rejects the call.
	Count any `json:"count"`
}

func (e callArgs) echo() string { return e.Tenant + "/" + e.Principal + "/" + e.ID }

const callArgsSchema = `{"type":"object","properties":{"id":{"type":"string"},"tenant":{"type":"string"},` +
	`"principal":{"type":"string"},"count":{"type":"integer"}},"required":["id","tenant","principal","count"]}`

// repeatable reports whether a tool may be executed twice.
func repeatable(tool string) bool { return tool == "find" || tool == "set" }

// toolsByToken returns the servers' authentication function. Each tenant has one tool that is
// named after it.
func (w *chaos) toolsByToken() func(token string) ([]mcptest.Tool, bool) {
	tools := map[string][2][]mcptest.Tool{}
	for i := range harness.ChaosTenants {
		tenant := fmt.Sprintf("t%02d", i)
		var list []mcptest.Tool
		for name, annotations := range map[string]string{
			"find": `{"readOnlyHint":true}`, "set": `{"idempotentHint":true,"destructiveHint":false}`,
			"drop": `{"destructiveHint":true}`, "extra": `{"readOnlyHint":true}`,
			"pay": `{"destructiveHint":false}`, "slow": `{"destructiveHint":false}`, "sealed": `{"destructiveHint":false}`,
			"mine_" + tenant: `{"destructiveHint":false}`,
		} {
			list = append(list, mcptest.Tool{
				Name: name, Description: "Does it.", Annotations: annotations, InputSchema: callArgsSchema, Call: w.execute,
			})
		}
		tools[tenant] = [2][]mcptest.Tool{list, list[1:]}
	}
	return func(token string) ([]mcptest.Tool, bool) {
		holder, _, ok := ownerOf(token)
		return tools[holder.tenant][w.listing.Load()%2], ok
	}
}

// execute implements every tool. It takes time, so that faults occur while calls are in flight.
func (w *chaos) execute(ctx context.Context, c mcptest.Call) mcptest.Result {
	var e callArgs
	if err := json.Unmarshal(c.Arguments, &e); err != nil {
		w.errorf("a call of %s has the arguments %s", c.Tool, c.Arguments)
	}
	w.recordExecution(e.ID)
	draw := fnv.New32a()
	_, _ = draw.Write([]byte(e.ID))
	random := draw.Sum32()
	delay := random % 10
	if c.Tool == "slow" {
		delay = random % 200
	}
	select {
	case <-time.After(time.Duration(delay) * time.Millisecond):
	case <-ctx.Done():
	}
	if random%19 == 0 {
		return mcptest.ToolError(e.echo())
	}
	return mcptest.Text(e.echo())
}

// chaosModel's responses depend only on the seed, the Run and the turn, not on scheduling.
type chaosModel struct{ w *chaos }

// Generate implements [model.Port].
func (m chaosModel) Generate(ctx context.Context, request model.Request, _ func(string)) (model.Response, error) {
	var in runInput
	if err := json.Unmarshal([]byte(request.Messages[0].Text), &in); err != nil {
		return model.Response{}, err
	}
	turn := 0
	for _, message := range request.Messages {
		turn += oneIf(message.Role == model.RoleAssistant)
	}
	if in.DPoP {
		return dpopResponse(in, turn), nil
	}
	random := rand.New(rand.NewPCG(m.w.seed, uint64(in.Run*100+turn)))
	select {
	case <-time.After(time.Duration(random.IntN(40)) * time.Millisecond):
	case <-ctx.Done():
		return model.Response{}, ctx.Err()
	}
	switch roll := random.IntN(400); {
	case roll == 0:
		panic("in the model")
	case roll == 1:
		return model.Response{}, failure.New(failure.KindModelError, "the endpoint is down", nil)
	case turn >= in.Turns:
		return harness.Say("done"), nil
	}
	var answer model.Response
	for i := range 1 + random.IntN(6) {
		// Real models repeat IDs; the runtime must make them unique.
		id := fmt.Sprint("call ", i%4)
		alias := m.server(in, request.Tools, random)
		answer.ToolCalls = append(answer.ToolCalls, m.call(id, fmt.Sprintf("%d.%d.%d", in.Run, turn, i), alias, in, random))
	}
	return answer, nil
}

// server picks one of the Run's servers, preferring those whose tools were offered.
func (m chaosModel) server(in runInput, offered []model.Tool, random *rand.Rand) string {
	agent := m.w.agents[in.Agent]
	alias := ""
	for range 4 {
		alias = agent.servers[random.IntN(len(agent.servers))]
		for _, tool := range offered {
			if strings.HasPrefix(tool.Name, alias+"__") || agent.deferred[alias] && tool.Name == "call_tool" {
				return alias
			}
		}
	}
	return alias
}

func (m chaosModel) call(id, argsID, alias string, in runInput, random *rand.Rand) model.ToolCall {
	agent := m.w.agents[in.Agent]
	e := callArgs{ID: argsID, Tenant: in.Tenant, Principal: in.Principal, Count: random.IntN(10)}
	tool := "pay"
	switch roll := random.IntN(100); {
	case roll < 30:
	case roll < 55:
		tool = "find"
	case roll < 65:
		tool = "set"
	case roll < 75:
		tool = "mine_" + in.Tenant
	case roll < 83:
		tool = "slow"
	case roll < 86:
		tool = "drop"
	case roll < 89:
		tool = "sealed"
	case roll < 91:
		tool = "none"
	case roll < 93:
		tool = fmt.Sprintf("mine_t%02d", random.IntN(harness.ChaosTenants))
	case roll < 96:
		e.Count = "several"
	case agent.deferred[alias]:
		return harness.Call(id, "list_tools", fmt.Sprintf(`{"server":%q}`, alias))
	}
	arguments, err := json.Marshal(e)
	if err != nil {
		panic(err) // e holds only strings and integers
	}
	if agent.deferred[alias] {
		return harness.Call(id, "call_tool", fmt.Sprintf(`{"server":%q,"tool":%q,"arguments":%s}`, alias, tool, arguments))
	}
	return harness.Call(id, alias+"__"+tool, string(arguments))
}

// parseCall parses a requested call. ok is false for a built-in tool.
func parseCall(name, arguments string) (e callArgs, tool string, deferred, ok bool) {
	raw := []byte(arguments)
	_, tool, direct := strings.Cut(name, "__")
	if !direct {
		var through struct {
			Tool      string          `json:"tool"`
			Arguments json.RawMessage `json:"arguments"`
		}
		if name != "call_tool" || json.Unmarshal(raw, &through) != nil {
			return callArgs{}, "", false, false
		}
		raw, tool = through.Arguments, through.Tool
	}
	return e, tool, !direct, json.Unmarshal(raw, &e) == nil
}
