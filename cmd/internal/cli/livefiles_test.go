package cli

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/psych-systems/psych-go/mcptest"
)

func TestServe_SurvivesAndLogsEditsOfLiveFiles(t *testing.T) {
	t.Parallel()
	const (
		secrets  = "acme: {'*': {key: value}}\n"
		settings = "model: {api: scripted, script: script.yaml}\nspecs: specs\nsecrets: {file: secrets.yaml}\n" +
			"http: {listen: '127.0.0.1:0', tokens: tokens.yaml}\negress: {allow_cidrs: [127.0.0.1/32], allow_http: true}\n"
	)
	dir := directoryOf(t, map[string]string{
		"runtime.yaml": settings + "tenants: {'*': {allow: {}}}", "tokens.yaml": opensesame, "secrets.yaml": secrets, "script.yaml": "turns: [{text: hi}]",
	})
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Mkdir(filepath.Join(dir, "specs"), 0o700); err != nil {
		t.Fatal(err)
	}
	write("specs/one.yaml", "name: one\nmodel: {model: m}\nmcp_servers: [{name: x, credential: key, url: '"+mcptest.NewServer(t).URL()+"'}]")
	s := startServe(t, dir)
	defer func() { s.Process.Kill(); s.Wait() }()
	probe := func(kind string) {
		t.Helper()
		if got := s.request("POST", "/v1/specs/one/servers/x/probe", "{}"); got.Get("error.kind").String() != kind {
			t.Fatalf("probe = %s, want error kind %q", got, kind)
		}
	}
	probe("AccessDenied")
	write("runtime.yaml", settings)
	s.Process.Signal(syscall.SIGHUP)
	s.awaitLine("reload widens access")
	write("runtime.yaml", settings+"telemetry: {otlp: '"+mcptest.NewServer(t).URL()+"', content: {tenants: [staging]}}")
	s.Process.Signal(syscall.SIGHUP)
	s.awaitLine("traces include the content of tenant staging")
	for _, edit := range []struct{ file, text, kind, logged string }{
		{"secrets.yaml", secrets + "initech: {", "McpServerUnreachable", "is unusable"},
		{"secrets.yaml", secrets + "initech: {'*': {pin: 12345}}", "", "secrets.yaml:2"},
		{"tokens.yaml", opensesame + "{{{", "Busy", "is unusable"},
		{"tokens.yaml", opensesame + "- {tenant: initech}", "", "tokens.yaml:2"},
	} {
		write(edit.file, edit.text)
		probe(edit.kind)
		s.awaitLine(edit.logged)
	}
	write("tokens.yaml", "")
	probe("AccessDenied")
}
