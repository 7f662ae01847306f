package repo_test

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/mcptest"
)

// loopbackEgress is added to the guide's program, because its MCP server is replaced with one on loopback.
const loopbackEgress = `package main

import (
	"net/netip"

	"github.com/psych-systems/psych-go/egress"
)

var loopback = egress.Policy{AllowHTTP: true, AllowCIDRs: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}}
`

func mustReplace(t *testing.T, text, old, replacement string) string {
	t.Helper()
	if !strings.Contains(text, old) {
		t.Fatalf("the guide no longer has %s", old)
	}
	return strings.Replace(text, old, replacement, 1)
}

// checkExcerpt checks that whole has each line of excerpt, in the same order. It ignores indentation, and a line "…".
func checkExcerpt(t *testing.T, excerpt, whole string) {
	t.Helper()
	rest := whole
	for line := range strings.Lines(excerpt) {
		line = strings.TrimSpace(line)
		if line == "…" {
			continue
		}
		_, after, found := strings.Cut(rest, line)
		if !found {
			t.Errorf("the guide shows %q, which is missing or out of order in:\n%s", line, whole)
			return
		}
		rest = after
	}
}

func TestDocs_EmbeddingGuideRuns(t *testing.T) {
	t.Parallel()
	guide := harness.ReadFile(t, "examples/tickets/README.md")
	shop := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find_order", nil)))
	model := mcptest.NewModel(t,
		mcptest.Ask(mcptest.ModelCall{Name: "shop__find_order", Arguments: `{}`}),
		mcptest.Ask(mcptest.ModelCall{Name: "refund", Arguments: `{"id":1042}`}),
		mcptest.Say("Order 1042 is refunded."))

	source := harness.ReadFile(t, "examples/tickets/main.go")
	checkExcerpt(t, harness.Fenced(harness.ReadFile(t, "docs/guides/embedding.md"), "go stream")[0], source)
	dir := newModule(t, mustReplace(t, source, "http://127.0.0.1:7070/mcp", shop.URL()))
	runOffline(t, dir, "go mod tidy && go build -ldflags=-s -o worker .")

	worker := "OPENAI_BASE_URL=" + model.URL() + " OPENAI_API_KEY=test PSYCH_SECRET__acme__ann__shop=anns-token ./worker 2>log"
	if out, want := run(t, dir, worker), harness.Fenced(guide, "text")[0]; out != want {
		t.Errorf("printed:\n%s\nwant:\n%s\nlog:\n%s", out, want, run(t, dir, "cat log"))
	}
	if calls := shop.Requests("tools/call"); len(calls) != 1 || calls[0].Header.Get("Authorization") != "Bearer anns-token" {
		t.Errorf("the shop received %d calls, or not Ann's token", len(calls))
	}
	if out, want := run(t, dir, worker), "Order 1042 is refunded.\n"; out != want {
		t.Errorf("after a restart, the worker printed:\n%s\nwant:\n%s", out, want)
	}
}

// The guide's commands fetch this repository's last commit over a file URL, with a git configuration and a module cache
// of their own. The usual module cache serves as their only proxy.
func TestDocs_GoGetFromGitURL(t *testing.T) {
	testenv.Heavy(t, "clones the repository")
	t.Parallel()
	root, err := filepath.Abs(".")
	testfail.On(t, err)
	if _, err := os.Stat(".git"); err != nil {
		t.Skip("the source is not a git checkout")
	}
	if strings.TrimSpace(run(t, ".", "git rev-parse --is-shallow-repository")) == "true" {
		t.Skip("the go command needs the repository's history")
	}
	testenv.DownloadModulesFor(t, testenv.ReleasedSource(t, "HEAD"), fmt.Sprintf("package main\nimport _ %q\n", module))
	steps := harness.Fenced(harness.ReadFile(t, "docs/guides/embedding.md"), "sh git")[0]
	steps = mustReplace(t, steps, "https://git.example.com/you/psych-go.git", (&url.URL{Scheme: "file", Path: root}).String())
	steps = mustReplace(t, steps, "@main", "@HEAD")
	script := fmt.Sprintf(`set -e
export GOPROXY="file://$(go env GOMODCACHE)/cache/download" GOSUMDB=off
export GOMODCACHE=$PWD/cache GOFLAGS=-modcacherw GIT_CONFIG_GLOBAL=$PWD/gitconfig GIT_ALLOW_PROTOCOL=file
git config --global safe.directory '*' # in a container, the checkout may belong to another user
mkdir shop && cd shop && go mod init example.com/shop
%s
go list -f '{{.Name}} {{.Module.Version}}' github.com/psych-systems/psych-go`, steps)
	if out := run(t, t.TempDir(), script); !strings.Contains(out, "\npsych v") {
		t.Errorf("printed:\n%s", out)
	}
}

func TestDocs_SmallestEmbeddingRuns(t *testing.T) {
	t.Parallel()
	guide := harness.ReadFile(t, "docs/guides/embedding.md")
	shop := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", nil)))
	const answer = "Order 7 has shipped."
	model := mcptest.NewModel(t, mcptest.Ask(mcptest.ModelCall{Name: "shop__find", Arguments: `{}`}), mcptest.Say(answer))

	source := harness.Fenced(guide, "go smallest")[0]
	source = mustReplace(t, source, "https://api.openai.com/v1", model.URL())
	source = mustReplace(t, source, "https://shop.example.com/mcp", shop.URL())
	source = mustReplace(t, source, "psych.Options{", "psych.Options{\nEgress: loopback,")
	dir := newModule(t, source)
	testfail.On(t, os.WriteFile(filepath.Join(dir, "egress.go"), []byte(loopbackEgress), 0o600))
	if out := runOffline(t, dir, "OPENAI_API_KEY=test go run -ldflags=-s ."); out != answer+"\n" {
		t.Errorf("printed %q, want %q", out, answer)
	}
	if calls := shop.Requests("tools/call"); len(calls) != 1 {
		t.Errorf("the shop received %d calls, want 1", len(calls))
	}
}
