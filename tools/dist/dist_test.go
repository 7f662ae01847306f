package main

import (
	"archive/zip"
	"bytes"
	"context"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func expectOutput(t *testing.T, command *exec.Cmd, want string) {
	t.Helper()
	if output, err := command.CombinedOutput(); err != nil || !strings.Contains(string(output), want) {
		t.Fatalf("%s: %v, want %q in:\n%s", command, err, want, output)
	}
}

func TestDist_LinuxArchiveRunsAnAgent(t *testing.T) {
	testenv.Heavy(t, "builds a release")
	if runtime.GOOS != "linux" {
		t.Skip("runs a Linux binary")
	}
	testenv.DependOnSources("deploy", "docs")
	out, name := t.TempDir(), "psych_v1.2.3_linux_"+runtime.GOARCH
	expectOutput(t, exec.Command("make", "-C", testenv.Path(), "dist", "VERSION=v1.2.3", "PLATFORMS=linux/"+runtime.GOARCH, "DIST="+out), name)
	t.Chdir(out)
	expectOutput(t, exec.Command("sha256sum", "-c", "psych_v1.2.3_checksums.txt"), name+".tar.gz: OK")
	expectOutput(t, exec.Command("tar", "-xvzf", name+".tar.gz"), name+"/LICENSE")
	t.Chdir(filepath.Join(out, name))
	unpacked := func(args ...string) *exec.Cmd {
		command := exec.CommandContext(t.Context(), "./runtime", args...)
		command.Env = []string{"HOME=" + out}
		return command
	}
	expectOutput(t, unpacked("--version"), "runtime version 1.2.3,")
	expectOutput(t, unpacked("check", "deploy/example/specs/support.yaml", "--config", "deploy/example/runtime.yaml"), "")

	// The README's commands, with a mock as the model.
	text, err := os.ReadFile("README.md")
	check(t, err)
	shell := exec.CommandContext(t.Context(), "/bin/sh", "-ec", strings.Join(regexp.MustCompile(`(?m)^    .*`).FindAllString(string(text), -1), "\n"))
	shell.Env = []string{"HOME=" + out, "OPENAI_BASE_URL=" + mcptest.NewModel(t, mcptest.Say("Many things.")).URL()}
	expectOutput(t, shell, "Many things.")

	server := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{
		Name: "find", Annotations: `{"readOnlyHint":true}`,
		Call: func(context.Context, mcptest.Call) mcptest.Result { return mcptest.Text("order 7 has shipped") },
	}))
	model := mcptest.NewModel(t, mcptest.Ask(mcptest.ModelCall{ID: "c1", Name: "shop__find", Arguments: `{}`}), mcptest.Say("Done."))
	check(t, os.WriteFile("agent.yaml", []byte("name: agent\nmodel: {model: m}\nmcp_servers: [{name: shop, url: '"+server.URL()+"'}]\n"), 0o600))
	check(t, os.WriteFile("runtime.yaml", []byte("store: sqlite:runs.db\nmodel: {api: openai, base_url: '"+model.URL()+"'}\n"+
		"egress: {allow_cidrs: [127.0.0.1/32], allow_http: true}\n"), 0o600))
	expectOutput(t, unpacked("run", "agent.yaml", "--config", "runtime.yaml", "--input", "Where is order 7?", "--json"), "order 7 has shipped")
	expectOutput(t, unpacked("runs", "ls", "--config", "runtime.yaml"), "completed")
}

func TestPack_WindowsGetsAZipWithAnExe(t *testing.T) {
	archive, err := pack("windows", "psych", []byte("binary"), []file{{"docs/a.md", 0o644, []byte("text")}})
	check(t, err)
	if archive.name != "psych.zip" {
		t.Errorf("archive name = %q", archive.name)
	}
	reader, err := zip.NewReader(bytes.NewReader(archive.data), int64(len(archive.data)))
	check(t, err)
	for name, want := range map[string]string{"psych/runtime.exe": "binary", "psych/docs/a.md": "text"} {
		if got, err := fs.ReadFile(reader, name); err != nil || string(got) != want {
			t.Errorf("%s = %q, %v; want %q", name, got, err, want)
		}
	}
}

func TestRelease_RejectsBadInput(t *testing.T) {
	for _, test := range []struct{ version, platform, want string }{
		{"release/1", "linux/amd64", "invalid version"},
		{"v1 beta", "linux/amd64", "invalid version"},
		{"v1", "macos", "invalid platform"},
		{"v1", "linux/amd64", "repository root"},
	} {
		err := release(t.Context(), test.version, t.TempDir(), []string{test.platform}, io.Discard)
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%+v: got %v", test, err)
		}
	}
}

func TestSourceVersion(t *testing.T) {
	const released = "\n## 0.3.0\n\n## 0.2.0\n"
	for _, test := range []struct{ changelog, commit, want string }{
		{released, "1a2b3c4", "0.3.0"},
		{"\n## Unreleased\n" + released, "1a2b3c4", "0.3.0+dev.1a2b3c4"},
		{"\n## Unreleased\n" + released, "", "0.3.0+dev"},
	} {
		if got := sourceVersion(test.changelog, test.commit); got != test.want {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}
