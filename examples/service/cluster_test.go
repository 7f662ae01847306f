//go:build unix

package main

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
)

const clusterConfig = `
store: ${DATABASE_URL}
model: {api: openai, base_url: "${MODEL_URL}"}
specs: support.yaml
pins: pins.yaml
secrets: {environment: true, identity_key: IDENTITY_KEY, token_key: TOKEN_KEY, content_key: CONTENT_KEY_1}
egress: {allow_http: true, allow_cidrs: [127.0.0.1/32]}
cluster:
  node: ${NODE}
  listen: ${LISTEN}
  control: ${CONTROL}
  tls: {ca: certs/ca.pem, certificate: "certs/${NODE}.pem", key: "certs/${NODE}-key.pem"}
`

var trackTool = mcptest.Tool{
	Name:        "track",
	Annotations: `{"readOnlyHint":true}`,
	Call: func(_ context.Context, call mcptest.Call) mcptest.Result {
		return mcptest.Text("tracked for " + strings.TrimPrefix(call.Token, "key-of-")) // the runtime would redact the key
	},
}

func newShop(t *testing.T) *mcptest.Server {
	return mcptest.NewServer(t, mcptest.Tools(trackTool), mcptest.Authenticate(func(token string) ([]mcptest.Tool, bool) {
		return nil, strings.HasPrefix(token, "key-of-")
	}))
}

// newModel calls the shop, and then responds with the result and the number of tools that it was offered.
func newModel(t *testing.T, fails *atomic.Bool) *mcptest.Model {
	model := mcptest.NewModel(t)
	model.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		if fails.Load() {
			return mcptest.ModelFailure(http.StatusUnauthorized, "the key is invalid")
		}
		if last := request.Messages[len(request.Messages)-1]; last.Role == "tool" {
			return mcptest.Say(fmt.Sprintf("%s; %d tools", last.Content, len(request.Tools)))
		}
		return mcptest.Ask(mcptest.ModelCall{Name: "shop__track", Arguments: `{}`})
	})
	return model
}

// An operator does the second day's work with the service's own binary and its one file.
func TestService_IsOperatedAsTwoNodesOnPostgreSQL(t *testing.T) {
	testenv.Heavy(t, "starts a cluster, and many commands")
	shop := newShop(t)
	var modelFails atomic.Bool
	model := newModel(t, &modelFails)

	p := newProject(t, testenv.SelfWithoutRace(t))
	p.write("runtime.yaml", clusterConfig)
	p.write("support.yaml", fmt.Sprintf("{name: support, model: m, tools: [find_order], mcp_servers: [{name: shop, url: %q, credential: shop-key}]}", shop.URL()))
	nodeEnv := func(name string) []string {
		return []string{"NODE=" + name, "LISTEN=" + testenv.LoopbackAddress(t), "CONTROL=" + testenv.LoopbackAddress(t)}
	}
	firstEnv := nodeEnv("n1")
	secondEnv := nodeEnv("n2")
	p.env = append([]string{"DATABASE_URL=" + postgrestest.Start(t).Database(), "MODEL_URL=" + model.URL()}, firstEnv...)
	for _, name := range []string{"IDENTITY_KEY", "TOKEN_KEY", "CONTENT_KEY_1", "CONTENT_KEY_2"} {
		p.env = append(p.env, name+"="+strings.Repeat(name, 4))
	}
	p.runtime(0, "cluster init n1=127.0.0.1 n2=127.0.0.1")

	// Pin the server, which accepts only the keys in the program's vault. A tool that it adds later is withheld.
	wantText(t, p.runtime(0, "pin support.yaml --scope acme"), "track", "Wrote 1 change")
	shop.SetTools(trackTool, mcptest.Tool{Name: "cancel"})
	nodes := []*process{p.start(firstEnv...), p.start(secondEnv...)}
	for _, node := range nodes {
		wantText(t, node.ask("acme"), "acme: tracked for acme; 2 tools")
		wantText(t, node.ask("globex"), "globex: tracked for globex; 2 tools")
	}
	if members := p.runtime(0, "cluster ls"); strings.Contains(members, "unreachable") || !strings.Contains(members, "n2") {
		t.Fatal("want two nodes whose control endpoints respond")
	}
	wantText(t, p.runtime(1, "pin support.yaml --scope acme --check"), "cancel")
	p.runtime(0, "pin support.yaml --scope acme")
	for _, node := range nodes {
		node.reload()
	}
	for _, node := range nodes {
		node.awaitAnswer("acme", "3 tools")
	}

	// Retry a Run. The command executes the retry itself, so it needs the program's tools and secrets.
	modelFails.Store(true)
	wantText(t, nodes[0].ask("globex"), "globex: failed: ")
	modelFails.Store(false)
	failed := regexp.MustCompile(`run_\w+`).FindString(p.runtime(0, "runs ls --status failed"))
	wantText(t, p.runtime(0, "runs retry "+failed), "tracked for globex")

	// Stop the agent for one tenant.
	p.write("acme.yaml", "specs: []")
	p.runtime(0, "admin tenants put acme acme.yaml")
	for _, node := range nodes {
		node.awaitAnswer("acme", "acme: failed: ")
		wantText(t, node.ask("globex"), "tracked for globex")
	}

	// Rotate the content key while both nodes serve, and then restart one without the former key.
	p.edit("runtime.yaml", "content_key: CONTENT_KEY_1", "content_key: CONTENT_KEY_2, former_content_keys: [CONTENT_KEY_1]")
	p.runtime(0, "rekey")
	p.edit("runtime.yaml", ", former_content_keys: [CONTENT_KEY_1]", "")
	nodes[1].stop()
	nodes[1] = p.start(secondEnv...)
	for _, node := range nodes {
		node.awaitAnswer("globex", "tracked for globex")
	}
	wantText(t, p.runtime(0, "runs show "+failed), "Where is order 7?")

	// The exit code of doctor depends on this machine's sandbox.
	report, _ := p.command(nil, "runtime", "doctor").CombinedOutput()
	t.Logf("$ service runtime doctor\n%s", report)
	for _, step := range []string{`ok +host tools +find_order`, `ok +Go secrets +main.vault`, `ok +content key`} {
		if !regexp.MustCompile(step).Match(report) {
			t.Errorf("the report of doctor lacks %q", step)
		}
	}
	for _, node := range nodes {
		node.stop()
	}
}
