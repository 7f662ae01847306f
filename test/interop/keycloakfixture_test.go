package interop_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/modelcontextprotocol/go-sdk/auth"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
)

const (
	keycloakGuide = "docs/guides/keycloak.md"
	ssoGuide      = "docs/guides/sso.md"
)

// realmServer is an MCP server that accepts only the realm's tokens for its own URL. Its tool "whoami" returns the
// user's name in the token.
type realmServer struct {
	url string

	mu sync.Mutex
	// isRevoked has an entry for each token that the server has accepted.
	isRevoked map[string]bool
}

func startRealmServer(t *testing.T, issuer string) *realmServer {
	mux := http.NewServeMux()
	listener := httptest.NewUnstartedServer(mux)
	origin := "http://" + listener.Listener.Addr().String()
	s := &realmServer{url: origin + "/mcp", isRevoked: map[string]bool{}}

	keys := oidc.NewRemoteKeySet(t.Context(), issuer+"/protocol/openid-connect/certs")
	verifier := oidc.NewVerifier(issuer, keys, &oidc.Config{ClientID: s.url})
	verify := func(ctx context.Context, raw string, _ *http.Request) (*auth.TokenInfo, error) {
		token, err := verifier.Verify(ctx, raw)
		if err != nil || !s.accept(raw) {
			return nil, auth.ErrInvalidToken
		}
		var claims struct {
			Name string `json:"preferred_username"`
		}
		if err := token.Claims(&claims); err != nil {
			return nil, err
		}
		return &auth.TokenInfo{UserID: claims.Name, Expiration: token.Expiry}, nil
	}

	server := mcp.NewServer(&mcp.Implementation{Name: "realm"}, nil)
	tool := &mcp.Tool{Name: "whoami", Annotations: &mcp.ToolAnnotations{ReadOnlyHint: true}}
	mcp.AddTool(server, tool, func(_ context.Context, call *mcp.CallToolRequest, _ struct{}) (*mcp.CallToolResult, any, error) {
		return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: call.Extra.TokenInfo.UserID}}}, nil, nil
	})
	handler := mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return server }, &mcp.StreamableHTTPOptions{Stateless: true})
	mux.Handle("/mcp", auth.RequireBearerToken(verify, &auth.RequireBearerTokenOptions{ResourceMetadataURL: origin + "/metadata"})(handler))
	mux.HandleFunc("/metadata", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"resource": %q, "authorization_servers": [%q]}`, s.url, issuer)
	})
	listener.Start()
	t.Cleanup(listener.Close)
	return s
}

func (s *realmServer) accept(token string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isRevoked[token] {
		return false
	}
	s.isRevoked[token] = false
	return true
}

// revokeTokens makes the server reject the tokens that it has seen, as if they had expired.
func (s *realmServer) revokeTokens() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for token := range s.isRevoked {
		s.isRevoked[token] = true
	}
}

// realmDeployment is two "runtime serve" processes that share their stores, with the settings that the guides give.
// Each Spec is the guide's Spec "hr" under another name, and has its own server and its own client at Keycloak:
//
//	hr        As in the guide.
//	wiki      The client lacks the audience mapper.
//	expenses  The client lacks the scope offline_access.
//	travel    Like expenses, but the configuration has omit_offline_access for its server.
//	reports   The grant is client_credentials.
type realmDeployment struct {
	keycloak keycloak
	servers  map[string]*realmServer
	// origins has the origin of each process. The first is the public URL of both.
	origins []string
}

func startRealmDeployment(t *testing.T, provider keycloak) *realmDeployment {
	d := &realmDeployment{keycloak: provider, servers: map[string]*realmServer{}}
	addresses := []netip.AddrPort{testenv.ReservePort(t, "127.0.0.1"), testenv.ReservePort(t, "127.0.0.1")}
	for _, address := range addresses {
		d.origins = append(d.origins, "http://"+address.String())
	}
	for _, name := range []string{"hr", "wiki", "expenses", "travel", "reports"} {
		d.servers[name] = startRealmServer(t, provider.issuer())
	}
	provider.createRealm(t, d.clients())

	directory := t.TempDir()
	must(t, os.Mkdir(filepath.Join(directory, "specs"), 0o700))
	write := func(name, content string) {
		must(t, os.WriteFile(filepath.Join(directory, name), []byte(content), 0o600))
	}
	secrets := fmt.Sprintf("'*': {'*': {tokens: %q}}\nacme:\n  '*':\n", oldTokenKey)
	for name := range d.servers {
		definition := d.guideBlock(t, "Protect a server", name)
		if name == "reports" {
			definition = strings.Replace(definition, "authorization_code", "client_credentials", 1)
		}
		write("specs/"+name+".yaml", definition)
		secrets += fmt.Sprintf("    %s-client-secret: secret-of-%[1]s\n", name)
	}
	write("secrets.yaml", secrets)
	write("runtime.yaml", d.configuration(t))
	for _, address := range addresses {
		listen(t, address, func() *exec.Cmd {
			command := exec.CommandContext(t.Context(), testenv.RuntimeBinary(t), "serve", "--config", filepath.Join(directory, "runtime.yaml"))
			command.Env = append(os.Environ(), "LISTEN="+address.String())
			return command
		})
	}
	return d
}

func (d *realmDeployment) console() string { return d.origins[0] + "/console/" }

// clients returns Keycloak's clients for the console and for the servers.
func (d *realmDeployment) clients() []object {
	clients := []object{{
		"clientId":        "psych-console",
		"publicClient":    true,
		"redirectUris":    []string{d.console()},
		"webOrigins":      []string{d.origins[0]},
		"protocolMappers": audienceMapper("psych"),
	}}
	for name, server := range d.servers {
		client := object{
			"clientId":        "psych-" + name,
			"secret":          "secret-of-" + name,
			"redirectUris":    []string{d.console()},
			"protocolMappers": audienceMapper(server.url),
		}
		switch name {
		case "wiki":
			delete(client, "protocolMappers")
		case "expenses", "travel":
			client["defaultClientScopes"] = []string{"basic", "profile"}
			client["optionalClientScopes"] = []string{}
		case "reports":
			client["serviceAccountsEnabled"] = true
		}
		clients = append(clients, client)
	}
	return clients
}

// guideBlock returns the YAML in a section of the guide, for the named server instead of "hr".
func (d *realmDeployment) guideBlock(t *testing.T, heading, server string) string {
	block := harness.Fenced(harness.ReadSection(t, keycloakGuide, heading), "yaml")[0]
	local := strings.NewReplacer("https://hr.example.com/mcp", d.servers[server].url, "https://id.example.com", d.keycloak.origin, "hr", server)
	return local.Replace(block)
}

const realmSettings = `
store: sqlite:psych.db
token_store: sqlite:tokens.db
specs: specs
secrets: {file: secrets.yaml, token_key: tokens}
egress: {allow_cidrs: [127.0.0.1/32], allow_http: true}
model: {base_url: %q}
`

// configuration returns the configuration of both processes. Its model calls the tool that the user's message names,
// and then repeats the result.
func (d *realmDeployment) configuration(t *testing.T) string {
	model := mcptest.NewModel(t)
	model.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		last := request.Messages[len(request.Messages)-1]
		if last.Role == "tool" {
			return mcptest.Say("You are " + last.Content)
		}
		return mcptest.Ask(mcptest.ModelCall{Name: last.Content, Arguments: "{}"})
	})
	guide := harness.ReadFile(t, ssoGuide)
	local := strings.NewReplacer("127.0.0.1:8080", "${LISTEN}", "https://agents.example.com", d.origins[0], "https://id.example.com", d.keycloak.origin)
	httpSection := local.Replace(harness.Fenced(guide, "yaml")[0])
	keycloakRow := regexp.MustCompile("(?m)^\\| \\[Keycloak\\].*`(console: [^`]+)`").FindStringSubmatch(guide)
	if keycloakRow == nil {
		t.Fatalf("%s has no console settings for Keycloak", ssoGuide)
	}
	httpSection += "    " + keycloakRow[1] + "\n"
	return fmt.Sprintf(realmSettings, model.URL()) + d.guideBlock(t, "How long a login lasts", "travel") + httpSection
}
