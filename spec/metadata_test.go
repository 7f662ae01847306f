package spec_test

import (
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

func withSendMetadata(keys string) string {
	return "{name: s, model: m, mcp_servers: [{name: a, url: 'https://e/', send_metadata: [" + keys + "]}]}"
}

func TestSendMetadata_IsASet(t *testing.T) {
	want := parse(t, withSendMetadata("page, psychology, workspace"))
	want.Spec().MCPServers[0].SendMetadata[0] = "changed"
	got := parse(t, withSendMetadata("workspace, psychology, page, workspace"))
	if got.Hash() != want.Hash() || want.Spec().MCPServers[0].SendMetadata[0] != "page" {
		t.Errorf("got %s, want %s", got.Canonical(), want.Canonical())
	}
}

func TestSendMetadata_RejectsKeysThatCannotBeSent(t *testing.T) {
	for keys, want := range map[string]string{
		"'*'":                   "takes exact keys",
		"page, 'work*'":         "takes exact keys",
		"psych.thread":          "belongs to the runtime",
		"a2a_context":           "belongs to the runtime",
		"''":                    "must be 1 to 64 bytes",
		"page=1":                "must be 1 to 64 bytes",
		strings.Repeat("k", 65): "must be 1 to 64 bytes",
	} {
		if _, err := spec.Parse("f", []byte(withSendMetadata(keys))); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", keys, err, want)
		}
	}
	peer := spec.Server{Name: "a", URL: "https://e/", Transport: messages.TransportA2A, SendMetadata: []string{"page"}}
	_, err := spec.New(spec.Spec{Name: "s", Model: spec.Model{Model: "m"}, MCPServers: []spec.Server{peer}})
	if err == nil || !strings.Contains(err.Error(), "does not apply to an A2A agent") {
		t.Errorf("a peer got %v", err)
	}
}
