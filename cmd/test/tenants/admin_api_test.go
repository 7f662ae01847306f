package tenants_test

import (
	"fmt"
	"io"
	"net/url"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
)

func TestAdministration_TwoProcessesOnSQLite(t *testing.T) {
	t.Parallel()
	onboardAndErase(t, "sqlite:psych.db", func(...string) {})
}

func TestAdministration_TwoProcessesOnPostgreSQL(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	database := server.Database()
	onboardAndErase(t, database, func(absent ...string) {
		dump := server.Dump(path.Base(database))
		for _, text := range absent {
			if inDump(dump, text) {
				t.Errorf("the database contains %q", text)
			}
		}
	})
}

func onboardAndErase(t *testing.T, store string, checkDump func(absent ...string)) {
	p := newPlatform(t, store)
	a, b := p.start(), p.start()
	a.want(201, "root", "PUT /v1/tenants/acme", "specs: [own*]\ndescribe: {crm: '${HOME} policy-text'}", "Content-Type", "application/yaml")
	token := a.want(201, "root", "POST /v1/tenants/acme/tokens", `{"name":"first-token","principal":"ann","roles":["admin"],"expires_in":"30d"}`).Get("token").Str
	if got := b.want(200, token, "GET /v1/tenants/acme", ""); got.Get("policy.describe.crm").Str != "${HOME} policy-text" {
		t.Errorf("policy = %s, want a literal", got.text)
	}
	b.want(404, token, "GET /v1/specs/support/tools", "")
	b.want(201, token, "PUT /v1/tenants/acme/secrets/crm%2Fkey", `{"value":"${HOME}\n"}`)
	b.want(201, token, "PUT /v1/tenants/acme/secrets/unused-name", `{"value":"secret-text"}`)
	b.want(201, token, "PUT /v1/specs/own-unused", p.spec("own-unused", ""))
	first := b.want(201, token, "PUT /v1/specs/own", p.spec("own", "crm/key"))
	a.eventually(200, token, "GET /v1/specs/own/tools")
	if _, records := a.run(token, "own"); !strings.Contains(records, `"outcome":"ok"`) || !slices.Contains(p.server.Tokens(), "${HOME}") {
		t.Errorf("the server received %q; records: %s", p.server.Tokens(), records)
	}
	checkDump("secret-text", token)

	a.want(428, token, "PUT /v1/specs/own", p.spec("own", ""))
	a.want(412, token, "PUT /v1/specs/own", p.spec("own", ""), "If-None-Match", "*")
	second := a.want(200, token, "PUT /v1/specs/own", p.spec("own", ""), "If-Match", first.etag)
	rollback := `{"version":` + first.Get("version").Raw + `}`
	b.want(412, token, "POST /v1/specs/own/rollback", rollback, "If-Match", first.etag)
	b.want(200, token, "POST /v1/specs/own/rollback", rollback, "If-Match", second.etag)
	v1, v2 := first.Get("version").Str, second.Get("version").Str
	a.wantPages(token, "/v1/specs/own/versions", "versions.#.version", v1, v2, v1)
	a.wantPages(token, "/v1/specs", "specs.#.name", "own", "own-unused")
	a.wantPages(token, "/v1/tenants/acme/secrets", "secrets.#.name", "crm/key", "unused-name")
	a.wantPages("root", "/v1/tenants", "tenants.#.source", "store", "file")
	a.wantPages(token, "/v1/audit", "records.#.action", "spec.rollback", "spec.put", "spec.put", "spec.put", "secret.put", "secret.put", "token.create", "tenant.put")

	raceWrites(t, a.runtime.Admin(), b.runtime.Admin())
	a.want(200, "admin", "DELETE /v1/tenants/acme/tokens/first-token", "")
	a.want(401, token, "GET /v1/caller", "")
	b.eventually(401, token, "GET /v1/caller")

	check(t, a.runtime.Admin().EraseTenant(t.Context(), "acme"))
	b.eventually(403, "owner", "GET /v1/caller")
	p.start().want(403, "owner", "GET /v1/caller", "")
	b.want(409, "root", "PUT /v1/tenants/acme", "{}")
	b.want(200, "outsider", "GET /v1/specs/support/tools", "")
	checkDump("first-token", "unused-name", "own-unused")
}

