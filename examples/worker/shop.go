package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"time"

	"github.com/modelcontextprotocol/go-sdk/auth"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/secret"
)

const tokenLifetime = time.Hour

// account is what the shop knows about one of its customers.
type account struct {
	clientSecret string
	orderStatus  string
}

// accounts holds the shop's customers, by tenant.
var accounts = map[string]account{
	"acme":   {clientSecret: rand.Text(), orderStatus: "has shipped"},
	"globex": {clientSecret: rand.Text(), orderStatus: "is being packed"},
}

// vault stands in for your store of secrets. Package secret can also read them from a file or the environment.
type vault struct{ identities secret.Identities }

func newVault() vault { return vault{identities: secret.NewIdentities(secret.Text{})} }

// Resolve implements [secret.Resolver].
func (v vault) Resolve(_ context.Context, scope psych.Scope, name string) (secret.Credential, error) {
	customer, known := accounts[scope.Tenant]
	if !known || name != "shop-secret" {
		return secret.Credential{}, failure.New(failure.KindCredentialNotFound, fmt.Sprintf("%s has no secret %s", scope, name), nil)
	}
	return v.identities.Of(customer.clientSecret), nil
}

// startShop serves an MCP server and the issuer of its tokens on loopback.
func startShop() *httptest.Server {
	mux := http.NewServeMux()
	listener := httptest.NewServer(mux)
	origin := listener.URL

	tokens := &issuer{issued: map[string]*auth.TokenInfo{}}
	mux.HandleFunc("POST /token", tokens.issue)
	mux.HandleFunc("GET /.well-known/oauth-authorization-server", func(w http.ResponseWriter, _ *http.Request) {
		writeJSON(w, http.StatusOK, map[string]any{
			"issuer":                                origin,
			"token_endpoint":                        origin + "/token",
			"grant_types_supported":                 []string{"client_credentials"},
			"token_endpoint_auth_methods_supported": []string{"client_secret_basic"},
		})
	})

	const metadataPath = "/.well-known/oauth-protected-resource/mcp"
	mux.HandleFunc("GET "+metadataPath, func(w http.ResponseWriter, _ *http.Request) {
		writeJSON(w, http.StatusOK, map[string]any{"resource": origin + "/mcp", "authorization_servers": []string{origin}})
	})
	server := mcp.NewServer(&mcp.Implementation{Name: "shop", Version: "1"}, nil)
	mcp.AddTool(server, &mcp.Tool{
		Name:        "find_order",
		Description: "Look up an order.",
		Annotations: &mcp.ToolAnnotations{ReadOnlyHint: true}, // any other tool needs approval by default
	}, findOrder)
	handler := mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return server }, &mcp.StreamableHTTPOptions{Stateless: true})
	requireToken := auth.RequireBearerToken(tokens.verify, &auth.RequireBearerTokenOptions{ResourceMetadataURL: origin + metadataPath})
	mux.Handle("/mcp", requireToken(handler))
	return listener
}

type query struct {
	Order int `json:"order" jsonschema:"the order number"`
}

// findOrder learns the tenant only from the request's token, so the model cannot choose another one.
func findOrder(_ context.Context, request *mcp.CallToolRequest, in query) (*mcp.CallToolResult, any, error) {
	tenant := request.Extra.TokenInfo.UserID
	text := fmt.Sprintf("Order %d of %s %s.", in.Order, tenant, accounts[tenant].orderStatus)
	return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: text}}}, nil, nil
}

// issuer is a minimal OAuth authorization server, for the client credentials grant.
type issuer struct {
	mu     sync.Mutex
	issued map[string]*auth.TokenInfo
}

func (i *issuer) issue(w http.ResponseWriter, r *http.Request) {
	i.mu.Lock()
	defer i.mu.Unlock()
	_, clientSecret, _ := r.BasicAuth()
	for tenant, customer := range accounts {
		if customer.clientSecret != clientSecret {
			continue
		}
		token := rand.Text()
		i.issued[token] = &auth.TokenInfo{UserID: tenant, Expiration: time.Now().Add(tokenLifetime)}
		writeJSON(w, http.StatusOK, map[string]any{"access_token": token, "token_type": "Bearer", "expires_in": tokenLifetime.Seconds()})
		return
	}
	writeJSON(w, http.StatusUnauthorized, map[string]any{"error": "invalid_client"})
}

func (i *issuer) verify(_ context.Context, token string, _ *http.Request) (*auth.TokenInfo, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	info, known := i.issued[token]
	if !known {
		return nil, auth.ErrInvalidToken
	}
	return info, nil
}

func writeJSON(w http.ResponseWriter, status int, body map[string]any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // fails only if the client has disconnected
}
