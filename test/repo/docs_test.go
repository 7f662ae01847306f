package repo_test

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/psych-systems/psych-go/cluster/mutualtls"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

// commands returns the indented commands of a document.
func commands(document string) []string {
	var lines []string
	for line := range strings.Lines(document) {
		if command, ok := strings.CutPrefix(line, "    "); ok && regexp.MustCompile(`^(make|go|runtime) `).MatchString(command) {
			lines = append(lines, strings.TrimSpace(command))
		}
	}
	return lines
}

func run(t testing.TB, dir, command string) string {
	t.Helper()
	shell := exec.CommandContext(t.Context(), "bash", "-c", command)
	shell.Dir = dir
	// A nested make would print "Entering directory".
	shell.Env = slices.DeleteFunc(os.Environ(), func(variable string) bool { return strings.HasPrefix(variable, "MAKE") })
	var out bytes.Buffer
	shell.Stdout, shell.Stderr = &out, &out
	if err := shell.Run(); err != nil {
		t.Fatalf("%s: %v\n%s", command, err, out.String())
	}
	return out.String()
}

// runOffline is like [run], but the go command cannot download modules.
func runOffline(t testing.TB, dir, command string) string {
	t.Helper()
	return run(t, dir, "export "+strings.Join(testenv.GoOffline(), " ")+"\n"+command)
}

// pages returns the text of every documentation page, by path.
func pages(t *testing.T) map[string]string {
	all := map[string]string{}
	for _, pattern := range []string{"*.md", "docs/*.md", "docs/*/*.md", "examples/*.md", "examples/*/README.md", "bench/*.md", "bench/*/*.md", "console/README.md", "test/README.md", "test/*/README.md"} {
		paths, _ := filepath.Glob(pattern)
		for _, path := range paths {
			all[path] = harness.ReadFile(t, path)
		}
	}
	if all["docs/guides/tutorial.md"] == "" {
		t.Fatal("documentation was not found")
	}
	return all
}

func TestDocs_LinksAndMakeTargetsExist(t *testing.T) {
	all, makefile := pages(t), harness.ReadFile(t, "Makefile")
	links, targets := regexp.MustCompile(`\]\(([^):#]*[./][^):#]*)[#)]`), regexp.MustCompile("(?m)(?:^    |`)make ([a-z-]+)")
	for path, text := range all {
		for _, link := range links.FindAllStringSubmatch(text, -1) {
			if _, err := os.Stat(filepath.Join(filepath.Dir(path), link[1])); err != nil {
				t.Errorf("%s: %v", path, err)
			}
		}
		for _, target := range targets.FindAllStringSubmatch(text, -1) {
			if !strings.Contains(makefile, "\n"+target[1]+":") {
				t.Errorf("%s: there is no make target %s", path, target[1])
			}
		}
		if page, ok := strings.CutPrefix(path, "docs/"); ok && strings.Contains(page, "/") && !strings.Contains(all["docs/README.md"], "("+page+")") {
			t.Errorf("docs/README.md does not link to %s", path)
		}
	}
}

func TestReadme_Demo(t *testing.T) {
	testenv.Heavy(t, "builds the command")
	t.Parallel()
	if out := run(t, ".", "make demo"); !strings.Contains(out, "globex") {
		t.Errorf("make demo printed:\n%s", out)
	}
}

// withRuntime returns the start of a script that has the command on its PATH.
func withRuntime(t *testing.T) string {
	return fmt.Sprintf("set -e\nPATH=%s:$PATH\n", shellQuote(filepath.Dir(testenv.RuntimeBinary(t))))
}

// shellQuote returns text as one word of a shell command.
func shellQuote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

func TestReadme_FirstAgent(t *testing.T) {
	t.Parallel()
	script := withRuntime(t) + "export OPENAI_BASE_URL=" + mcptest.NewModel(t, mcptest.Say("Many things.")).URL() + "\n"
	script += strings.Join(regexp.MustCompile(`(?m)^    (export|runtime) .*`).FindAllString(harness.ReadFile(t, "README.md"), -1), "\n")
	if out := run(t, t.TempDir(), script); !strings.Contains(out, "Many things.") {
		t.Errorf("printed:\n%s", out)
	}
}

func TestTutorial(t *testing.T) {
	t.Parallel()
	script, steps := withRuntime(t), harness.Fenced(harness.ReadFile(t, "docs/guides/tutorial.md"), "sh")
	script += steps[0] + "trap 'kill %1' EXIT\nuntil (: </dev/tcp/127.0.0.1/7070) 2>/dev/null; do kill -0 $!; sleep 0.1; done\n" + strings.Join(steps[1:], "")
	out := run(t, t.TempDir(), strings.ReplaceAll(script, "7070", fmt.Sprint(testenv.ReservePort(t, "127.0.0.1").Port())))
	if !strings.Contains(out, "exit status 3") || !strings.Contains(out, "Order 1042 is refunded.") {
		t.Errorf("the Run was not suspended and then completed:\n%s", out)
	}
}

func TestReadme_CodeBuildsInSeparateModule(t *testing.T) {
	blocks := harness.Fenced(harness.ReadFile(t, "README.md"), "go")
	if len(blocks) != 1 || strings.Count(blocks[0], "\n") > 12 {
		t.Fatalf("the README has %d code blocks", len(blocks))
	}
	embed(t, fmt.Sprintf(`package main

import (
	"context"
	"fmt"

	"github.com/psych-systems/psych-go"
)

func embed(ctx context.Context) {
%s	_ = err
}

func main() { embed(context.Background()) }
`, blocks[0]))
}