// raceWrites checks that one of several writes with the same ETag wins, and that unrelated writes
// all succeed.
func raceWrites(t *testing.T, clients ...admin.Client) {
	tenant, err := clients[0].PutTenant(t.Context(), "raced", []byte("{}"), "")
	check(t, err)
	var writers sync.WaitGroup
	var won atomic.Int32
	for _, client := range slices.Repeat(clients, 3) {
		writers.Go(func() {
			if _, err := client.PutTenant(t.Context(), "raced", []byte("specs: []"), tenant.ETag); err == nil {
				won.Add(1)
			}
			if _, _, err := client.CreateToken(t.Context(), "raced", admin.Token{Principal: "bot"}); err != nil {
				t.Error(err)
			}
		})
	}
	writers.Wait()
	if records, _, err := clients[0].Audit(t.Context(), "raced", admin.Page{}); won.Load() != 1 || len(records) != 8 {
		t.Errorf("%d writes won, with %d audit records (%v); want 1 and 8", won.Load(), len(records), err)
	}
}

func (n *adminNode) wantPages(token, path, field string, want ...string) {
	n.t.Helper()
	var got []string
	for after := ""; after != "" || got == nil; {
		page := n.want(200, token, "GET "+path+"?limit=1&after="+url.QueryEscape(after), "")
		got, after = append(got, page.Get(field+"|0").Str), page.Get("next").Str
	}
	if !slices.Equal(got, want) {
		n.t.Errorf("%s = %q, want %q", path, got, want)
	}
}

