package compat_test

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/tidwall/gjson"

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

// peers are a model, an A2A agent and an OAuth-protected MCP server. The model calls the tool that the
// user's message names and then repeats the result. The message is a tool of the server, as in
// "lookup", or any public name with arguments, as in `helper {"task": "refund"}`. The authorization
// server is stateless, so that it accepts the refresh token in the fixtures.
type peers struct {
	model  *mcptest.Model
	origin string
	// release unblocks the tool "slow".
	release       chan struct{}
	slow, refunds atomic.Int64
}

// startPeers serves at address, and issues and accepts only accessToken.
func startPeers(t *testing.T, address, accessToken string, extra ...mcptest.Tool) *peers {
	var listener net.Listener
	eventually(t, address+" to be free", func() bool {
		var err error
		listener, err = net.Listen("tcp", address)
		return err == nil
	})
	p := &peers{model: mcptest.NewModel(t), origin: "http://" + listener.Addr().String(), release: make(chan struct{})}
	p.model.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		last := request.Messages[len(request.Messages)-1]
		if last.Role == "tool" {
			return mcptest.Say(last.Content)
		}
		tool := cmp.Or(gjson.Get(last.Content, "0.text").Str, last.Content) // a message with an attachment is a list
		tool, _, _ = strings.Cut(tool, "\n\n<context")
		name, arguments, found := strings.Cut(tool, " ")
		if !found {
			name, arguments = "shop__"+tool, "{}"
		}
		return mcptest.Ask(mcptest.ModelCall{ID: fmt.Sprint("call", len(request.Messages)), Name: name, Arguments: arguments})
	})
	tools := mcptest.NewServer(t, mcptest.Tools(append([]mcptest.Tool{
		{Name: "lookup", Description: "Looks up an order.", Call: p.call}, {Name: "refund", Call: p.call}, {Name: "slow", Call: p.call}, {Name: "large", Call: p.call},
	}, extra...)...))
	mux := http.NewServeMux()
	mux.Handle("/agent/", peertest.Handler(func(context.Context, string) string { return peerResponse }))
	mux.HandleFunc("/mcp", func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") == "Bearer "+accessToken || r.Header.Get("X-Api-Key") == apiKey {
			tools.ServeHTTP(w, r)
			return
		}
		w.Header().Set("WWW-Authenticate", "Bearer")
		w.WriteHeader(http.StatusUnauthorized)
	})
	for path, body := range map[string]string{
		"/.well-known/oauth-protected-resource/mcp": fmt.Sprintf(`{"resource": "%[1]s/mcp", "authorization_servers": ["%[1]s"]}`, p.origin),
		"/.well-known/oauth-authorization-server": fmt.Sprintf(`{"issuer": "%[1]s", "authorization_endpoint": "%[1]s/authorize",
			"token_endpoint": "%[1]s/token", "response_types_supported": ["code"], "code_challenge_methods_supported": ["S256"],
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

func (p *peers) spec() string {
	return fmt.Sprintf(`name: support
model: {model: m}
mcp_servers: [{name: shop, url: "%[1]s/mcp", oauth: {grant: authorization_code, preregistered_client_id: psych, issuer: "%[1]s"}}]
`, p.origin)
}

// authorize completes the user's consent, which stores a grant.
func (p *process) authorize() {
	p.t.Helper()
	flow := p.post("specs/support/servers/shop/authorize", "{}")
	page, err := url.Parse(flow.Get("page").Str)
	check(p.t, err)
	callback := url.Values{"code": {"granted"}, "state": {page.Query().Get("state")}}
	p.post("specs/support/servers/shop/authorized", fmt.Sprintf(`{"proof": %q, "query": %q}`, flow.Get("proof").Str, callback.Encode()))
}
