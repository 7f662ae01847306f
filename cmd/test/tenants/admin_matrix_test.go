package tenants_test

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
)

// statuses holds the expected HTTP status for an anonymous request, followed by one for each entry of
// [callers]. The requested resources belong to acme/owner.
type statuses [11]int

// yes stands for the status of a permitted request.
const yes = 0

// Columns: anonymous, owner, peer, approver, admin, outsider, wildcard, operator, root, erased, namesake.
var (
	public           = statuses{yes, yes, yes, yes, yes, yes, yes, yes, yes, yes, yes}
	anyCaller        = statuses{401, yes, yes, yes, yes, yes, yes, yes, yes, 403, yes}
	tenantMembers    = statuses{401, yes, yes, yes, yes, 404, 404, 404, 404, 403, 404}
	cardReaders      = statuses{yes, yes, yes, yes, yes, 404, 404, 404, 404, 403, 404}
	viewers          = statuses{401, yes, 404, yes, 404, 404, 404, yes, yes, 403, 404}
	ownerOnly        = statuses{401, yes, 404, 403, 404, 404, 404, 403, 403, 403, 404}
	ownerOrOperator  = statuses{401, yes, 404, 403, 404, 404, 404, yes, yes, 403, 404}
	ownerOrAdmin     = statuses{401, yes, 404, 403, yes, 404, 404, 403, yes, 403, 404}
	ownerOrApprover  = statuses{401, yes, 404, yes, 404, 404, 404, 403, yes, 403, 404}
	ownMemory        = statuses{401, yes, 404, 404, 404, 404, 404, 404, 404, 403, 404}
	scheduleReaders  = statuses{401, yes, 404, yes, yes, 404, 404, yes, yes, 403, 404}
	scheduleOwner    = statuses{401, yes, 404, 403, 403, 404, 404, 403, 403, 403, 404}
	usageReaders     = statuses{401, 403, 403, yes, yes, 403, 403, yes, yes, 403, 403}
	budgetReaders    = statuses{401, 403, 403, 403, yes, 403, 403, yes, yes, 403, 403}
	contentSearchers = statuses{401, yes, yes, yes, 403, yes, 403, yes, yes, 403, yes}
	operators        = statuses{401, 403, 403, 403, 403, 403, 403, yes, yes, 403, 403}
	anyAdmin         = statuses{401, 403, 403, 403, yes, yes, 404, yes, yes, 403, 403}
	adminRead        = statuses{401, 403, 403, 403, yes, 404, 404, yes, yes, 403, 403}
	adminWrite       = statuses{401, 403, 403, 403, yes, 403, 403, 403, yes, 403, 403}
	platformRead     = statuses{401, 403, 403, 403, 404, 404, 404, yes, yes, 403, 403}
	platformWrite    = statuses{401, 403, 403, 403, 403, 403, 403, 403, yes, 403, 403}
)

const newSchedule = `{"spec":"{spec}","input":"crm__whoami","cron":"0 0 29 2 *"}`

