package servers_test

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/npm"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/internal/testutil/venv"
	"github.com/psych-systems/psych-go/mcptest"
)

// startRecipe skips the test unless this tier and this machine can run a recipe that needs the programs.
func startRecipe(t *testing.T, programs ...string) {
	t.Helper()
	testenv.Heavy(t, "needs Python and the command")
	for _, program := range programs {
		testenv.Program(t, program)
	}
	t.Parallel()
}

// runRecipe runs a script of testdata/recipes, which executes the code of a guide or an example against "runtime serve".
func runRecipe(t *testing.T, script, guide string, variables ...string) {
	t.Helper()
	scripts := testenv.Path("test", "e2e", "servers", "testdata", "recipes")
	client := testenv.Path("clients", "python", "src")

	// The go command caches a result until a file that the test itself has opened changes.
	harness.ReadFile(t, guide)
	patterns := []string{filepath.Join(scripts, "*.py"), filepath.Join(client, "psych_client", "*.py")}
	if filepath.Base(guide) == "README.md" {
		example := testenv.Path(filepath.Dir(guide))
		patterns = append(patterns, filepath.Join(example, "*.py"), filepath.Join(example, "*.yaml"))
	}
	for _, pattern := range patterns {
		sources, err := filepath.Glob(pattern)
		testfail.On(t, err)
		for _, source := range sources {
			_, err := os.Stat(source)
			testfail.On(t, err)
		}
	}

	python := venv.InstallCurrent(t, filepath.Join(scripts, "requirements.txt"))
	command := python.Command(t, "python", "-B", filepath.Join(scripts, script))
	command.Dir = t.TempDir()
	command.Env = append(command.Env,
		"PATH="+os.Getenv("PATH"),
		"PYTHONPATH="+client,
		"PSYCH_RUNTIME="+testenv.RuntimeBinary(t),
		"GUIDE="+testenv.Path(guide),
		fmt.Sprint("RUNTIME_PORT=", testenv.ReservePort(t, "127.0.0.1").Port()),
		fmt.Sprint("BACKEND_PORT=", testenv.ReservePort(t, "127.0.0.1").Port()),
	)
	command.Env = append(command.Env, variables...)
	if output, err := command.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, output)
	}
}

func TestRecipe_CodingAgent(t *testing.T) {
	startRecipe(t, "bwrap", "curl", "git", "node")
	shell := npm.Install(t, "shell-server", os.DirFS("testdata/shell"))
	runRecipe(t, "coding.py", "examples/coding-agent/README.md", "SHELL_SERVER="+shell)
}

func TestRecipe_BrowserAgent(t *testing.T) {
	startRecipe(t, "bwrap", "node", "/usr/lib/chromium/chromium")
	browser := npm.Install(t, "playwright-server", os.DirFS("testdata/playwright"))
	files := npm.Install(t, "stdio-servers", os.DirFS("testdata/servers"))
	runRecipe(t, "browser.py", "examples/browser-agent/README.md", "BROWSER_SERVER="+browser, "FILE_SERVER="+files)
}

func TestRecipe_MailAssistant(t *testing.T) {
	startRecipe(t, "bwrap", "node", "/usr/lib/chromium/chromium", "/usr/lib/dovecot/imap")
	harness.ReadFile(t, "test/e2e/servers/testdata/recipes/mailassistant.cjs") // a change must invalidate the cached result
	server := venv.Install(t, "testdata/recipes/mail-server.txt", "--compile-bytecode")
	browser := npm.Install(t, "playwright-server", os.DirFS("testdata/playwright"))
	_, port, err := net.SplitHostPort(testenv.LoopbackAddress(t))
	testfail.On(t, err)
	runRecipe(t, "mailassistant.py", "examples/mail-assistant/README.md",
		"MAIL_SERVER="+string(server), "NODE_PATH="+filepath.Join(browser, "node_modules"), "IMAP_PORT="+port)
}

func TestRecipe_Alerts(t *testing.T) {
	startRecipe(t, "curl", "openssl")
	runRecipe(t, "alerts.py", "examples/alerts/README.md")
}

// This runs the page's commands. TestFunctions in test/e2e/clients tests the backend in depth.
func TestRecipe_FastAPI(t *testing.T) {
	startRecipe(t, "curl", "openssl")
	runRecipe(t, "chatbackend.py", "examples/fastapi/README.md")
}

func TestRecipe_Retrieval(t *testing.T) {
	startRecipe(t)
	runRecipe(t, "retrieval.py", "docs/guides/recipes.md", "SECTION=Retrieval (RAG)")
}

func TestRecipe_Monitor(t *testing.T) {
	startRecipe(t)
	runRecipe(t, "monitor.py", "docs/guides/schedules.md", "SECTION=Report only what is new")
}

func TestRecipe_GroupChat(t *testing.T) {
	startRecipe(t)
	runRecipe(t, "groupchat.py", "docs/guides/recipes.md", "SECTION=A bot in a group chat")
}

func TestRecipe_CustomerServers(t *testing.T) {
	startRecipe(t)
	_, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
	runRecipe(t, "customers.py", "docs/guides/administration.md", "SECTION=Let customers add their own servers", "OAUTH_SERVER="+server.URL())
}
