package clients_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/npm"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
)

// run runs a program, and fails the test with its output if it fails. npm cannot reach a registry there.
func run(t *testing.T, directory, program string, arguments ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	command := exec.CommandContext(ctx, program, arguments...)
	command.Dir = directory
	command.Env = append(command.Environ(), npm.Offline()...)
	if output, err := command.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", program, err, output)
	}
}

// installClientTools installs the packages of tools/js and of the Python client's development environment, if necessary.
func installClientTools(t *testing.T) {
	t.Helper()
	for _, program := range []string{"python3.15", "npm"} {
		testenv.Program(t, program)
	}
	if err := testenv.RunInstaller(10*time.Minute, "", testenv.Path("clients", "check"), "--tools"); err != nil {
		t.Fatalf("cannot install the clients' tools: %v", err)
	}
}

// Each script in testdata/chat holds the scenarios of one client.
func TestNodeClients(t *testing.T) {
	files := os.DirFS("testdata/chat")
	directory := npm.Install(t, "chatclients", files)
	scripts := filepath.Join(directory, npm.Scripts(t, directory, files))
	for _, name := range []string{"openai", "agui", "aisdk", "copilotkit"} {
		t.Run(name, func(t *testing.T) {
			f := newChatFixture(t)
			control := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/drain" {
					f.apis[0].EndStreams()
					return
				}
				select {
				case f.release <- struct{}{}:
				case <-r.Context().Done():
				}
			}))
			defer control.Close()
			run(t, scripts, "node", name+".mjs", f.urls[0], f.urls[1], control.URL)
		})
	}
}

// buildExample type-checks and bundles examples/usechat, and returns the directory of the page.
func buildExample(t *testing.T) string {
	t.Helper()
	files := fstest.MapFS{}
	for _, name := range []string{"package.json", "package-lock.json", "tsconfig.json", "index.html", "app.tsx", "approval.tsx"} {
		data, err := os.ReadFile(testenv.Path("examples", "usechat", name))
		if err != nil {
			t.Fatal(err)
		}
		files[name] = &fstest.MapFile{Data: data}
	}
	directory := npm.Install(t, "usechat", files)
	page, programs := filepath.Join(directory, npm.Scripts(t, directory, files)), filepath.Join(directory, "node_modules", ".bin")
	run(t, page, filepath.Join(programs, "tsc"))
	run(t, page, filepath.Join(programs, "esbuild"), "app.tsx", "--bundle", "--outdir=.")
	return page
}

func TestUseChat_ApprovesStopsReloadsAndReconnectsInBrowser(t *testing.T) {
	tab := browser.Start(t).Open(t, browser.Look{})
	site := httptest.NewServer(http.FileServer(http.Dir(buildExample(t))))
	defer site.Close()
	f := newChatFixture(t)
	var node atomic.Int32
	balancer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { f.apis[node.Load()].ServeHTTP(w, r) }))
	defer balancer.Close()
	defer balancer.CloseClientConnections()
	const helpers = `
		const click = (name) => page.getByRole("button", {name, exact: true}).click();
		const idle = () => page.locator("[aria-busy=false]").waitFor({state: "attached"});
		const say = async (text) => { await idle(); await page.getByLabel("Message").fill(text); await click("Send"); };`
	tab.Do(helpers+`
		await page.goto(given[0]);
		await page.getByText("Settings").click();
		await page.getByLabel("API").fill(given[1]);
		await page.getByLabel("Token").fill("cho");
		await say("both");
		await page.getByRole("button", {name: "Approve"}).waitFor();
		await page.reload();
		await click("Approve");
		await page.getByText("I read: dropped").waitFor();
		await say("ask");
		await page.getByLabel("Which color?").waitFor();
		await page.reload();
		await page.getByLabel("Which color?").fill("blue");
		await page.keyboard.press("Enter");
		await page.getByText("I read: ").nth(1).waitFor();
		await say("slow");
		await page.getByText("shop__slow").waitFor();
		await page.reload();
		await page.locator("[aria-busy=true]").getByText("shop__slow: started").waitFor();
		await click("Stop");`, []string{site.URL, balancer.URL}, nil)
	f.awaitStatus(f.all()[0].RunID, journal.Status(journal.StateAborted))
	tab.Do(helpers+`
		await idle();
		await click("Regenerate");
		await page.locator("[aria-busy=true]").getByText("shop__slow: started").waitFor();
		await page.reload();
		await page.locator("[aria-busy=true]").getByText("shop__slow: started").waitFor();`, nil, nil)
	node.Store(1)
	f.apis[0].EndStreams()
	tab.Do(helpers+`await click("Reconnect");`, nil, nil)
	f.release <- struct{}{}
	want := []string{
		"both", "shop__find: done", "shop__drop: done", "I read: dropped",
		"ask", "ask_user: done", "I read: blue", // after a reload, request_input appears only for an open question
		"slow", "Working.", "shop__slow: done", "I read: finished",
	}
	const seeLog = `await seeTexts(page.locator("[role=log] p"), given);`
	tab.Do(seeLog, want, nil)
	tab.Do(`await page.reload();`+seeLog, want, nil)
	f.wantRuns(4)

	tab.Do(helpers+`
		await page.getByText("New chat").click();
		await say("drop");
		await click("Approve");
		await page.getByText("I read: dropped").waitFor();`, nil, nil)
	f.model.AnswerWith(func(mcptest.ModelRequest) mcptest.ModelAnswer {
		return mcptest.Ask(mcptest.ModelCall{ID: "again", Name: "shop__drop", Arguments: "{}"})
	})
	tab.Do(helpers+`
		await click("Regenerate");
		await page.getByText("Sent earlier: 1 × {} (ok). This call may repeat that.").waitFor();`, nil, nil)
	held := f.all()[0]
	_, err := f.runtimes[0].As(held.Scope).Send(t.Context(), held.RunID, harness.Agent(t, nil), "keep it")
	check(t, err)
	tab.Do(helpers+`
		await click("Approve");
		await page.getByText('Message since the call: "keep it" Nothing was approved').waitFor();`, nil, nil)
	if violations := tab.Violations(); len(violations) > 0 {
		t.Errorf("accessibility: %v", violations)
	}
}

// The page has another origin than the API.
func TestTypeScriptClient_WorksInBrowser(t *testing.T) {
	installClientTools(t)
	tab, site := browser.Start(t).Open(t, browser.Look{}), t.TempDir()
	run(t, "", testenv.Path("tools", "js", "node_modules", ".bin", "esbuild"), testenv.Path("clients", "typescript", "src", "index.ts"),
		"--bundle", "--format=iife", "--global-name=psych", "--outfile="+filepath.Join(site, "client.js"))
	if err := os.WriteFile(filepath.Join(site, "index.html"), []byte(`<link rel="icon" href="data:,"><script src="client.js"></script>`), 0o600); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(http.FileServer(http.Dir(site)))
	defer server.Close()
	f := newChatFixture(t)
	var got []string
	tab.Do(`
		await page.goto(given[0]);
		return page.evaluate(async (url) => {
			const client = new psych.Client(url, "cho");
			const run = await client.runs.start("support", "drop");
			for await (const event of run.events()) if (event.type === "wait") await event.approve();
			const { text } = await run.result();
			const { title } = await client.conversations.setTitle(run.id, "李明");
			await client.conversations.delete(run.id);
			return [text, title];
		}, given[1]);`, []string{server.URL, f.urls[0]}, &got)
	if want := []string{"I read: dropped", "李明"}; !slices.Equal(got, want) {
		t.Errorf("the page got %q, want %q", got, want)
	}
	f.wantRuns(0)
}
