package interop_test

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/oidcprovider"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/venv"
	"github.com/psych-systems/psych-go/mcptest"
)

// webUI is Open WebUI in front of runtime serve, with the settings that the guide gives.
type webUI struct {
	t *testing.T
	// url is the origin of Open WebUI, and api that of the runtime.
	url, api string
	model    *mcptest.Model
	// executed receives each call that the MCP server executes, such as "refund 7".
	executed chan string
	// release is closed to let the tools wait and ship return.
	release chan struct{}
	// wiki needs each user's login, and crm is the required server of the Spec "sales".
	wiki, crm *mcptest.Server
	// provider is the identity provider of Open WebUI and of the console.
	provider *oidcprovider.Provider
}

func startWebUI(t *testing.T, env venv.Env) *webUI {
	w := &webUI{t: t, model: mcptest.NewModel(t), executed: make(chan string, 100), release: make(chan struct{})}
	w.model.AnswerWith(shopAssistant)
	w.provider = oidcprovider.Start(t, time.Hour)
	guide := strings.ReplaceAll(harness.ReadSection(t, "docs/guides/clients.md", "Open WebUI"), "https://id.example.com", w.provider.Origin())
	w.serveRuntime(harness.Fenced(guide, "yaml")[0])

	address, data, embeddings := testenv.ReservePort(t, "127.0.0.1"), t.TempDir(), httptest.NewServer(http.HandlerFunc(embedRandomly))
	t.Cleanup(embeddings.Close)
	client := w.call(w.provider.Origin()+"/reg", "none", fmt.Sprintf(`{"redirect_uris": ["http://%s/oauth/oidc/callback"]}`, address))
	guide = strings.NewReplacer("=open-webui", "="+client.Get("client_id").Str, "CLIENT-SECRET", client.Get("client_secret").Str).Replace(guide)
	w.url = listen(t, address, func() *exec.Cmd {
		command := env.Command(t, "open-webui", "serve", "--host", "127.0.0.1", "--port", strconv.Itoa(int(address.Port())))
		command.Dir = data
		command.Env = append(command.Env, "DATA_DIR="+data, "STATIC_DIR="+filepath.Join(data, "static"), "OFFLINE_MODE=true", "ENABLE_OLLAMA_API=false",
			"DEFAULT_MODELS=support", "DEFAULT_USER_ROLE=user", "RAG_EMBEDDING_ENGINE=openai", "RAG_OPENAI_API_BASE_URL="+embeddings.URL,
			// These are the connection's fields in the admin settings.
			"OPENAI_API_BASE_URL="+w.api+"/v1", "OPENAI_API_KEY=webui", `OPENAI_API_CONFIGS={"0": {"headers": `+harness.Fenced(guide, "json")[0]+"}}")
		command.Env = append(command.Env, strings.Fields(harness.Fenced(guide, "ini")[0])...)
		return command
	}).Origin()
	return w
}

// serveRuntime starts the runtime. sso holds the fields that the guide adds to its http section.
func (w *webUI) serveRuntime(sso string) {
	tool := func(name, annotations string) mcptest.Tool {
		tool := harness.Tool(name, func(call mcptest.Call) mcptest.Result {
			executed := name + " " + gjson.GetBytes(call.Arguments, "order").String()
			if w.executed <- executed; name == "wait" || name == "ship" {
				select {
				case <-w.release:
				case <-w.t.Context().Done():
				}
			}
			return mcptest.Text(executed + " is done")
		})
		tool.Annotations = annotations
		return tool
	}
	const reads, destroys = `{"readOnlyHint":true}`, `{"destructiveHint":true}`
	desk := mcptest.NewServer(w.t, mcptest.Tools(tool("find", reads), tool("wait", reads), tool("refund", destroys), tool("ship", destroys)))
	address, directory := testenv.ReservePort(w.t, "127.0.0.1"), w.t.TempDir()
	w.wiki = mcptest.NewServer(w.t, mcptest.Tools(tool("find", reads)), mcptest.Protected(mcptest.NewAuthorizationServer(w.t, mcptest.Authority{}), mcptest.Protection{}))
	w.crm = mcptest.NewServer(w.t, mcptest.Tools(tool("find", reads)))
	origin := "http://" + address.String()
	sso = strings.NewReplacer("https://agents.example.com", origin, "psych-console", w.provider.RegisterPage(origin+"/console/"), "\n", "\n  ").Replace(sso)
	must(w.t, os.Mkdir(filepath.Join(directory, "specs"), 0o700))
	for name, content := range map[string]string{
		"specs/support.yaml": fmt.Sprintf("{name: support, model: support, memory: true, files: true, mcp_servers: [{name: desk, url: %q}]}", desk.URL()),
		"specs/thinker.yaml": fmt.Sprintf("{name: thinker, model: thinker, show_reasoning: true, show_tools: true, mcp_servers: [{name: desk, url: %q}]}", desk.URL()),
		"specs/librarian.yaml": fmt.Sprintf("{name: librarian, model: support, mcp_servers: [{name: wiki, url: %q, oauth: {grant: authorization_code}, on_demand: true, description: Pages}]}",
			w.wiki.URL()),
		"specs/sales.yaml":   fmt.Sprintf("{name: sales, model: support, mcp_servers: [{name: crm, url: %q}]}", w.crm.URL()),
		"specs/builtin.yaml": "{name: builtin, model: support, client_tools: true}",
		"specs/titles.yaml":  "{name: titles, model: titles}",
		"tokens.yaml": fmt.Sprintf("- {sha256: %x, tenant: acme, principal: webui, roles: [delegate]}\n- {sha256: %x, tenant: acme, principal: cho, roles: [approver]}\n",
			sha256.Sum256([]byte("webui")), sha256.Sum256([]byte("cho"))),
		"runtime.yaml": fmt.Sprintf("store: sqlite:psych.db\nspecs: specs\nmodel: {base_url: %q}\nhttp:\n  listen: %q\n  tokens: tokens.yaml\n  %s\n"+
			"egress: {allow_cidrs: [127.0.0.1/32], allow_http: true}\napprovals: {never: [client__get_current_timestamp]}\n", w.model.URL(), address, sso),
	} {
		must(w.t, os.WriteFile(filepath.Join(directory, name), []byte(content), 0o600))
	}
	w.api = listen(w.t, address, func() *exec.Cmd {
		return exec.CommandContext(w.t.Context(), testenv.RuntimeBinary(w.t), "serve", "--config", filepath.Join(directory, "runtime.yaml"))
	}).Origin()
}

