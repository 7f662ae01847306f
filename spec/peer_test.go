package spec_test

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

const peerSpec = `
name: s
model: m
peers: [{name: research, url: https://agents.example.com/research, credential: token}]
mcp_servers: [{name: crm, url: https://crm.example.com/mcp}]
`

func TestVersion_ListsPeersAfterServers(t *testing.T) {
	version := parse(t, peerSpec)
	got := version.Spec()
	if len(got.Peers) != 0 || len(got.MCPServers) != 2 || got.MCPServers[1].Transport != messages.TransportA2A ||
		got.ServerField(0) != "mcp_servers[0]" || got.ServerField(1) != "peers[0]" {
		t.Fatalf("got %+v", got)
	}
	const want = `"peers":[{"credential":"token","name":"research","url":"https://agents.example.com/research"}]`
	if !strings.Contains(string(version.Canonical()), want) || parse(t, string(version.Canonical())).Hash() != version.Hash() {
		t.Errorf("canonical form: %s", version.Canonical())
	}
	got.MCPServers[0], got.MCPServers[1] = got.MCPServers[1], got.MCPServers[0]
	if again, err := spec.New(got); err != nil || again.Hash() != version.Hash() || again.Spec().MCPServers[0].Name != "crm" {
		t.Errorf("the Version is not stable: %v", err)
	}
}

func TestVersion_KeepsEveryPeerField(t *testing.T) {
	peers := []spec.Peer{{
		Name: "a", URL: "https://example.com/a", Credential: "c", CredentialHeader: "X-Key", CredentialScheme: new("Key"),
		Headers: map[string]spec.HeaderValue{"A": {Value: "a"}}, ClientCertificate: "cert", ClientKey: "key", Optional: true, Timeout: time.Second,
	}, {
		Name: "b", URL: "https://example.com/b", OAuth: &spec.OAuth{},
	}}
	version, err := spec.New(spec.Spec{Name: "s", Model: spec.Model{Model: "m"}, Peers: peers})
	if err != nil {
		t.Fatal(err)
	}
	servers := parse(t, string(version.Canonical())).Spec().MCPServers
	for _, field := range reflect.VisibleFields(reflect.TypeFor[spec.Peer]()) {
		of := func(value any) reflect.Value { return reflect.ValueOf(value).FieldByName(field.Name) }
		if of(servers[0]).IsZero() && of(servers[1]).IsZero() || !reflect.DeepEqual(of(servers[0]).Interface(), of(peers[0]).Interface()) {
			t.Errorf("%s is not kept", field.Name)
		}
	}
}

func TestParse_RejectsInvalidPeers(t *testing.T) {
	for text, want := range map[string]string{
		"peers: [{name: a}]": "must begin with http",
		"peers: [{name: a, url: 'https://e/', launcher: x}]":                                      `no field "launcher"`,
		"peers: [{name: a, url: 'https://e/', timeout: 0s}]":                                      "timeout must be longer",
		"peers: [{name: a, url: 'https://e/', credential: c, oauth: {}}]":                         "not both",
		"peers: [{name: a, url: 'https://e/'}]\nmcp_servers: [{name: a, url: 'https://e/'}]":      "used twice",
		"peers: [{name: a, url: 'https://e/'}]\ntools: [a__ask]":                                  "starts with the prefix",
		"peers: [{name: client, url: 'https://e/'}]\nclient_tools: true":                          "is reserved",
		"mcp_servers: [{name: a, url: 'https://e/', transport: a2a}]":                             "belongs under peers",
		"agents: [{name: x, description: d, spec: {model: m, peers: [{name: a, url: ftp://e}]}}]": "must begin with http",
	} {
		if _, err := spec.Parse("f", []byte("name: s\nmodel: m\n"+text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestAgent_AllowNarrowsPeers(t *testing.T) {
	const head = "name: s\nmodel: m\nagents: [{name: x, description: d, spec: {model: m, peers: [{name: a, url: 'https://e/a'}, {name: b, url: 'https://e/b'}]}, "
	for _, pattern := range []string{"b__ask", "b*", "b__a*"} {
		child, _ := parse(t, head+"allow: ['"+pattern+"']}]").Agent("x")
		if left := parse(t, string(child.Canonical())).Spec().MCPServers; len(left) != 1 || left[0].Name != "b" {
			t.Errorf("%s: got %+v", pattern, left)
		}
	}
	if _, err := spec.Parse("f", []byte(head+"allow: [b__other]}]")); err == nil || !strings.Contains(err.Error(), "matches no tool") {
		t.Errorf("got %v", err)
	}
}
