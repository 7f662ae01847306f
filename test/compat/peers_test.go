package compat_test

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/peertest"
	"github.com/psych-systems/psych-go/mcptest"
)

// apiKey is a credential that the MCP server accepts instead of an access token.
const apiKey = "key of the fixtures"

// peerResponse is the A2A agent's response to every task.
const peerResponse = "the peer's response"

// addedTool is a tool that the MCP server did not have when the fixtures were written.
const addedTool = "unreviewed"

// largeResult is more than the model is shown.
var largeResult = strings.Repeat("a line of a large result\n", 12_000) + "the last line"

// ticketOwner is the result of the tool "owner" of the server "tickets".
const ticketOwner = "owner@example.com"

// identified is the result of the tool "caller" if its call has a token.
const identified = "the call has a token"

// rejectedText is a text that the model does not accept.
const rejectedText = "an unacceptable line"

// filteredText is a text that the model's content filter rejects.
const filteredText = "a filtered line"

// stalledText is all that the model sends of a response that it never finishes.
const stalledText = "Once up"

// offensiveText is like stalledText, but the content filter rejects a request that has it.
const offensiveText = "Dr@t it"

// reasonedText is a response with inline reasoning.
const reasonedText = "<think>Let me see.</think>It is decided."

// peers are a model (see respond), an A2A agent, the OAuth-protected MCP server "shop", the open MCP server "tickets",
// the MCP server "notes", whose login is optional, the MCP server "bank", which loses the responses of "wire", and a receiver of webhooks.
// The MCP servers "browser" and "mail" have sessions, "scanner" returns a large PDF, and "down" is unavailable.
// The MCP server "bench" has a tool for series, and one that returns its bound argument.
// The MCP server "crm" is described at [newCRM].
// The authorization server is stateless, so that it accepts the refresh token in the fixtures.
type peers struct {
	model   *mcptest.Model
	bank    *mcptest.Server
	browser *mcptest.Server
	mail    *mcptest.Server
	origin  string
	// release unblocks the tool "slow".
	release       chan struct{}
	slow, refunds atomic.Int64
	// While holdsBookings is set, the tool "book" sends on booking when it is called, and then waits to receive from it.
	holdsBookings atomic.Bool
	booking       chan struct{}
	// event is the body of the latest webhook. The receiver always fails, so each event stays in the outbox.
	event atomic.Pointer[string]
}

