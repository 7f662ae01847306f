package cli

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/psych-systems/psych-go/mcptest"
)

func TestPin_WritesChecksAndFailsClosed(t *testing.T) {
	refund := mcptest.Tool{Name: "refund", Description: "Refunds.", Annotations: `{"destructiveHint":true}`}
	shop, crm := mcptest.NewServer(t, mcptest.Tools(refund)), mcptest.NewServer(t, mcptest.Instructions("Be kind."))
	dir := t.TempDir()
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("runtime.yaml", "{pins: pins.yaml, egress: {allow_http: true, allow_cidrs: [127.0.0.0/8]}}")
	for name, server := range map[string]*mcptest.Server{"shop": shop, "crm": crm} {
		write(name+".yaml", "{name: a, model: {model: m}, mcp_servers: [{name: "+name+", url: '"+server.URL()+"'}]}")
	}
	// expect runs "COMMAND SPEC FLAGS...".
	expect := func(line string, code int, want string) {
		t.Helper()
		args := append(strings.Fields(line), "--scope", "acme", "--config", filepath.Join(dir, "runtime.yaml"))
		args[1] = filepath.Join(dir, args[1]+".yaml")
		var out, errs bytes.Buffer
		if got := execute(args, strings.NewReader(""), &out, &errs); got != code || !strings.Contains(out.String()+errs.String(), want) {
			t.Errorf("%s: exit code %d, want %d and %q in:\n%s%s", line, got, code, want, &out, &errs)
		}
	}
	expect("tools shop", exitUsage, "does not exist; create it with: runtime pin")
	expect("pin shop --check", exitFailed, `new tool "refund"`)
	expect("pin shop", exitDone, "Wrote 1 change")
	expect("pin crm", exitDone, `+  - "Be kind."`)
	expect("pin shop --check", exitDone, "The servers match")

	refund.Description += "\u200b"
	shop.SetTools(refund)
	expect("pin shop --check", exitFailed, `+  - "Refunds.\u200b"`)
	expect("tools shop --explain", exitDone, "pins (changed since it was pinned: description)")
	expect("pin shop", exitDone, `changed tool "refund"`)
	expect("tools shop", exitDone, "shop offers 1 tool")

	shop.SetTools(mcptest.Tool{Name: "find"})
	expect("pin shop --add", exitDone, "Wrote 1 change")
	expect("pin shop --add --check", exitDone, "The servers match")
	expect("pin shop --check", exitFailed, `removed tool "refund"`)
	shop.Stop()
	expect("pin shop", exitFailed, `cannot list the tools of server "shop"`)
	expect("pin crm --check", exitDone, "The servers match")

	write("pins.yaml", "servers: [{server: nowhere}]")
	expect("tools crm", exitUsage, "pins.yaml:1:")
	expect("pin crm", exitUsage, "pins.yaml:1:")
}

func TestServe_ReloadsPins(t *testing.T) {
	shop, dir := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "refund"})), t.TempDir()
	write := func(name, text string) {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	write("runtime.yaml", "{pins: pins.yaml, specs: specs, model: {api: scripted, script: script.yaml}, http: {listen: '127.0.0.1:0', tokens: tokens.yaml},"+
		" egress: {allow_http: true, allow_cidrs: [127.0.0.0/8]}}")
	write("script.yaml", "turns: [{text: done}]")
	write("tokens.yaml", opensesame)
	write("specs/a.yaml", "{name: a, model: {model: m}, mcp_servers: [{name: shop, url: '"+shop.URL()+"'}]}")
	write("pins.yaml", "servers: []")
	s := startServe(t, dir)
	defer func() { _ = s.Process.Kill(); _ = s.Wait() }()
	for _, step := range []struct{ pins, line, plane string }{
		{"servers: [{server: '" + shop.URL() + "'}]", "reloaded", "pins"},
		{"servers: [", "reload failed", "pins"},
		{"servers: []", "is no longer pinned", ""},
	} {
		write("pins.yaml", step.pins)
		if err := s.Process.Signal(syscall.SIGHUP); err != nil {
			t.Fatal(err)
		}
		s.awaitLine(step.line)
		if got := s.request("GET", "/v1/specs/a/tools", "").Get("tools.0.excluded_by"); !got.Exists() || got.Str != step.plane {
			t.Errorf("%s: excluded by %s", step.pins, got.Raw)
		}
	}
}
