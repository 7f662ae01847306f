package compat_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"
)

// administered holds the IDs and credentials that clients of the stored tenant "globex" obtained from the
// release.
type administered struct {
	Token, Session string
	// Attached is a Run with an image, FollowUp continues it, and Large has a large result.
	Attached, FollowUp, Large string
}

// gateway sends a JSON-RPC request to the gateway of the stored Spec.
func (p *process) gateway(session, method, params string) (newSession, response string) {
	p.t.Helper()
	headers := []string{"Accept", "application/json, text/event-stream", "Mcp-Protocol-Version", "2025-11-25"}
	if session != "" {
		headers = append(headers, "Mcp-Session-Id", session)
	}
	header, response, err := p.exchange("POST", "/mcp/stored", fmt.Sprintf(`{"jsonrpc": "2.0", "id": 1, "method": %q, "params": %s}`, method, params), headers...)
	check(p.t, err)
	return header.Get("Mcp-Session-Id"), response
}

func (p *process) callGateway(session string) {
	p.t.Helper()
	if _, response := p.gateway(session, "tools/call", `{"name": "shop__lookup", "arguments": {}}`); !strings.Contains(response, "lookup done") {
		p.t.Errorf("the gateway responded with %s", response)
	}
}

// generateAdministered has the release store a tenant, a secret, two Versions of a Spec and a
// token, and use them for Runs of format 2 and a gateway session.
func generateAdministered(old *process, db *database, r release, peers *peers) {
	t, binary := old.t, r.binary(old.t)
	admin := func(arguments ...string) string {
		return execute(t, old.directory, binary, append([]string{"admin"}, arguments...)...)
	}
	platform := *old
	platform.token = strings.TrimSpace(admin("tokens", "create", "platform/root", "--role", "admin,operator"))
	put := func(path, body string, headers ...string) {
		_, _, err := platform.exchange("PUT", "/v1/"+path, body, headers...)
		check(t, err)
	}
	definition := `{"name": "stored", "model": {"model": "m", "temperature": %g},
		"mcp_servers": [{"name": "shop", "url": "%s/mcp", "credential": "shop-key", "credential_header": "X-Api-Key"}]}`
	put("tenants/globex", `{"budget": {"daily": {"max_tokens": 1000000}}}`)
	put("tenants/globex/secrets/shop-key", fmt.Sprintf(`{"value": %q}`, apiKey))
	put("specs/stored?tenant=globex", fmt.Sprintf(definition, 0.25, peers.origin))
	put("specs/stored?tenant=globex", fmt.Sprintf(definition, 0.5, peers.origin), "If-Match", "*")

	kept, user := administered{}, *old
	kept.Token = platform.post("tenants/globex/tokens", `{"principal": "bob", "roles": ["admin"]}`).Get("token").Str
	user.token = kept.Token
	complete := func(path, body string) string {
		id := user.post(path, body).Get("run_id").Str
		user.await(id, "completed")
		return id
	}
	kept.Attached = complete("runs", fmt.Sprintf(`{"spec": "stored", "input": "lookup", "metadata": {"ticket": "4711"},
		"attachments": [{"media_type": "image/png", "data": %q}]}`, base64.StdEncoding.EncodeToString(image[0].Data)))
	kept.FollowUp = complete("runs/"+kept.Attached+"/follow-up", `{"input": "lookup"}`)
	kept.Large = complete("runs", `{"spec": "stored", "input": "large"}`)
	kept.Session, _ = user.gateway("", "initialize", `{"protocolVersion": "2025-11-25", "capabilities": {}, "clientInfo": {"name": "test", "version": "1"}}`)
	user.callGateway(kept.Session)
	encoded, err := json.Marshal(kept)
	check(t, err)
	writeFile(t, db.fixture(r, "client.json"), string(encoded)+"\n")
}