// matrix lists the requests, which are sent in order. The Run has finished, so a decision, cancellation or
// retry fails even if it passes authorization. A request for consent also fails, because the MCP server does
// not use consent.
var matrix = []struct {
	pattern string
	want    statuses
	// permitted is the status of a permitted request, by default 200. The request field defaults to the
	// pattern, and body defaults to an empty object.
	permitted     int
	request, body string
	// unconditional omits If-Match, as does a permitted status of 201.
	unconditional bool
}{
	{pattern: "GET /healthz", want: public},
	{pattern: "GET /readyz", want: public},
	{pattern: "GET /v1/openapi.yaml", want: public},
	{pattern: "GET /console/", want: public},
	{pattern: "GET /{$}", want: public, request: "GET /", permitted: 302},
	{pattern: "/v1/", want: public, request: "GET /v1/unknown", permitted: 404},
	{pattern: "/.well-known/oauth-protected-resource/mcp/{spec}", want: public, request: "GET /.well-known/oauth-protected-resource/mcp/{spec}"},
	{pattern: "/mcp/{spec}", want: tenantMembers, request: "POST /mcp/{spec}", body: listTools},
	{pattern: "/mcp/{spec}", want: anyCaller, request: "POST /mcp/support", body: listTools},
	// Package agentclients has the matrices of the A2A and MCP methods.
	{pattern: "/.well-known/oauth-protected-resource/mcp/{spec}/agent", want: public, request: "GET /.well-known/oauth-protected-resource/mcp/{spec}/agent"},
	{pattern: "/mcp/{spec}/agent", want: tenantMembers, request: "POST /mcp/{spec}/agent", body: listTools},
	{pattern: "POST /a2a/{spec}", want: tenantMembers, body: `{"jsonrpc":"2.0","id":1,"method":"ListTasks"}`},
	{pattern: "GET /a2a/{spec}", want: cardReaders},
	{pattern: "GET /a2a/{spec}/.well-known/agent-card.json", want: cardReaders},
	{pattern: "GET /metrics", want: operators},
	{pattern: "GET /v1/caller", want: anyCaller},
	{pattern: "GET /v1/names", want: anyCaller},
	{pattern: "GET /v1/warnings", want: anyCaller},
	{pattern: "GET /v1/stats", want: anyCaller},
	{pattern: "GET /v1/stats", want: anyCaller, request: "GET /v1/stats?group_by=principal"},
	{pattern: "GET /v1/stats", want: contentSearchers, request: "GET /v1/stats?group_by=principal&q=secret"},
	{pattern: "GET /v1/stats", want: contentSearchers, request: "GET /v1/stats?group_by=principal&metadata.ticket=7"},
	{pattern: "GET /v1/usage", want: usageReaders, request: "GET /v1/usage?tenant=acme"},
	{pattern: "GET /v1/budget", want: anyCaller},
	{pattern: "GET /v1/budget", want: budgetReaders, request: "GET /v1/budget?tenant=acme&principal=another"},
	{pattern: "GET /v1/totals", want: anyCaller},
	{pattern: "GET /v1/totals", want: budgetReaders, request: "GET /v1/totals?tenant=acme&principal=another"},
	{pattern: "POST /v1/totals/correct", want: operators, permitted: 404, body: `{"tenant":"acme","rule":"r","period":"2026-01","difference":-1}`},

	{pattern: "GET /v1/specs", want: anyCaller},
	{pattern: "GET /v1/specs/{spec}/tools", want: tenantMembers},
	{pattern: "POST /v1/specs/{spec}/servers/{server}/probe", want: tenantMembers},
	{pattern: "POST /v1/specs/{spec}/servers/{server}/authorize", want: tenantMembers, permitted: 400},
	{pattern: "POST /v1/specs/{spec}/servers/{server}/authorized", want: tenantMembers, permitted: 400},
	{pattern: "GET /v1/connections", want: anyCaller},
	{pattern: "POST /v1/connections/{connection}/refresh", want: ownerOrOperator},
	{pattern: "POST /v1/connections/{connection}/reconnect", want: ownerOrOperator},
	{pattern: "POST /v1/connections/{connection}/disconnect", want: ownerOrOperator},
	{pattern: "GET /v1/grants", want: anyCaller},
	{pattern: "POST /v1/grants/{grant}/disconnect", want: ownerOrOperator},

	{pattern: "GET /v1/runs", want: anyCaller},
	{pattern: "GET /v1/conversations", want: anyCaller},
	{pattern: "GET /v1/conversations/{conversation}", want: viewers},
	{pattern: "GET /v1/conversations/{conversation}/messages", want: viewers},
	{pattern: "POST /v1/conversations/{conversation}/messages", want: ownerOnly, permitted: 202, body: `{"input":"crm__whoami"}`},
	{pattern: "PUT /v1/conversations/{conversation}/title", want: ownerOnly, body: `{"title":"Refunds"}`, unconditional: true},
	{pattern: "GET /v1/specs/{spec}/ai-sdk/{thread}/messages", want: tenantMembers},
	{pattern: "GET /v1/specs/{spec}/ag-ui/{thread}/messages", want: tenantMembers},
	{pattern: "POST /v1/specs/{spec}/threads/{thread}/cancel", want: tenantMembers},
	{pattern: "GET /v1/runs/{run}", want: viewers},
	{pattern: "GET /v1/runs/{run}/records", want: viewers},
	{pattern: "GET /v1/runs/{run}/events", want: viewers},
	{pattern: "GET /v1/runs/{run}/parts/{digest}", want: viewers},
	{pattern: "GET /v1/runs/{run}/files/{path...}", want: viewers, request: "GET /v1/runs/{filed}/files/notes.txt"},
	{pattern: "GET /v1/runs/{run}/turns/{n}/request", want: viewers, request: "GET /v1/runs/{run}/turns/1/request"},
	{pattern: "GET /v1/runs/{run}/case", want: viewers},
	{pattern: "POST /v1/runs/{run}/feedback", want: viewers, body: `{"score":1}`},
	{pattern: "GET /v1/runs/{run}/feedback", want: viewers},
	{pattern: "DELETE /v1/runs/{run}/feedback", want: viewers},
	{pattern: "DELETE /v1/runs/{run}/series", want: viewers},
	// Whether the owner may approve depends on the wait, which this Run lacks. They may only confirm their own repeat.
	{pattern: "POST /v1/runs/{run}/approve", want: ownerOrApprover, permitted: 409},
	{pattern: "POST /v1/runs/{run}/deny", want: viewers, permitted: 409},
	{pattern: "POST /v1/runs/{run}/answer", want: viewers, permitted: 409, body: `{"decline":true}`},
	{pattern: "POST /v1/runs/{run}/claim", want: ownerOnly, permitted: 409, body: `{"call_id":"c","claimant":"a-claimant-of-this-test"}`},
	{pattern: "POST /v1/runs/{run}/result", want: ownerOnly, permitted: 409, body: `{"call_id":"c","claimant":"a-claimant-of-this-test","outcome":"ok"}`},
	{pattern: "POST /v1/runs/{run}/cancel", want: viewers, permitted: 409},
	{pattern: "POST /v1/runs/{run}/retry", want: ownerOrOperator, permitted: 409},
	{pattern: "POST /v1/runs/{run}/follow-up", want: ownerOnly, permitted: 202, body: `{"input":"crm__whoami"}`},
	{pattern: "DELETE /v1/runs/{run}", want: ownerOrAdmin},
	{pattern: "DELETE /v1/conversations/{conversation}", want: ownerOrAdmin},
	{pattern: "POST /v1/runs", want: tenantMembers, permitted: 202, body: `{"spec":"{spec}","input":"crm__whoami"}`},

	// Each caller sees only its own memory, and only the owner has this file.
	{pattern: "GET /v1/memory", want: anyCaller},
	{pattern: "GET /v1/memory/{memory}", want: anyCaller},
	{pattern: "GET /v1/memory/{memory}/{path...}", want: ownMemory, request: "GET /v1/memory/{memory}/MEMORY.md"},
	{pattern: "DELETE /v1/memory/{memory}/{path...}", want: ownMemory, request: "DELETE /v1/memory/{memory}/MEMORY.md", unconditional: true},
	{pattern: "PUT /v1/memory/{memory}/{path...}", want: anyCaller, request: "PUT /v1/memory/{memory}/other.md", unconditional: true},

	{pattern: "GET /v1/schedules", want: anyCaller},
	{pattern: "GET /v1/schedules/{schedule}", want: scheduleReaders},
	{pattern: "PUT /v1/schedules/{schedule}", want: scheduleOwner, body: newSchedule},
	{pattern: "POST /v1/schedules/{schedule}/pause", want: ownerOrAdmin},
	{pattern: "POST /v1/schedules/{schedule}/resume", want: scheduleOwner},
	{pattern: "POST /v1/schedules/{schedule}/run", want: scheduleOwner, permitted: 202},
	{pattern: "DELETE /v1/schedules/{schedule}", want: ownerOrAdmin},
	{pattern: "POST /v1/schedules", want: tenantMembers, permitted: 201, body: newSchedule},

	{pattern: "GET /v1/models", want: anyCaller},
	{pattern: "GET /v1/models/{spec}", want: tenantMembers},
	{pattern: "POST /v1/chat/completions", want: tenantMembers, body: `{"model":"{spec}","messages":[{"role":"user","content":"crm__whoami"}]}`},
	{pattern: "POST /v1/specs/{spec}/ag-ui", want: tenantMembers, body: `{"threadId":"a","runId":"r","messages":[{"id":"m","role":"user","content":"crm__whoami"}]}`},
	{pattern: "POST /v1/specs/{spec}/ai-sdk", want: tenantMembers, body: `{"id":"b","messages":[{"id":"m","role":"user","parts":[{"type":"text","text":"crm__whoami"}]}]}`},
	{pattern: "GET /v1/specs/{spec}/ai-sdk/{thread}/stream", want: tenantMembers, permitted: 204, request: "GET /v1/specs/{spec}/ai-sdk/c/stream"},

	{pattern: "GET /v1/audit", want: adminRead, request: "GET /v1/audit?tenant=acme"},
	{pattern: "GET /v1/specs/{spec}", want: adminRead, request: "GET /v1/specs/{spec}?tenant=acme"},
	{pattern: "GET /v1/specs/{spec}", want: platformRead, request: "GET /v1/specs/support?tenant=*"},
	{pattern: "GET /v1/specs/{spec}/versions", want: adminRead, request: "GET /v1/specs/{spec}/versions?tenant=acme"},
	{pattern: "GET /v1/specs/{spec}/versions/{version}", want: adminRead, request: "GET /v1/specs/{spec}/versions/{version}?tenant=acme"},
	{pattern: "GET /v1/specs/{spec}/versions/{version}/skills/{digest}/files", want: adminRead, request: "GET /v1/specs/skilled/versions/{skilled}/skills/{skill}/files?tenant=acme"},
	{pattern: "GET /v1/specs/{spec}/versions/{version}/skills/{digest}/files/{path...}", want: adminRead, request: "GET /v1/specs/skilled/versions/{skilled}/skills/{skill}/files/SKILL.md?tenant=acme"},
	{pattern: "GET /v1/specs/{spec}/reach", want: adminRead, request: "GET /v1/specs/{spec}/reach?tenant=acme"},
	{pattern: "GET /v1/specs/{spec}/reach", want: platformRead, request: "GET /v1/specs/new/reach?tenant=*"},
	{pattern: "POST /v1/specs/{spec}/drafts", want: adminWrite, request: "POST /v1/specs/{spec}/drafts?tenant=acme", permitted: 202, body: `{"definition":"{name: {spec}, model: m}","input":"hi"}`},
	{pattern: "POST /v1/specs/{spec}/drafts", want: platformWrite, request: "POST /v1/specs/new/drafts?tenant=*", permitted: 202, body: `{"definition":"{name: new, model: m}","input":"hi"}`},
	{pattern: "POST /v1/specs/{spec}/check", want: adminWrite, request: "POST /v1/specs/{spec}/check?tenant=acme", body: `{"name":"{spec}","model":{"model":"m"}}`, unconditional: true},
	{pattern: "PUT /v1/specs/{spec}", want: adminWrite, request: "PUT /v1/specs/{spec}?tenant=acme", body: `{"name":"{spec}","model":{"model":"m"}}`},
	{pattern: "PUT /v1/specs/{spec}", want: platformWrite, request: "PUT /v1/specs/new?tenant=*", permitted: 201, body: `{"name":"new","model":{"model":"m"}}`},
	{pattern: "POST /v1/specs/{spec}/rollback", want: adminWrite, request: "POST /v1/specs/{spec}/rollback?tenant=acme", body: `{"version":"{version}"}`},
	{pattern: "DELETE /v1/specs/{spec}", want: adminWrite, request: "DELETE /v1/specs/{spec}?tenant=acme"},
	{pattern: "GET /v1/tenant-names", want: anyAdmin},
	{pattern: "GET /v1/tenants", want: anyAdmin},
	{pattern: "GET /v1/tenants/{tenant}", want: adminRead},
	{pattern: "POST /v1/tenants/{tenant}/check", want: adminWrite, unconditional: true},
	{pattern: "PUT /v1/tenants/{tenant}", want: adminWrite},
	{pattern: "PUT /v1/tenants/{tenant}", want: platformWrite, request: "PUT /v1/tenants/*", permitted: 201},
	{pattern: "GET /v1/tenants/{tenant}/secrets", want: adminRead},
	{pattern: "GET /v1/tenants/{tenant}/secrets/{name}", want: adminRead},
	{pattern: "PUT /v1/tenants/{tenant}/secrets/{name}", want: adminWrite, body: `{"value":"v"}`},
	{pattern: "DELETE /v1/tenants/{tenant}/secrets/{name}", want: adminWrite},
	{pattern: "GET /v1/tenants/{tenant}/tokens", want: adminRead},
	{pattern: "POST /v1/tenants/{tenant}/tokens", want: adminWrite, permitted: 201, body: `{"principal":"bot"}`},
	{pattern: "GET /v1/tenants/{tenant}/tokens/{name}", want: adminRead},
	{pattern: "DELETE /v1/tenants/{tenant}/tokens/{name}", want: adminWrite},
	{pattern: "GET /v1/tenants/{tenant}/export", want: adminWrite},
	{pattern: "GET /v1/erasures", want: anyAdmin},
	{pattern: "DELETE /v1/tenants/{tenant}", want: platformWrite},
	{pattern: "POST /v1/tenants/{tenant}/erase", want: adminWrite, request: "POST /v1/tenants/{tenant}/erase?principal=bot"},
	{pattern: "POST /v1/tenants/{tenant}/erase", want: platformWrite},
}