func TestDocs_ClusterCodeBuildsInSeparateModule(t *testing.T) {
	blocks := harness.Fenced(harness.ReadFile(t, "examples/cluster/README.md"), "go")
	if len(blocks) != 1 {
		t.Fatalf("the document has %d code blocks", len(blocks))
	}
	imports, body, _ := strings.Cut(blocks[0], "\n)\n")
	embed(t, fmt.Sprintf(`package main

import "context"

%s
)

func key(context.Context) (secret.Text, error) { return secret.NewText("k"), nil }

func embed(ctx, closing context.Context, url string, identityKey, tokenKey secret.Text) {
%s	_ = err
}

func main() { embed(context.Background(), context.Background(), "", secret.Text{}, secret.Text{}) }
`, imports, body))
}

// embed compiles a program in a separate module, and returns its directory.
func embed(t *testing.T, source string) string {
	t.Helper()
	dir := newModule(t, source)
	runOffline(t, dir, "go vet ./...")
	return dir
}

// newModule creates a module outside the checkout, adding the dependency as the guide describes, and returns its directory.
// It first downloads what the module needs, so run further go commands with [runOffline].
func newModule(t *testing.T, source string) string {
	t.Helper()
	testenv.Heavy(t, "builds another module")
	root, err := filepath.Abs(".")
	if err != nil {
		t.Fatal(err)
	}
	testenv.DownloadModulesFor(t, root, source)
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "main.go"), []byte(source), 0o600); err != nil {
		t.Fatal(err)
	}
	runOffline(t, dir, "go mod init example.com/embedding && cp "+shellQuote(filepath.Join(root, "go.sum"))+" .")
	for _, command := range commands(harness.ReadFile(t, "docs/guides/embedding.md")) {
		if strings.HasPrefix(command, "go mod ") {
			runOffline(t, dir, strings.ReplaceAll(command, "../psych-go", shellQuote(root)))
		}
	}
	return dir
}

func TestDocs_YAMLExamplesAreValid(t *testing.T) {
	var blocks []string
	for _, text := range pages(t) {
		blocks = append(blocks, harness.Fenced(text, "yaml")...)
	}
	specs, configurations := 0, 0
	for _, block := range blocks {
		switch {
		case strings.HasPrefix(block, "name:") && strings.Contains(block, "\nskills: [skills/"):
			dir, skill := t.TempDir(), harness.Fenced(harness.ReadFile(t, "docs/guides/context.md"), "markdown")[0]
			err := os.CopyFS(dir, fstest.MapFS{
				"skills/refund-policy/SKILL.md": {Data: []byte(skill)}, "vendor/skills/other/SKILL.md": {Data: []byte(strings.ReplaceAll(skill, "refund-policy", "other"))},
			})
			if _, parseErr := spec.ParseWithFiles(filepath.Join(dir, "block"), []byte(block), os.ReadFile); err != nil || parseErr != nil {
				t.Errorf("%v, %v in\n%s", err, parseErr, block)
			}
		case strings.HasPrefix(block, "name:"):
			specs++
			if _, err := spec.Parse("block", []byte(block)); err != nil {
				t.Errorf("%v in\n%s", err, block)
			}
		case strings.HasPrefix(block, "model:"), strings.HasPrefix(block, "store:"):
			configurations++
			if _, err := config.Parse("block", []byte(block)); err != nil {
				t.Errorf("%v in\n%s", err, block)
			}
		case strings.HasPrefix(block, "turns:"):
			if _, err := scripted.Parse("block", []byte(block)); err != nil {
				t.Errorf("%v in\n%s", err, block)
			}
		}
	}
	if specs < 3 || configurations < 5 {
		t.Errorf("%d Specs and %d configurations were read", specs, configurations)
	}
}

// The key in the example secrets file must be usable for sealing tokens.
func TestDocs_ExampleKeySealsTokens(t *testing.T) {
	file, found := filepath.Join(t.TempDir(), "secrets.yaml"), 0
	for _, block := range harness.Fenced(harness.ReadFile(t, "docs/reference/configuration.md"), "yaml") {
		if !strings.HasPrefix(block, "acme:") {
			continue
		}
		found++
		if err := os.WriteFile(file, []byte(block), 0o600); err != nil {
			t.Fatal(err)
		}
		key, err := secret.NewFile(file, secret.NewIdentities(secret.Text{})).Process("tokens")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := tokenstore.Seal(memory.New(), key); err != nil {
			t.Error(err)
		}
	}
	if found != 1 {
		t.Errorf("%d files of secrets were read", found)
	}
}

func TestDocs_ClusterInitCreatesNodeCertificates(t *testing.T) {
	dir, made := t.TempDir(), 0
	for _, block := range harness.Fenced(harness.ReadFile(t, "docs/guides/cluster.md"), "sh") {
		if strings.HasPrefix(block, "runtime cluster init") {
			made++
			run(t, dir, withRuntime(t)+block)
		}
	}
	certificates, err := mutualtls.Open(mutualtls.Files{
		CA: filepath.Join(dir, "certs/ca.pem"), Certificate: filepath.Join(dir, "certs/n1.pem"), Key: filepath.Join(dir, "certs/n1-key.pem"),
	}, func(err error) { t.Error(err) })
	if err != nil || made != 1 {
		t.Fatalf("%d authorities and their nodes: %v", made, err)
	}
	if err := certificates.Covers("n1.example.com"); err != nil {
		t.Error(err)
	}
}