func TestAdministration_RejectedWritesChangeNothing(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.want(201, "root", "PUT /v1/tenants/acme", `{"budget":{"daily":{"max_tokens":10}},"servers":{"erp":"https://erp.example/mcp"}}`)
	n.want(201, "root", "PUT /v1/specs/common", n.spec("common", ""))
	n.want(201, "root", "PUT /v1/tenants/acme/secrets/provided", `{"value":"operator-value"}`)
	n.want(201, "root", "POST /v1/tenants/acme/tokens", `{"name":"ops","principal":"ops","roles":["operator"]}`)
	version := n.want(201, "root", "PUT /v1/specs/s?tenant=acme", n.spec("s", "shared")).Get("version").Raw
	before := n.want(200, "root", "GET /v1/audit", "").text
	const tenant, tokens, spec = "PUT /v1/tenants/acme", "POST /v1/tenants/acme/tokens", `{"name":"s","model":{"model":"m"},`
	for _, c := range []struct {
		status                      int
		token, route, body, mention string
	}{
		{400, "root", tenant, `{"alow":{}}`, "alow"},
		{400, "root", tenant, `{"specs":null}`, "specs"},
		{400, "root", tenant, ``, "empty"},
		{400, "root", tenant, `null`, "mapping"},
		{400, "root", tenant, `{"allow":{"crm":["a*b"]}}`, "allow.crm[0]"},
		{400, "root", tenant, `{"egress":{"deny_hosts":["a b"]}}`, "egress.deny_hosts"},
		{400, "root", tenant, `{"models":["other"]}`, "models[0]"},
		{400, "root", tenant, `{"models":{"m":{"base_url":"https://m.example"}}}`, "models"},
		{400, "root", tenant, `{"launchers":{"l":{"command":["true"]}}}`, "launchers"},
		{400, "root", tenant, `{"budget":{"daily":{"max_cost":-1}}}`, "budget.daily.max_cost"},
		{400, "root", "PUT /v1/tenants/a%00", `{}`, "tenant"},
		{400, "root", "PUT /v1/tenants/a%2Fb", `{}`, "tenant"},
		{400, "root", "PUT /v1/tenants/*/secrets/token-key", `{"value":"x"}`, "process"},
		{400, "root", tenant + "/secrets/k", `{"value":{"env":"HOME"}}`, "value"},
		{400, "root", tenant + "/secrets/k", `{"value":""}`, "value"},
		{400, "root", tenant + "/secrets/k?principal=", `{"value":"x"}`, "principal"},
		{400, "root", tokens, `{}`, "principal"},
		{400, "root", tokens, `{"principal":"p","roles":["owner"]}`, "roles[0]"},
		{400, "root", tokens, `{"principal":"p","expires_in":"0s"}`, "expires_in"},
		{400, "root", tokens, `{"principal":"p","expires_at":"2001-01-01T00:00:00Z"}`, "expires_at"},
		{400, "root", "PUT /v1/specs/s?tennant=acme", n.spec("s", ""), "tennant"},
		{400, "root", "PUT /v1/specs/s", n.spec("other", ""), "name"},
		{400, "root", "PUT /v1/specs/s", spec + `"mcp_servers":[{"name":"a","url":"ftp://a.example"}]}`, "mcp_servers[0].url"},
		{400, "root", "PUT /v1/specs/s", spec + `"mcp_servers":[{"name":"a","transport":"stdio","launcher":"l"}]}`, "mcp_servers[0].launcher"},
		{400, "root", "PUT /v1/specs/s", `{"name":"s","model":{"model":"m","endpoint":"other"}}`, "model.endpoint"},
		{400, "root", "POST /v1/specs/common/rollback", `{"version":` + version + `}`, "version"},
		{400, "root", "GET /v1/audit?limit=1001", "", "limit"},

		{409, "root", "PUT /v1/tenants/fixed", `{}`, "read-only"},
		{409, "root", "DELETE /v1/tenants/fixed", ``, "read-only"},
		{409, "root", "PUT /v1/specs/support", n.spec("support", ""), "read-only"},
		{409, "root", "DELETE /v1/specs/support", ``, "read-only"},
		{409, "root", tenant + "/secrets/shared?principal=owner", `{"value":"x"}`, "read-only"},
		{409, "root", "DELETE /v1/tenants/acme/secrets/shared", ``, "read-only"},
		{409, "root", "DELETE /v1/tenants/*", ``, "unlisted"},

		{403, "admin", tenant, `{}`, "budget.daily.max_tokens"},
		{403, "outsider", "PUT /v1/tenants/globex", `{"specs":[]}`, "creating"},
		{403, "admin", tokens, `{"principal":"p","roles":["approver"]}`, "approver"},
		{400, "admin", tokens, `{"principal":"p","tenant":"ops"}`, "tenant"},
		{409, "admin", tokens, `{"principal":"p","name":"ops"}`, "name"},
		{403, "admin", "DELETE /v1/tenants/acme/tokens/ops", ``, "operator"},
		{409, "admin", "PUT /v1/specs/common", n.spec("common", ""), "platform"},
		{409, "admin", "PUT /v1/specs/support", n.spec("support", ""), "read-only"},
		{404, "admin", "DELETE /v1/specs/common", ``, "common"},
		{403, "admin", "PUT /v1/specs/s", n.spec("s", "token-key"), "token-key"},
		{403, "admin", "PUT /v1/specs/s", n.spec("s", "shared"), "shared"},
		{403, "admin", "PUT /v1/specs/s", spec + `"mcp_servers":[{"name":"a","url":"https://a.example","headers":{"X-Key":{"credential":"provided"}}}]}`, "provided"},
		{403, "admin", "POST /v1/specs/s/rollback", `{"version":` + version + `}`, "shared"},
		{403, "admin", "PUT /v1/specs/s", spec + `"tools":["host"]}`, "tools"},
		{403, "admin", "PUT /v1/specs/s", spec + `"mcp_servers":[{"name":"a","url":"https://erp.example/mcp"}]}`, "erp"},
	} {
		if got := n.send(c.token, c.route, c.body, anyETag...); got.status != c.status || !strings.Contains(got.Get("error.message").Str, c.mention) {
			t.Errorf("%s %s: got %d %s, want %d and %q", c.route, c.body, got.status, got.text, c.status, c.mention)
		}
	}
	if after := n.want(200, "root", "GET /v1/audit", "").text; after != before {
		t.Errorf("the audit log changed: %s", after)
	}
}