func TestAuthorization_Matrix(t *testing.T) {
	testenv.Bulky(t)
	t.Parallel()
	n := startNode(t)
	var covered []string
	for _, row := range matrix {
		covered = append(covered, row.pattern)
	}
	for _, pattern := range n.http.Routes() {
		if !slices.Contains(covered, pattern) {
			t.Errorf("route %q is missing from the matrix", pattern)
		}
	}
	f := newFixture(n)
	tokens := []string{""}
	for _, caller := range callers {
		tokens = append(tokens, caller.token)
	}
	for _, row := range matrix {
		if !slices.Contains(n.http.Routes(), row.pattern) {
			t.Errorf("the matrix lists %q, which is not a route", row.pattern)
		}
		headers := anyETag
		if row.permitted == 201 || row.unconditional {
			headers = nil
		}
		if row.want != public {
			// A delegate with every role may do exactly what the user may, and no other token may name a user.
			const peerColumn = 2
			for token, want := range map[string]int{"backend": cmp.Or(row.want[peerColumn], row.permitted, 200), "root": 403} {
				route := f.expand(cmp.Or(row.request, row.pattern))
				if got := n.send(token, route, f.expand(cmp.Or(row.body, "{}")), "Psych-Principal", "peer"); got.status != want {
					t.Errorf("%s as %q for peer: got %d %.200s, want %d", route, token, got.status, got.text, want)
				}
			}
		}
		for i, token := range tokens {
			route := f.expand(cmp.Or(row.request, row.pattern))
			got := n.send(token, route, f.expand(cmp.Or(row.body, "{}")), headers...)
			if got.status == 202 && strings.HasSuffix(row.pattern, "/erase") {
				got.status = 200 // a slow erasure continues in the background
			}
			if want := cmp.Or(row.want[i], row.permitted, 200); got.status != want {
				t.Errorf("%s as %q: got %d %.200s, want %d", route, token, got.status, got.text, want)
			}
			isForeign := token == "outsider" || token == "namesake"
			if isForeign && got.status == 200 && row.want != public && strings.Contains(got.text, `"acme"`) {
				t.Errorf("%s shows another tenant: %s", route, got.text)
			}
			if strings.HasPrefix(route, "DELETE") && got.status < 300 && !strings.HasSuffix(route, "/feedback") {
				f.restore()
				if strings.Contains(route, "/runs/") || strings.Contains(route, "/conversations/") {
					f.values["{run}"], _ = n.run("owner", "private")
					f.values["{conversation}"] = f.values["{run}"]
				}
			}
		}
	}
}

