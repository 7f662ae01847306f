package clients_test

import (
	"context"
	"crypto/sha256"
	"fmt"
	"hash/crc32"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// quietSpec has the URLs of the shop and the wiki as its arguments.
const quietSpec = `name: agent
model: {model: m}
ask_user: true
mcp_servers:
  - {name: shop, url: %[1]q}
  - {name: wiki, url: %[2]q, on_demand: true, description: The wiki., oauth: {grant: authorization_code}}
agents:
  - name: helper
    description: Helps.
    spec: {model: {model: m}, mcp_servers: [{name: shop, url: %[1]q}]}
`

// quietConfiguration has the model's URL and the address of the HTTP API as its arguments. Only a repeat needs approval.
const quietConfiguration = `store: sqlite:psych.db
token_store: sqlite:psych.db
model: {api: openai, base_url: %q}
secrets: {file: secrets.yaml, identity_key: identity, token_key: tokens}
specs: specs
approvals: {selectors: []}
egress: {allow_cidrs: [127.0.0.1/32], allow_http: true}
http: {listen: %q, public_url: "https://agents.example.com", tokens: tokens.yaml, rate: 10000, burst: 10000}
`

// quietWorld is a deployment in which nothing goes wrong. Each of its walks has its own user.
type quietWorld struct {
	t      testing.TB
	walks  []quietWalk
	client *http.Client
	wiki   *walkWiki
	spec   string
	url    string
	// arrivals has a channel for each user, which gets a value for each of their writes that the shop receives.
	arrivals map[string]chan struct{}

	mu sync.Mutex
	// read holds the IDs of the messages that the model has received.
	read map[string]bool
	// executions counts the writes that the shop has received, by their order.
	executions map[string]int
	callIDs    int
}

func (walk quietWalk) principal() string { return fmt.Sprint("u", walk.seed) }

func (walk quietWalk) token() string { return "psych_" + walk.principal() }

func newQuietWorld(t testing.TB, walks []quietWalk) *quietWorld {
	w := &quietWorld{
		t:          t,
		walks:      walks,
		client:     &http.Client{Transport: nettest.Transport(t)},
		wiki:       newWalkWiki(t),
		arrivals:   map[string]chan struct{}{},
		read:       map[string]bool{},
		executions: map[string]int{},
	}
	for _, walk := range walks {
		w.arrivals[walk.principal()] = make(chan struct{}, 1000)
	}
	shop := mcptest.NewServer(t, mcptest.Tools(
		mcptest.Tool{Name: "refund", InputSchema: `{"type":"object"}`, Annotations: `{"destructiveHint":false}`, Call: w.write},
		mcptest.Tool{Name: "note", InputSchema: `{"type":"object"}`, Call: w.write},
	))
	w.spec = fmt.Sprintf(quietSpec, shop.URL(), w.wiki.server.URL())
	return w
}

// write takes up to half a second. Like many real tools, it has its effect even if its call is cancelled.
func (w *quietWorld) write(_ context.Context, call mcptest.Call) mcptest.Result {
	order := gjson.GetBytes(call.Arguments, "order").Str
	w.mu.Lock()
	w.executions[order]++
	w.mu.Unlock()
	user, _, _ := strings.Cut(order, "m")
	w.arrivals[user] <- struct{}{}
	time.Sleep(time.Duration(100+crc32.ChecksumIEEE([]byte(order))%400) * time.Millisecond)
	if strings.HasSuffix(order, quietUnknownOrder) {
		return mcptest.ToolError("there is no such order")
	}
	return mcptest.Text("ok")
}

func (w *quietWorld) executionsOf(order string) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.executions[order]
}

func (w *quietWorld) hasRead(text string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.read[messageID(text)]
}

func (w *quietWorld) serveInProcess() {
	version, err := spec.Parse("agent.yaml", []byte(w.spec))
	check(w.t, err)
	callers := access.Known{}
	for _, walk := range w.walks {
		scope := psych.Scope{Tenant: "acme", Principal: walk.principal()}
		callers[walk.token()] = access.Caller{Scope: scope, Roles: []access.Role{access.Approver}}
	}
	runtime := harness.Start(w.t, psych.Options{
		Store:     harness.NewStore(w.t),
		Model:     psych.UseModel(quietModel{w}),
		MCP:       &psych.MCP{TokenStore: w.wiki.consents.Store, Redirect: w.wiki.consents},
		Approvals: harness.NoApprovals,
	})
	api := httpapi.New(httpapi.Options{
		Runtime:  runtime,
		Access:   callers,
		Consents: w.wiki.consents,
		Rate:     10_000,
		Burst:    10_000,
		Specs:    func() map[string]spec.Version { return map[string]spec.Version{"agent": version} },
	})
	server := nettest.NewServer(w.t, api)
	w.url = server.URL
	var serving sync.WaitGroup
	serving.Go(func() { _ = runtime.Serve(w.t.Context()) })
	w.t.Cleanup(func() {
		server.Close()
		serving.Wait()
	})
}