// startPeers serves at address, and issues and accepts only accessToken.
func startPeers(t *testing.T, address, accessToken string, extra ...mcptest.Tool) *peers {
	var listener net.Listener
	harness.WaitUntil(t, address+" to be free", func() bool {
		var err error
		listener, err = net.Listen("tcp", address)
		return err == nil
	})
	p := &peers{
		model:   mcptest.NewModel(t),
		origin:  "http://" + listener.Addr().String(),
		release: make(chan struct{}),
		booking: make(chan struct{}),
	}
	p.model.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		if gjson.GetBytes(request.Body, "model").Str == "clerk" {
			return respondAsClerk(request)
		}
		return respond(request)
	})
	tools := mcptest.NewServer(t, mcptest.Tools(append([]mcptest.Tool{
		{Name: "lookup", Description: "Looks up an order.", Call: p.call}, {Name: "refund", Call: p.call}, {Name: "slow", Call: p.call}, {Name: "large", Call: p.call},
	}, extra...)...))
	mux := http.NewServeMux()
	mux.Handle("/v1/", p.model) // stored reasoning goes back only to the URL that it came from
	mux.Handle("/agent/", peertest.Handler(func(context.Context, string) string { return peerResponse }))
	mux.Handle("/tickets", mcptest.NewServer(t, mcptest.Tools(
		mcptest.Tool{Name: "owner", Call: p.call},
		mcptest.Tool{Name: "grade", InputSchema: gradedSchema, Call: p.call},
		mcptest.Tool{Name: "assign", Call: p.call},
		mcptest.Tool{Name: "caller", Call: p.call},
	)))
	mux.Handle("/notes", mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "caller", Call: p.call}, mcptest.Tool{Name: "link", Call: p.call})))
	look := mcptest.Tool{Name: "look", Annotations: `{"readOnlyHint": true}`, Call: p.call}
	p.browser = mcptest.NewServer(t, mcptest.Legacy("2025-11-25"), mcptest.Tools(look))
	mux.Handle("/browser", p.browser)
	p.mail = newMailServer(t)
	mux.Handle("/mail", p.mail)
	mux.Handle("/scanner", newScanner(t))
	mux.HandleFunc("/down", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) })
	p.bank = mcptest.NewServer(t, mcptest.Tools(
		mcptest.Tool{Name: "pay", Call: p.call},
		mcptest.Tool{Name: "wire", Call: p.call},
		mcptest.Tool{Name: "audit", Annotations: `{"title": "Audit an account"}`, Call: p.call},
	))
	p.bank.On(mcptest.CallOf("wire"), mcptest.Close())
	mux.Handle("/bank", p.bank)
	mux.Handle("/bench", mcptest.NewServer(t, mcptest.Tools(
		mcptest.Tool{Name: "scrap", Annotations: `{"destructiveHint": true}`, Call: p.call},
		mcptest.Tool{Name: "whose", InputSchema: `{"type": "object", "properties": {"account": {"type": "string"}}}`, Call: p.call},
	)))
	mux.Handle("/crm", newCRM(t, p))
	mux.HandleFunc("/hook", func(w http.ResponseWriter, r *http.Request) {
		if body, err := io.ReadAll(r.Body); err == nil {
			p.event.Store(new(string(body)))
		}
		w.WriteHeader(http.StatusServiceUnavailable)
	})
	mux.HandleFunc("/register", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusCreated)
		fmt.Fprintf(w, `{"client_id": %q, "token_endpoint_auth_method": "none"}`, rand.Text())
	})
	mux.HandleFunc("/mcp", func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") == "Bearer "+accessToken || r.Header.Get("X-Api-Key") == apiKey {
			tools.ServeHTTP(w, r)
			return
		}
		w.Header().Set("WWW-Authenticate", "Bearer")
		w.WriteHeader(http.StatusUnauthorized)
	})
	for path, body := range map[string]string{
		"/.well-known/oauth-protected-resource/mcp":   fmt.Sprintf(`{"resource": "%[1]s/mcp", "authorization_servers": ["%[1]s"]}`, p.origin),
		"/.well-known/oauth-protected-resource/notes": fmt.Sprintf(`{"resource": "%[1]s/notes", "authorization_servers": ["%[1]s"]}`, p.origin),
		"/.well-known/oauth-authorization-server": fmt.Sprintf(`{"issuer": "%[1]s", "authorization_endpoint": "%[1]s/authorize",
			"token_endpoint": "%[1]s/token", "registration_endpoint": "%[1]s/register",
			"response_types_supported": ["code"], "code_challenge_methods_supported": ["S256"],
			"token_endpoint_auth_methods_supported": ["none"], "grant_types_supported": ["authorization_code", "refresh_token"]}`, p.origin),
		"/token": fmt.Sprintf(`{"access_token": %q, "token_type": "Bearer", "refresh_token": "refresh-token"}`, accessToken),
	} {
		mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			if path == "/token" && r.FormValue("code") != "granted" && r.FormValue("refresh_token") != "refresh-token" {
				http.Error(w, `{"error": "invalid_grant"}`, http.StatusBadRequest)
				return
			}
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprint(w, body)
		})
	}
	server := &http.Server{Handler: mux}
	go server.Serve(listener)
	t.Cleanup(func() { _ = server.Close() })
	return p
}

func (p *peers) call(ctx context.Context, call mcptest.Call) mcptest.Result {
	switch call.Tool {
	case "large":
		return mcptest.Text(largeResult)
	case "owner":
		return mcptest.Text(ticketOwner)
	case "whose":
		return mcptest.Text(gjson.GetBytes(call.Arguments, "account").Str)
	case "caller":
		if call.Token != "" {
			return mcptest.Text(identified)
		}
	case "link":
		return mcptest.Raw(`{"isError": true, "content": [{"type": "text", "text": "Please log in."}], ` +
			`"_meta": {"mcp/www_authenticate": ["Bearer error=\"invalid_token\""]}}`)
	case "refund":
		p.refunds.Add(1)
	case "slow":
		p.slow.Add(1)
		select {
		case <-p.release:
		case <-ctx.Done():
		}
	}
	return mcptest.Text(call.Tool + " done")
}

// nextEvent makes the undelivered webhook events due, and returns the first that arrives.
func (p *peers) nextEvent(db *database) string {
	p.event.Store(nil)
	harness.WaitUntil(db.t, "the next attempt to deliver the webhook", func() bool {
		_, _ = db.Exec(`UPDATE webhook_outbox SET due_at = 0`) // SQLite may be locked; the next round tries again
		return p.event.Load() != nil
	})
	return *p.event.Load()
}

func (p *peers) spec() string {
	return fmt.Sprintf(`name: support
model: {model: m}
mcp_servers: [{name: shop, url: "%[1]s/mcp", oauth: {grant: authorization_code, preregistered_client_id: psych, issuer: "%[1]s"}}]
`, p.origin)
}

// authorize completes the user's consent for the Spec "support", which stores a grant.
func (p *process) authorize() {
	p.t.Helper()
	p.consent("support")
}