// fixture holds the resources that the matrix requests.
type fixture struct {
	*adminNode
	values map[string]string
}

func newFixture(n *adminNode) fixture {
	f := fixture{n, map[string]string{"{tenant}": "acme", "{spec}": "private", "{server}": "crm", "{name}": "item", "{memory}": "private", "{thread}": "t"}}
	check(n.t, n.runtime.Admin().StartTenantErasure(n.t.Context(), "former"))
	f.restore()
	_, protected := harness.Protected(n.t, mcptest.Authority{}, mcptest.Protection{})
	n.want(201, "root", "PUT /v1/specs/oauth", fmt.Sprintf(`{"name":"oauth","model":{"model":"m"},"mcp_servers":[{"name":"protected","url":%q,"oauth":{}}]}`, protected.URL()))
	run, records := n.run("owner", "private")
	f.values["{run}"], f.values["{conversation}"] = run, run
	f.values["{digest}"] = regexp.MustCompile(`"digest":"([^"]+)"`).FindStringSubmatch(records)[1]
	n.want(201, "root", "PUT /v1/specs/filed?tenant=acme", `{"name":"filed","model":{"model":"m"},"files":true}`)
	f.values["{filed}"] = n.want(200, "owner", "POST /v1/runs",
		`{"spec":"filed","input":"hello","wait":true,"attachments":[{"name":"notes.txt","media_type":"text/plain","data":"bm90ZXM="}]}`).Get("run_id").Str
	f.values["{version}"] = n.want(200, "admin", "GET /v1/specs/private", "").Get("version").Str
	skilled := n.want(201, "admin", "PUT /v1/specs/skilled",
		`{"name":"skilled","model":"m","skills":[{"files":{"SKILL.md":"---\nname: refunds\ndescription: Refunds.\n---\nSteps"}}]}`)
	f.values["{skilled}"] = skilled.Get("version").Str
	f.values["{skill}"] = skilled.Get("definition.skills.0.digest").Str
	return f
}