// checkAdministered uses everything that generateAdministered stored.
func checkAdministered(current *process, db *database, r release, peers *peers) {
	t := current.t
	var kept administered
	check(t, json.Unmarshal([]byte(readFile(t, db.fixture(r, "client.json"))), &kept))
	user := *current
	user.token = kept.Token
	for _, want := range []struct{ path, query, value string }{
		{"tenants/globex", "policy.budget.daily.max_tokens", "1000000"},
		{"specs/stored/versions", "versions.#", "2"},
		{"runs?metadata.ticket=4711", "runs.#.run_id", `["` + kept.Attached + `"]`},
		{"conversations/" + kept.Attached, "last_run_id", kept.FollowUp},
		{"runs/" + kept.Large + "/records", `records.#(type=="tool_call_finished").result`, largeResult},
	} {
		if got := user.get(want.path); got.Get(want.query).String() != want.value {
			t.Errorf("GET %s = %.2000s, want %.80s at %s", want.path, got.Raw, want.value, want.query)
		}
	}
	digest := user.get("runs/" + kept.Attached + "/records").Get("records.0.attachments.0.digest").Str
	if _, data, err := user.exchange("GET", "/v1/runs/"+kept.Attached+"/parts/"+digest, ""); data != string(image[0].Data) {
		t.Errorf("the attachment is %q, %v", data, err)
	}
	// The server accepts these calls only with the stored secret.
	for id, images := range map[string]int{kept.FollowUp: 1, kept.Large: 0} {
		text := user.await(user.post("runs/"+id+"/follow-up", `{"input": "lookup"}`).Get("run_id").Str, "completed")
		requests := peers.model.Requests()
		if got := requests[len(requests)-1].Images; text != "lookup done" || got != images {
			t.Errorf("follow-up of %s: text %q and %d images, want %d images", id, text, got, images)
		}
	}
	user.callGateway(kept.Session)
}

func export(t *testing.T, directory, binary string, r release) string {
	// Each format up to 15, except 10, added a tenant to the fixtures.
	tenants := []string{
		"acme", "globex", "initech", "hooli", "umbrella", "wayne", "stark", "wonka", "tyrell", "",
		"soylent", "cyberdyne", "oscorp", "aperture", "massive",
	}
	tenants = tenants[:min(r.format, len(tenants))]
	if r.format >= 18 {
		tenants = append(tenants, "sirius", "vandelay")
	}
	return exportTenants(t, directory, binary, tenants)
}

func exportTenants(t *testing.T, directory, binary string, tenants []string) (lines string) {
	for _, tenant := range tenants {
		if tenant == "" {
			continue
		}
		lines += execute(t, directory, binary, "admin", "export", tenant)
	}
	return lines
}

// checkExport checks that each line of the release's export is still exported, with at least
// the same fields. Only the time of the export and its number of lines may differ.
func checkExport(t *testing.T, released, current string, notesExtended time.Duration) {
	var lines []any
	for line := range strings.Lines(current) {
		lines = append(lines, gjson.Parse(line).Value())
	}
	for line := range strings.Lines(released) {
		want := gjson.Parse(line).Value().(map[string]any)
		switch data := want["data"].(map[string]any); want["type"] {
		case "export":
			delete(data, "at")
		case "end":
			delete(data, "lines")
		case "note":
			if at := gjson.Get(line, "data.expires_at"); !at.Time().IsZero() {
				data["expires_at"] = at.Time().Add(notesExtended).Format(time.RFC3339Nano)
			}
		}
		if !slices.ContainsFunc(lines, func(got any) bool { return includes(got, want) }) {
			t.Errorf("the export lacks %.1000s", line)
		}
	}
}

// includes reports whether got equals want, apart from additional members of objects.
func includes(got, want any) bool {
	switch want := want.(type) {
	case map[string]any:
		object, ok := got.(map[string]any)
		for name, value := range want {
			member, found := object[name]
			ok = ok && found && includes(member, value)
		}
		return ok
	case []any:
		array, ok := got.([]any)
		return ok && slices.EqualFunc(array, want, includes)
	default:
		return got == want
	}
}
