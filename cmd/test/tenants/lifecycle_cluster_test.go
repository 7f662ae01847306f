package tenants_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/mcptest"
)

// identityProvider returns an OIDC issuer, which rejects every POST, and a function that signs a token with the given
// members of a JSON object.
func identityProvider(t *testing.T) (issuer string, sign func(claims string) string) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(t, err)
	mux := http.NewServeMux()
	mux.HandleFunc("GET /", func(w http.ResponseWriter, r *http.Request) {
		_ = json.NewEncoder(w).Encode(map[string]any{
			"issuer": "http://" + r.Host, "jwks_uri": "http://" + r.Host + "/keys", "id_token_signing_alg_values_supported": []string{"ES256"},
			"keys": []jose.JSONWebKey{{Key: key.Public(), KeyID: "k", Use: "sig"}},
		})
	})
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: key, KeyID: "k"}}, nil)
	check(t, err)
	return server.URL, func(claims string) string {
		signed, err := signer.Sign(fmt.Appendf(nil, `{"iss":%q,"aud":"psych","exp":%d,%s}`, server.URL, time.Now().Add(time.Hour).Unix(), claims))
		check(t, err)
		token, err := signed.CompactSerialize()
		check(t, err)
		return token
	}
}

func TestCluster_OnboardExhaustBudgetAndErase(t *testing.T) {
	t.Parallel()
	s, postgres := newSite(t), postgrestest.Start(t)
	database := postgres.Database()
	s.env = append(s.env, "DATABASE_URL="+database)
	issuer, sign := identityProvider(t)
	oidcToken := sign(`"sub":"ann","tenant":"acme"`)
	s.configure(database, database, `  oidc: {issuer: "`+issuer+`", audiences: [psych]}
retention: {runs: 30d}
cluster: {node: "${NODE}", listen: "${HOST}:7701", lease: 5m, tls: {ca: certs/ca.pem, certificate: "certs/${NODE}.pem", key: "certs/${NODE}-key.pem"}}`)
	var nodes []*lifecycleNode
	for _, name := range []string{"n1", "n2", "n3"} {
		host := newHost()
		s.shell("runtime cluster init " + name + "=" + host)
		nodes = append(nodes, s.serve(host, name))
	}
	a, b, c := nodes[0].ready(), nodes[1].ready(), nodes[2].ready()

	// The webhook fails, so its events stay in the store.
	const policy = `{"webhooks":{"acme-private":{"url":%q,"credential":"signing"}},"budget":{"monthly":{"max_tokens":%d}}}`
	acme, globex := a.onboard("acme", fmt.Sprintf(policy, issuer, 1_000_000)), b.onboard("globex", "{}")
	c.want(201, "root", "PUT /v1/tenants/acme/secrets/signing", `{"value":"whsec_`+strings.Repeat("A", 32)+`"}`)
	for _, n := range nodes {
		n.want(200, oidcToken, "GET /v1/caller", "")
		n.complete(acme, "acme-private")
		n.complete(globex, "globex-private")
	}

	// One more model request fits into the budget.
	used := a.want(200, "root", "GET /v1/usage?tenant=acme&group_by=tenant", "").Get("usage.0.tokens").Int()
	b.want(200, "root", "PUT /v1/tenants/acme", fmt.Sprintf(policy, issuer, used+1), "*")
	for _, n := range nodes {
		harness.Eventually(t, "the budget is exhausted", func() bool { return strings.Contains(n.run(acme, "acme-private").Raw, "BudgetExceeded") })
	}

	export := c.want(200, "root", "GET /v1/tenants/acme/export", "").Raw
	lines := exportLines(t, export)
	for kind := range strings.FieldsSeq("tenant spec secret token audit grant usage webhook_event run record") {
		if len(lines[kind]) == 0 {
			t.Errorf("the export has no %s", kind)
		}
	}
	for _, hidden := range append(s.authority.Secrets(), "secret-value", "whsec_", acme, "globex") {
		if strings.Contains(export, hidden) {
			t.Errorf("the export contains %q", hidden)
		}
	}

	const pgDump = `pg_dump --inserts --data-only "$DATABASE_URL"`
	before := a.snapshot("globex")
	if used == 0 || !inDump(s.shell(pgDump), "acme-private") {
		t.Fatalf("the tenant used %d tokens, or is missing from the dump", used)
	}
	if status, text := b.send("root", "POST /v1/tenants/acme/erase", ""); status != 200 && status != 202 {
		t.Fatal(status, text)
	}
	c.waitForErasures()
	wantErased(t, s.shell(pgDump))
	if len(s.authority.Requests(mcptest.RevokeEndpoint)) == 0 {
		t.Error("the grant was not revoked")
	}
	if after := c.snapshot("globex"); after != before {
		t.Errorf("the other tenant changed from\n%s\nto\n%s", before, after)
	}
	for _, n := range nodes {
		n.want(401, acme, "GET /v1/runs", "")
		n.want(403, oidcToken, "GET /v1/runs", "")
		n.want(403, "file", "POST /mcp/agent", "{}")
		n.want(409, "root", "PUT /v1/tenants/acme", "{}")
		n.complete(globex, "globex-private")
		if connections := n.want(200, "root", "GET /v1/connections", "").Raw; strings.Contains(connections, `"acme"`) {
			t.Errorf("connections remain: %s", connections)
		}
	}
}

// wantErased checks that a dump names acme only to deny it and to record its erasure.
func wantErased(t *testing.T, dump string) {
	t.Helper()
	remainder := regexp.MustCompile(`admin_resources.*'acme', ?'(erased|purge|tenant)'|audit.*'tenant\.erase'`)
	for row := range strings.Lines(dump) {
		named := strings.Contains(row, "'acme'") || inDump(row, `"acme"`) || strings.Contains(strings.ToLower(row), "61636d65'")
		if inDump(row, "acme-private") || named && !remainder.MatchString(row) {
			t.Errorf("the dump contains %.300s", row)
		}
	}
	if !inDump(dump, "globex-private") {
		t.Error("the other tenant is missing from the dump")
	}
}