// restore creates the stored resources that are missing.
func (f fixture) restore() {
	f.send("root", "PUT /v1/tenants/acme?restore=true", "{}")
	f.send("root", "PUT /v1/specs/private?tenant=acme", f.spec("private", ""))
	f.send("root", "PUT /v1/tenants/acme/secrets/item", `{"value":"v"}`)
	f.send("root", "POST /v1/tenants/acme/tokens", `{"name":"item","principal":"bot"}`)
	f.send("owner", "PUT /v1/memory/private/MEMORY.md", "notes")
	if id := f.values["{schedule}"]; id == "" || f.send("owner", "GET /v1/schedules/"+id, "").status == 404 {
		f.values["{schedule}"] = f.send("owner", "POST /v1/schedules", f.expand(newSchedule)).Get("id").Str
	}
}

var placeholder = regexp.MustCompile(`\{[a-z]+\}`)

// expand fills in the placeholders in text. For {connection} and {grant} it reconnects to the MCP server each
// time, because some requests in the matrix close connections.
func (f fixture) expand(text string) string {
	return placeholder.ReplaceAllStringFunc(text, func(name string) (id string) {
		if name != "{connection}" && name != "{grant}" {
			return f.values[name]
		}
		list := strings.Trim(name, "{}") + "s"
		spec := map[string]string{"connections": "private", "grants": "oauth"}[list]
		harness.WaitFor(f.t, func() bool {
			connected := strings.Contains(f.send("owner", "GET /v1/specs/"+spec+"/tools", "").text, "whoami")
			id = f.want(200, "owner", "GET /v1/"+list, "").Get(list + ".0.id").Str
			return connected && id != ""
		})
		return id
	})
}
