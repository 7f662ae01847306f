package compat_test

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// The setting teamLabels and the stored teamPolicy deny the tool "large" once a conversation or a gateway session has
// read a result of "lookup".
const (
	teamLabels = "labels: {private: [shop__lookup]}"
	teamPolicy = `{"rules": [{"name": "no-leaks", "tools": ["shop__large"], "when": "'private' in labels", "then": "deny", "reason": "It may leak."}]}`
)

// teamSpec returns a Spec with each feature of format 3.
func teamSpec(peers *peers) string {
	shop := fmt.Sprintf(`[{"name": "shop", "url": "%s/mcp", "credential": "shop-key", "credential_header": "X-Api-Key"}]`, peers.origin)
	return fmt.Sprintf(`{"name": "stored", "model": "m", "mcp_servers": %s, "peers": [{"name": "research", "url": "%s/agent"}],
		"agents": [{"name": "helper", "description": "Helps.", "spec": {"model": "m", "mcp_servers": %[1]s}}],
		"ask_user": true, "client_tools": true, "accept_instructions": true, "accept_history": true, "limits": {"max_tokens": 1000000}}`, shop, peers.origin)
}

// team holds what clients of the tenant "initech" obtained while they stored Runs and notes of format 3.
type team struct {
	Token string
	// Session is a gateway session, and Labelled a Run, that has the label "private".
	Session, Labelled string
	// Imported has its own history and instructions, Large has a large result, and Asking waits for an answer.
	Imported, Large, Asking string
	Finished, Waiting       tree
	// ClientCall is a chat completion's message with a call of the client's tool.
	ClientCall json.RawMessage
}

// tree is a conversation in which a sub-agent waits for an approval, its root has a steering message, and a further
// message is queued.
type tree struct{ Root, Queued string }

func (p *process) startTree() tree {
	root := p.startStored(`helper {"task": "refund"}`, "")
	p.await(root, "suspended")
	p.post("conversations/"+root+"/messages", `{"input": "lookup", "mode": "steer"}`)
	return tree{root, p.queueBehind(root)}
}

// queueBehind sends a message that calls the peer, always with the same idempotency key, and returns its Run.
func (p *process) queueBehind(root string) string {
	_, run, err := p.exchange("POST", "/v1/conversations/"+root+"/messages", `{"input": "research__ask {\"task\": \"Why?\"}"}`, "Idempotency-Key", "queued")
	check(p.t, err)
	return gjson.Get(run, "run_id").Str
}

func (p *process) finishTree(waiting tree) {
	if got := p.queueBehind(waiting.Root); got != waiting.Queued {
		p.t.Errorf("a repeated message started %s, want %s", got, waiting.Queued)
	}
	seen := p.get("runs/" + waiting.Root).Get("seq").Int() // it covers the steering message
	p.post("runs/"+waiting.Root+"/approve", fmt.Sprintf(`{"arguments": {"amount": 5}, "seen": %d}`, seen))
	p.completes(waiting.Root, "lookup done")
	p.completes(waiting.Queued, peerResponse)
	p.has("runs/"+waiting.Root+"/records", `records.#(type=="tool_call_finished").result`, "refund done")
}

// startStored starts a Run of the tenant's stored Spec. Further members of the request each start with a comma.
func (p *process) startStored(input, members string) string {
	return p.post("runs", fmt.Sprintf(`{"spec": "stored", "input": %q%s}`, input, members)).Get("run_id").Str
}

func (p *process) followUp(id, input string) string {
	return p.post("runs/"+id+"/follow-up", fmt.Sprintf(`{"input": %q}`, input)).Get("run_id").Str
}

// completes waits for a Run to complete with a text that contains want, and returns its ID.
func (p *process) completes(id, want string) string {
	p.t.Helper()
	if got := p.await(id, "completed"); !strings.Contains(got, want) {
		p.t.Errorf("%s: text = %.200q, want %q", id, got, want)
	}
	return id
}

// has checks that the response to a GET contains want at a gjson path.
func (p *process) has(path, query, want string) {
	p.t.Helper()
	if got := p.get(path); !strings.Contains(got.Get(query).String(), want) {
		p.t.Errorf("GET %s = %.2000s, want %.80s at %s", path, got.Raw, want, query)
	}
}

// chat requests a chat completion in which the model calls the client's tool, and returns its message. Further
// messages each start with a comma.
func (p *process) chat(messages string) gjson.Result {
	_, response, err := p.exchange("POST", "/v1/chat/completions", `{"model": "stored",
		"tools": [{"type": "function", "function": {"name": "locate", "parameters": {"type": "object"}}}],
		"messages": [{"role": "user", "content": "client__locate {}"}`+messages+`]}`, "Psych-Thread", "thread")
	check(p.t, err)
	return gjson.Get(response, "choices.0.message")
}

// as returns a client of the same process with another token.
func (p *process) as(token string) *process {
	other := *p
	other.token = token
	return &other
}

// awaitAccess waits until the process has loaded the token and the resource that another process stored.
func (p *process) awaitAccess(path string) {
	harness.WaitUntil(p.t, "access to "+path, func() bool {
		_, err := p.request("GET", path, "")
		return err == nil
	})
}

