package spec_test

import (
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/spec"
)

func serverWith(fields string) string {
	return "{name: s, model: {model: m}, mcp_servers: [{name: a, url: 'https://example.com/', " + fields + "}]}"
}

func TestHeaders_RejectsInvalidSettings(t *testing.T) {
	for fields, want := range map[string]string{
		`headers: {mcp-session-id: x}`:                         "protocol header",
		`headers: {Mcp_Param_A: x}`:                            "protocol header",
		`headers: {HOST: x}`:                                   "protocol header",
		`headers: {DPoP: x}`:                                   "protocol header",
		`credential: c, credential_header: Accept`:             "protocol header",
		`headers: {"X-Key: hidden": x}`:                        "invalid header name",
		`headers: {X-A: "hidden\r\nX-B: 1"}`:                   "one line",
		`headers: {X-A: a, x-a: b}`:                            "appears twice",
		`headers: {X-A: {}}`:                                   "either",
		`headers: {X-A: {credential: "Bearer hidden"}}`:        "invalid credential",
		`oauth: {}, headers: {authorization: {credential: c}}`: "already carries",
		`credential_header: X-Key`:                             "requires credential",
		`credential: c, credential_scheme: Bearer hidden`:      "one word",
		`oauth: {dpop: true}, credential_scheme: ""`:           "cannot be combined",
		`client_key: k`:                                        "requires client_certificate",
		`client_certificate: "-----BEGIN hidden"`:              "client_certificate",
	} {
		_, err := spec.Parse("f", []byte(serverWith(fields)))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hidden") {
			t.Errorf("%s: error = %v, want %q", fields, err, want)
		}
	}
}

func TestHeaders_EquivalentFormsShareVersion(t *testing.T) {
	for a, b := range map[string]string{
		`credential_header: authorization, credential_scheme: Bearer`:      `headers: {}`,
		`credential_header: X-API-Key, credential_scheme: ""`:              `credential_header: x-api-key`,
		`credential_scheme: "", headers: {x-a: "1", X-B: {credential: k}}`: `credential_scheme: "", headers: {x-b: {credential: k}, X-A: {value: "1"}}`,
	} {
		version := parse(t, serverWith("credential: c, "+a))
		if parse(t, serverWith("credential: c, "+b)).Hash() != version.Hash() || parse(t, string(version.Canonical())).Hash() != version.Hash() {
			t.Errorf("%s differs from %s or from its canonical form", a, b)
		}
	}
}

func TestHeaders_LiteralSecretIsRejectedUnlessItIsStored(t *testing.T) {
	const key = "hidden-q7Zk2Lw9XbT4mRv8"
	const want = "header X-API-Key cannot be a literal, because a Spec holds no secret; use {credential: NAME}"
	headers := "headers: {X-API-Key: " + key + "}"
	errs := map[string]error{}
	for name, text := range map[string]string{
		"server":    serverWith(headers),
		"peer":      "{name: s, model: m, peers: [{name: p, url: 'https://example.com/', " + headers + "}]}",
		"sub-agent": "{name: s, model: m, agents: [{name: a, description: d, spec: " + serverWith(headers) + "}]}",
		"JSON":      `{"name": "s", "model": "m", "mcp_servers": [{"name": "a", "url": "https://example.com/", "headers": {"X-API-Key": "` + key + `"}}]}`,
	} {
		_, errs[name] = spec.Parse("f", []byte(text))
	}
	_, errs["Go"] = spec.New(spec.Spec{Name: "s", Model: spec.Model{Model: "m"}, MCPServers: []spec.Server{
		{Name: "a", URL: "https://example.com/", Headers: map[string]spec.HeaderValue{"X-API-Key": {Value: key}}},
	}})
	for name, err := range errs {
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hidden") {
			t.Errorf("%s: error = %v", name, err)
		}
	}

	harmless, err := spec.Parse("f", []byte(serverWith("headers: {X-API-Key: '<demo>', X-Workspace: "+key+"}")))
	if err != nil {
		t.Fatal(err)
	}
	// An older release has stored this, and the store has escaped the brackets.
	stored := strings.NewReplacer("demo", key, "<", `\u003c`).Replace(string(harmless.Canonical()))
	version, err := spec.Parse("stored", []byte(stored))
	if err != nil || version.Spec().MCPServers[0].Headers["X-Api-Key"].Value != "<"+key+">" {
		t.Errorf("the stored Spec is %s: %v", version.Canonical(), err)
	}
}

func TestHeaders_PublicLiteralIsAccepted(t *testing.T) {
	const project = "customer-support-2026"
	version, err := spec.Parse("f", []byte(serverWith("headers: {X-Project-Key: {value: "+project+", public: true}}")))
	if err != nil {
		t.Fatal(err)
	}
	// An admin edits the stored form, and need not mark the header again.
	stored, err := spec.Parse("stored", version.Canonical())
	if err != nil || stored.Hash() != version.Hash() {
		t.Fatalf("the stored Spec is %s: %v", stored.Canonical(), err)
	}
	edited := stored.Spec()
	edited.Instructions = "Be brief."
	if _, err := spec.New(edited); err != nil || edited.MCPServers[0].Headers["X-Project-Key"].Value != project {
		t.Errorf("the edited Spec has the headers %v: %v", edited.MCPServers[0].Headers, err)
	}

	for header, want := range map[string]string{
		"X-Project-Key: " + project:                      "or {value: TEXT, public: true} if it is no secret",
		"X-Project-Key: {credential: key, public: true}": "cannot be public",
		"Authorization: {value: Bearer x, public: true}": "cannot be a literal",
	} {
		if _, err := spec.Parse("f", []byte(serverWith("headers: {"+header+"}"))); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error = %v", header, err)
		}
	}
}