// shopAssistant is the model. It reads the last line of the user's message as a command:
//
//	refund 7       It calls desk__refund for order 7. "find", "wait" and "ship" call their tools likewise.
//	remember tea   It writes "tea" to /memory/MEMORY.md.
//	list /files    It calls list_files for that path.
//	search         It connects the server wiki if necessary, and calls wiki__find.
//	time           It calls the client's tool get_current_timestamp.
//	ramble         It starts a long response, and stalls in the middle.
//
// It repeats any other line after "You wrote: ", and a tool's result after "Result: ". As the model "thinker", it
// reasons before it calls one of the four tools of desk.
func shopAssistant(request mcptest.ModelRequest) mcptest.ModelAnswer {
	last := request.Messages[len(request.Messages)-1]
	if request.Model == "titles" { // one object serves every task of Open WebUI
		_, first, _ := strings.Cut(last.Content, "USER: ")
		first, _, _ = strings.Cut(first, "\n")
		return mcptest.Say(fmt.Sprintf(`{"title": %q, "tags": ["Shop"], "follow_ups": ["And then?"], "queries": ["orders"]}`, "About "+first))
	}
	canSearch := slices.ContainsFunc(request.Tools, func(tool mcptest.ModelTool) bool { return tool.Name == "wiki__find" })
	if canSearch && !strings.HasSuffix(last.Content, "is done") {
		return mcptest.Ask(mcptest.ModelCall{Name: "wiki__find", Arguments: `{"order":10}`})
	}
	if last.Role == "tool" {
		return mcptest.Say("Result: " + last.Content)
	}
	text := last.Content
	if gjson.Valid(text) {
		text = gjson.Get(text, `#(type=="text").text`).Str
	}
	line := text[strings.LastIndexByte(text, '\n')+1:]
	switch verb, object, _ := strings.Cut(line, " "); verb {
	case "find", "wait", "refund", "ship":
		text := "One moment."
		if request.Model == "thinker" {
			text = "<think>The desk knows order " + object + ".</think>" + text
		}
		return mcptest.Say(text).And(mcptest.ModelCall{Name: "desk__" + verb, Arguments: `{"order":` + object + "}"})
	case "remember":
		return mcptest.Ask(mcptest.ModelCall{Name: "write_file", Arguments: fmt.Sprintf(`{"path":"/memory/MEMORY.md","content":%q}`, object)})
	case "list":
		return mcptest.Ask(mcptest.ModelCall{Name: "list_files", Arguments: fmt.Sprintf(`{"path":%q}`, object)})
	case "search":
		return mcptest.Ask(mcptest.ModelCall{Name: "connect_server", Arguments: `{"server":"wiki"}`})
	case "time":
		return mcptest.Ask(mcptest.ModelCall{Name: "client__get_current_timestamp", Arguments: "{}"})
	case "ramble":
		return mcptest.Say("Once upon a time there was a shop that never closed, and that is the end.").IdlesAfter(4)
	default:
		return mcptest.Say("You wrote: " + line)
	}
}

// embedRandomly is an embeddings endpoint. Each search finds other passages, as it does when a model rewords the query.
func embedRandomly(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	var data []any
	for range gjson.GetBytes(body, "input").Array() {
		data = append(data, map[string]any{"embedding": []float64{rand.NormFloat64(), rand.NormFloat64(), rand.NormFloat64()}})
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(map[string]any{"data": data})
}

// call sends a request to the runtime or to Open WebUI, and requires success. Without a body, it is a GET.
func (w *webUI) call(url, token, body string) gjson.Result {
	w.t.Helper()
	method := http.MethodPost
	if body == "" {
		method = http.MethodGet
	}
	request, err := http.NewRequestWithContext(w.t.Context(), method, url, strings.NewReader(body))
	must(w.t, err)
	request.Header = http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"}}
	response, err := http.DefaultClient.Do(request)
	must(w.t, err)
	defer func() { _ = response.Body.Close() }()
	content, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode >= http.StatusBadRequest {
		w.t.Fatalf("%s got %d %s, %v", url, response.StatusCode, content, err)
	}
	return gjson.ParseBytes(content)
}