func (w *quietWorld) serveBinary(binary string) {
	address := testenv.ReservePort(w.t, "127.0.0.1").String()
	var tokens strings.Builder
	for _, walk := range w.walks {
		const format = "- {sha256: \"%x\", tenant: acme, principal: %s, roles: [approver]}\n"
		fmt.Fprintf(&tokens, format, sha256.Sum256([]byte(walk.token())), walk.principal())
	}
	directory := w.t.TempDir()
	check(w.t, os.Mkdir(filepath.Join(directory, "specs"), 0o700))
	for name, content := range map[string]string{
		"runtime.yaml":     fmt.Sprintf(quietConfiguration, harness.ServeModel(w.t, quietModel{w}), address),
		"secrets.yaml":     `{"*": {"*": {identity: identity key of the walks, tokens: token key of the walks}}}`,
		"tokens.yaml":      tokens.String(),
		"specs/agent.yaml": w.spec,
	} {
		check(w.t, os.WriteFile(filepath.Join(directory, name), []byte(content), 0o600))
	}
	harness.ServeBinary(w.t, binary, filepath.Join(directory, "runtime.yaml"), address)
	w.url = "http://" + address
}

const (
	// quietSame is the shape of a message that asks for the same writes as the one before it.
	quietSame = "same"
	// quietUnknownOrder ends the name of an order whose refund fails.
	quietUnknownOrder = "x"
	// quietTask starts the task of a sub-agent, in place of a message's ID.
	quietTask = "task"
)

// quietMessage matches a message such as "u7m3 single u7m2". It has an ID, a shape, and a topic from which its orders are named.
var quietMessage = regexp.MustCompile(`(u\d+m\d+) (\w+) (u\d+m\d+)`)

// quietShapes holds the model's responses to each shape of a message. After the last one, it says "Done."
var quietShapes = map[string]func(topic string) [][]model.ToolCall{
	"chat":   func(string) [][]model.ToolCall { return nil },
	"single": func(topic string) [][]model.ToolCall { return [][]model.ToolCall{quietWrites("refund", topic, "a")} },
	"sequence": func(topic string) [][]model.ToolCall {
		return [][]model.ToolCall{quietWrites("refund", topic, "a", "b", "c")}
	},
	// The tool "note" has no annotations.
	"notes": func(topic string) [][]model.ToolCall { return [][]model.ToolCall{quietWrites("note", topic, "d", "e")} },
	"failing": func(topic string) [][]model.ToolCall {
		return [][]model.ToolCall{quietWrites("refund", topic, quietUnknownOrder)}
	},
	"delegate": func(topic string) [][]model.ToolCall {
		return [][]model.ToolCall{walkCallOf("helper", `{"task":"%s sequence %s"}`, quietTask, topic)}
	},
	"ask": func(topic string) [][]model.ToolCall {
		return [][]model.ToolCall{walkCallOf("ask_user", `{"question":%q}`, "Refund it?"), quietWrites("refund", topic, "a")}
	},
	"wiki": func(string) [][]model.ToolCall {
		return [][]model.ToolCall{walkCallOf("connect_server", `{"server":%q}`, "wiki"), walkCallOf("wiki__find", "%s", "{}")}
	},
}

func quietWrites(tool, topic string, suffixes ...string) (calls []model.ToolCall) {
	for _, suffix := range suffixes {
		calls = append(calls, walkCallOf("shop__"+tool, `{"order":%q}`, topic+suffix)...)
	}
	return calls
}

// quietModel does what the latest message says, whatever it has done before.
type quietModel struct{ world *quietWorld }

func (m quietModel) Generate(_ context.Context, request model.Request, _ func(string)) (model.Response, error) {
	m.noteRead(request)
	time.Sleep(50 * time.Millisecond)
	var remaining [][]model.ToolCall
	for _, message := range request.Messages {
		switch {
		case message.Role == model.RoleAssistant && len(remaining) > 0:
			remaining = remaining[1:]
		case message.Role != model.RoleUser:
		case strings.HasPrefix(message.Text, quietTask):
			words := strings.Fields(message.Text)
			remaining = quietShapes[words[1]](words[2])
		default:
			for _, match := range quietMessage.FindAllStringSubmatch(message.Text, -1) {
				remaining = quietShapes[match[2]](match[3])
			}
		}
	}
	if len(remaining) == 0 {
		return model.Response{Text: "Done."}, nil
	}
	return model.Response{ToolCalls: m.withIDs(remaining[0])}, nil
}

// noteRead includes the results of calls, because a chat's message may be the answer to a question.
func (m quietModel) noteRead(request model.Request) {
	m.world.mu.Lock()
	defer m.world.mu.Unlock()
	for _, message := range request.Messages {
		for _, match := range quietMessage.FindAllStringSubmatch(message.Text, -1) {
			m.world.read[match[1]] = true
		}
	}
}

func (m quietModel) withIDs(calls []model.ToolCall) []model.ToolCall {
	m.world.mu.Lock()
	defer m.world.mu.Unlock()
	for i := range calls {
		m.world.callIDs++
		calls[i].ID = fmt.Sprint("call", m.world.callIDs)
	}
	return calls
}