// consent completes the user's consent to a Spec's server "shop", and returns the OAuth client that requested it.
// If the ID of a Run is given, the login is only for that Run.
func (p *process) consent(specName string, connectFor ...string) (clientID string) {
	p.t.Helper()
	server := "specs/" + specName + "/servers/shop/"
	flow := p.post(server+"authorize", "{}")
	page, err := url.Parse(flow.Get("page").Str)
	check(p.t, err)
	callback := url.Values{"code": {"granted"}, "state": {page.Query().Get("state")}}
	members := map[string]any{"proof": flow.Get("proof").Str, "query": callback.Encode()}
	if len(connectFor) > 0 { // older releases reject the field
		members["connect_for"] = connectFor
	}
	body, err := json.Marshal(members)
	check(p.t, err)
	p.post(server+"authorized", string(body))
	return page.Query().Get("client_id")
}

// respond is the model. The user's last message selects its response:
//
//	lookup                     calls that tool of the server "shop", and then repeats the result
//	helper {"task": "refund"}  does the same for any public name, with those arguments
//	3 times NAME ARGUMENTS     makes that call in three successive turns
//	say TEXT                   responds with the text
//	reason                     responds with reasonedText and a reasoning item
//	stall                      sends stalledText, and then nothing
//	offend                     does the same with offensiveText
//	halt                       responds with a provider's stop
//	delegate TASK, TASK        gives each task to the sub-agent "helper", in one turn
//	together TOOL, TOOL        calls those tools of the server "shop", in one turn
//	limited                    responds with status 429
//
// It rejects any request that includes rejectedText, filteredText or offensiveText.
func respond(request mcptest.ModelRequest) mcptest.ModelAnswer {
	if bytes.Contains(request.Body, []byte(rejectedText)) {
		return mcptest.ModelFailure(http.StatusBadRequest, "nope")
	}
	if bytes.Contains(request.Body, []byte(filteredText)) || bytes.Contains(request.Body, []byte(offensiveText)) {
		return mcptest.ModelPage(http.StatusBadRequest, "application/json", `{"error": {"code": "content_filter", "message": "filtered"}}`)
	}
	if gjson.GetBytes(request.Body, "tool_choice").Str == "none" && bytes.Contains(request.Body, []byte("crates_left")) {
		return mcptest.Say(depotReport)
	}
	var command string
	var results []string
	for _, message := range request.Messages {
		switch message.Role {
		case "user":
			command = cmp.Or(gjson.Get(message.Content, "0.text").Str, message.Content) // a message with an attachment is a list
			results = nil
		case "tool":
			results = append(results, message.Content)
		}
	}
	command, _, _ = strings.Cut(command, "\n") // attachments and context follow
	calls := 1
	if count, call, found := strings.Cut(command, " times "); found {
		calls, _ = strconv.Atoi(count)
		command = call
	}
	name, arguments, hasArguments := strings.Cut(command, " ")
	switch {
	case len(results) >= calls:
		return mcptest.Say(results[len(results)-1])
	case name == "say":
		return mcptest.Say(arguments)
	case name == "stall":
		return mcptest.Say(stalledText).IdlesAfter(2)
	case name == "offend":
		return mcptest.Say(offensiveText).IdlesAfter(2)
	case name == "halt":
		return mcptest.ModelPage(http.StatusForbidden, "application/json", `{"error": {"code": "misalignment_policy_violation"}}`)
	case name == "delegate":
		return delegateEach(strings.Split(arguments, ", "))
	case name == "together":
		return callEach(strings.Split(arguments, ", "))
	case name == "limited":
		return mcptest.ModelBusy(100)
	case name == "reason":
		delta := fmt.Sprintf(`{"content": %q, "reasoning_items": [{"type": "reasoning", "id": "rs_1", "encrypted_content": "sealed"}]}`, reasonedText)
		return mcptest.ModelEvents(`data: {"choices": [{"delta": ` + delta + `, "finish_reason": "stop"}]}` + "\n\ndata: [DONE]\n\n")
	case !hasArguments:
		name = "shop__" + command
		arguments = "{}"
	}
	return mcptest.Ask(mcptest.ModelCall{ID: fmt.Sprint("call", len(request.Messages)), Name: name, Arguments: arguments})
}

func delegateEach(tasks []string) mcptest.ModelAnswer {
	var calls []mcptest.ModelCall
	for i, task := range tasks {
		calls = append(calls, mcptest.ModelCall{ID: fmt.Sprint("task", i), Name: "helper", Arguments: fmt.Sprintf(`{"task": %q}`, task)})
	}
	return mcptest.Ask(calls...)
}

func callEach(tools []string) mcptest.ModelAnswer {
	var calls []mcptest.ModelCall
	for _, tool := range tools {
		calls = append(calls, mcptest.ModelCall{ID: tool, Name: "shop__" + tool, Arguments: "{}"})
	}
	return mcptest.Ask(calls...)
}