func TestTenantSpec_ReceivesOperatorSecretOnlyIfBound(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	// For one principal, the secrets file has an entry of the same name.
	n.want(201, "admin", "PUT /v1/tenants/acme/secrets/personal", `{"value":"tenant-value"}`)
	n.want(201, "admin", "PUT /v1/specs/own", n.spec("own", "personal"))
	n.want(201, "outsider", "PUT /v1/specs/own", `{"name":"own","model":{"model":"m"}}`)
	n.want(200, "owner", "POST /mcp/own", listTools)
	if got := n.want(200, "outsider", "POST /mcp/own", listTools); strings.Contains(got.text, "whoami") {
		t.Errorf("another tenant's Spec was served: %s", got.text)
	}
	_, records := n.run("peer", "own")
	if got := n.server.Tokens(); slices.Contains(got, "operator-value") || !slices.Contains(got, "tenant-value") || !strings.Contains(records, "belongs to the operator") {
		t.Fatalf("the server received %q; records: %s", got, records)
	}
	n.want(201, "root", "PUT /v1/tenants/acme", fmt.Sprintf(`{"credentials":{"personal":[%q]}}`, n.server.URL()))
	if n.run("peer", "own"); !slices.Contains(n.server.Tokens(), "operator-value") {
		t.Error("the bound secret was not sent")
	}
}

func TestDeleteTenant_DeniesAccessAndInvalidatesTokensAndSpecs(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.want(201, "root", "PUT /v1/tenants/acme", `{"egress":{"deny_hosts":["127.0.0.1"]}}`)
	token := n.want(201, "admin", "POST /v1/tenants/acme/tokens", `{"principal":"bot"}`).Get("token").Str
	n.want(201, "admin", "PUT /v1/specs/own", n.spec("own", ""))
	check(t, n.runtime.SetTenants(nil))
	if _, records := n.run(token, "own"); !strings.Contains(records, "EgressDenied") {
		t.Errorf("a reload dropped the stored policy: %s", records)
	}
	n.want(200, "root", "DELETE /v1/tenants/acme", "", anyETag...)
	n.want(403, "admin", "GET /v1/specs", "")
	n.want(201, "root", "PUT /v1/tenants/acme?restore=true", `{}`)
	n.want(401, token, "GET /v1/specs", "")
	n.want(404, "admin", "GET /v1/specs/own/versions", "")
}

func TestRevokeToken_ClosesItsStreams(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	token := n.want(201, "admin", "POST /v1/tenants/acme/tokens", `{"name":"t","principal":"bot"}`).Get("token").Str
	check(t, n.runtime.Reload(nil, approval.Rules{Always: []string{"crm__whoami"}}, harness.Loopback))
	id := n.want(202, token, "POST /v1/runs", `{"spec":"support","input":"crm__whoami"}`).Get("run_id").Str
	stream := n.open(token, "GET /v1/runs/"+id+"/records", "", "Accept", "text/event-stream")
	defer stream.Body.Close()
	if got := stream.Header.Get("Content-Type"); !strings.HasPrefix(got, "text/event-stream") {
		t.Fatalf("Content-Type = %q", got)
	}
	var closed atomic.Bool
	go func() {
		io.Copy(io.Discard, stream.Body)
		closed.Store(true)
	}()
	n.want(200, "admin", "DELETE /v1/tenants/acme/tokens/t", "")
	harness.Eventually(t, "the stream closes", closed.Load)
}