// storeTeam has a process store the tenant "initech" and its Runs and notes.
func storeTeam(p *process, binary string, peers *peers) (kept team) {
	platform := p.as(strings.TrimSpace(execute(p.t, p.directory, binary, "admin", "tokens", "create", "platform/team", "--role", "admin,operator,approver")))
	platform.awaitAccess("caller")
	for _, put := range [][2]string{
		{"tenants/initech", teamPolicy}, {"tenants/initech/secrets/shop-key", fmt.Sprintf(`{"value": %q}`, apiKey)}, {"specs/stored?tenant=initech", teamSpec(peers)},
	} {
		_, err := platform.request("PUT", put[0], put[1])
		check(p.t, err)
	}
	kept.Token = platform.post("tenants/initech/tokens", `{"principal": "eve", "roles": ["admin", "approver"]}`).Get("token").Str
	user := p.as(kept.Token)

	kept.Labelled = user.completes(user.startStored("lookup", ""), "lookup done")
	kept.Imported = user.completes(user.startStored("lookup", `, "instructions": "Be brief.",
		"history": [{"role": "user", "text": "An earlier question."}, {"role": "assistant", "text": "An earlier response."}]`), "lookup done")
	kept.Large = user.completes(user.startStored("large", ""), "the last line")
	kept.Asking = user.startStored(`ask_user {"question": "Which?"}`, "")
	user.await(kept.Asking, "suspended")
	kept.Finished, kept.Waiting = user.startTree(), user.startTree()
	user.finishTree(kept.Finished)
	kept.ClientCall = json.RawMessage(user.chat("").Raw)
	kept.Session, _ = user.gateway("", "initialize", `{"protocolVersion": "2025-11-25", "capabilities": {}, "clientInfo": {"name": "test", "version": "1"}}`)
	user.callGateway(kept.Session)
	return kept
}

// useTeam has a process read and continue everything that storeTeam stored.
func useTeam(p *process, kept team) {
	user := p.as(kept.Token)
	user.has("runs/"+kept.Large+"/records", `records.#(type=="tool_call_finished").result`, largeResult)
	for _, want := range []string{"Be brief.", "An earlier response.", "Looks up an order."} {
		user.has("runs/"+kept.Imported+"/turns/1/request", "@this", want)
	}
	user.has("runs/"+kept.Finished.Root+"/records", `records.#(type=="child_finished").state`, "completed")
	user.has("runs/"+kept.Finished.Queued+"/records", `records.#(type=="history_joined").from`, kept.Finished.Root)

	user.finishTree(kept.Waiting)
	user.post("runs/"+kept.Asking+"/answer", `{"answer": {"question": {"action": "accept", "content": {"answer": "The blue one."}}}}`)
	user.completes(kept.Asking, "The blue one.")
	result := fmt.Sprintf(`, %s, {"role": "tool", "tool_call_id": %s, "content": "In Oslo."}`, kept.ClientCall, gjson.GetBytes(kept.ClientCall, "tool_calls.0.id").Raw)
	if got := user.chat(result); got.Get("content").Str != "In Oslo." {
		p.t.Errorf("after the result of the client's tool, the response is %s", got)
	}
	for _, labelled := range []string{kept.Labelled, kept.Finished.Queued} {
		user.completes(user.followUp(labelled, "large"), "It may leak.")
	}
	if _, response := user.gateway(kept.Session, "tools/call", `{"name": "shop__large", "arguments": {}}`); !strings.Contains(response, "It may leak.") {
		p.t.Errorf("the gateway session lost its label: %.200s", response)
	}
}

// pinned is the setting that applies the file pins.yaml of a release's fixtures.
func (r release) pinned(t *testing.T) string {
	path, err := filepath.Abs(r.fixture("pins.yaml"))
	check(t, err)
	return fmt.Sprintf("pins: %q", path)
}

// generateTeam has the release write the fixtures of format 3: the data of storeTeam, an evaluation case, a pins file,
// and a Run that it took over. It returns the process that replaces old.
func generateTeam(old *process, db *database, r release, peers *peers) *process {
	t, binary := old.t, r.binary(old.t)
	kept := storeTeam(old, binary, peers)
	encoded, err := json.Marshal(kept)
	check(t, err)
	writeFile(t, db.fixture(r, "team.json"), string(encoded)+"\n")
	writeFile(t, r.fixture("case.yaml"), execute(t, old.directory, binary, "eval", "add", kept.Finished.Root))
	execute(t, configure(t, db, peers, r.pinned(t)), binary, "pin", "specs/support.yaml", "--scope", "acme/ann")

	killed := old.as(kept.Token).startStored("slow", "")
	harness.WaitUntil(t, "the slow call", func() bool { return peers.slow.CompareAndSwap(1, 0) })
	old.kill()
	next := serve(t, binary, db, peers, r.settings()...)
	next.as(kept.Token).await(killed, "completed")
	return next
}

// checkTeam uses everything that generateTeam wrote.
func checkTeam(current *process, db *database, r release, peers *peers) {
	t, binary := current.t, testenv.RuntimeBinary(current.t)
	var kept team
	check(t, json.Unmarshal([]byte(readFile(t, db.fixture(r, "team.json"))), &kept))
	useTeam(current, kept)

	// The pins admit the tools that they list, and withhold one that the server has added since.
	if tools := current.as(kept.Token).get("runs/" + kept.Waiting.Queued + "/turns/1/request").Raw; !strings.Contains(tools, "shop__lookup") || strings.Contains(tools, addedTool) {
		t.Errorf("under the pins, the model received %s", tools)
	}
	// The exit code is 1 if the case fails.
	writeFile(t, filepath.Join(current.directory, "team.yaml"), teamSpec(peers))
	writeFile(t, filepath.Join(current.directory, "case.yaml"), readFile(t, r.fixture("case.yaml")))
	execute(t, current.directory, binary, "eval", "team.yaml", "case.yaml")
}
