package interop_test

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"image"
	"image/png"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/npm"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/venv"
	"github.com/psych-systems/psych-go/mcptest"
)

// screenshots is an environment variable, because the test repeats itself in another process.
const screenshots = "PSYCH_SCREENSHOTS"

// emptyMemory ends the first message of a conversation whose user has saved no memory.
const emptyMemory = "[Memory is empty.]"

// Two users chat through Open WebUI in Chromium. Each scenario starts a new chat:
//
//   - Both sign in through the identity provider. Ann follows the chat's link to the console, connects a server there, and gets
//     her answer. Bob is still asked to connect it.
//   - While a required server rejects the Run's requests, the chat shows why.
//   - Text appears before the model finishes, the chat gets its title, and no request for a title reaches an agent with tools.
//   - After an approval, Regenerate and Continue Response get the answer, and the call runs once. Regenerating that answer
//     needs a new approval.
//   - After the user goes back to an earlier response, the next message continues that one.
//   - Stop cancels the Run during text, a call or an approved call. Regenerate does not reuse the approval.
//   - After a reload, the response continues, and its call runs once.
//   - The model reads an attached document and image. Tool results and approvals survive, although each request has other passages.
//   - If both send the same message, Ann's approval does not apply to Bob's call, and his agent reads none of her messages,
//     memory or files.
//   - With show_reasoning and show_tools, the reasoning and each call's line appear under "Thought", also after an approval,
//     and the next message continues the conversation.
//   - Open WebUI executes a call of its built-in tool, and the model reads the result.
//
// Set PSYCH_SCREENSHOTS to a directory to see the pages. The connection is set through environment variables, not in the
// admin pages, and embeddings come from a mock. The 740 MB environment omits the packages for local models, speech and OCR.
// To update it, give "uv pip compile" an --excludes file with the names in the first lines of testdata/python/openwebui.txt.
func TestLargePeer_OpenWebUI(t *testing.T) {
	testenv.LargePeer(t, "needs Open WebUI")
	env := pythonEnv(t, "openwebui")
	npm.Install(t, "browser", os.DirFS(testenv.Path("internal", "testutil", "browser"))) // while the registry can be reached
	npm.Install(t, "oidcprovider", os.DirFS(testenv.Path("internal", "testutil", "oidcprovider")))
	testenv.RuntimeBinary(t)
	if !venv.Isolate(t) {
		return
	}
	w, chromium := startWebUI(t, env), browser.Start(t)
	w.signIn(chromium, "admin")
	ann, bob := w.signIn(chromium, "ann"), w.signIn(chromium, "bob")
	w.wantNoLocalAccounts()
	connectServer(ann, bob)
	waitForServer(ann)

	for _, scenario := range []func(*webUser){chatWithTitle, approveAndRegenerate, approveAndContinue, stopResponses, reloadPage, attachDocument} {
		ann.newChat("support")
		scenario(ann)
	}
	ann.newChat("thinker")
	watchAgentWork(ann)
	keepUsersApart(ann, bob)

	bob.newChat("builtin") // Open WebUI executes this tool
	bob.send("time", "current_timestamp\":")

	for _, request := range w.model.Requests() {
		if request.Model != "titles" && bytes.Contains(request.Body, []byte("<chat_history>")) {
			t.Errorf("an agent with tools got a task of Open WebUI: %s", request.Body)
		}
	}
	w.wantExecuted()
}

// connectServer follows the chat's link to the console, and logs in to a server there.
func connectServer(ann, bob *webUser) {
	ann.newChat("librarian")
	run := noticeRun(ann.send("search", "is waiting for authorization"))
	ann.screenshot("connect")
	ann.page.Do(lastMessage+`
		const opened = page.context().waitForEvent("page");
		await last.getByRole("link", { name: given }).click();
		const tab = await opened;
		await tab.getByRole("button", { name: "Sign in with SSO" }).click(); // the provider still knows the user
		await tab.getByRole("button", { name: "Connect", exact: true }).click();
		await tab.getByText("wiki is connected").waitFor();
		await tab.close();
	`, "#/waiting/"+run, nil)
	ann.awaitStatus(run, "completed")
	ann.regenerate("Result: find 10 is done")
	ann.screenshot("connected")
	ann.wantExecuted("find 10")

	bob.newChat("librarian")
	bob.send("search", "is waiting for authorization")
	bob.wantExecuted()
}

// waitForServer sends a message while a required server rejects every listing.
func waitForServer(u *webUser) {
	u.crm.On("tools/list", mcptest.Status(http.StatusTooManyRequests, "text/plain", "monthly quota exceeded"))
	u.newChat("sales")
	u.start("hello", "Waiting for the server crm")
	u.page.Do(lastMessage+`await last.getByText("monthly quota exceeded").first().waitFor()`, nil, nil) // it is visible without a click
	u.screenshot("quota")
	u.crm.On("tools/list")
	if shown := u.await("You wrote: hello"); strings.Contains(shown, "quota") {
		u.t.Errorf("after the wait, the page shows %q", shown)
	}
	u.send("thanks", "You wrote: thanks")
	u.wantRead("hello", "You wrote: hello", "thanks")
}

func chatWithTitle(u *webUser) {
	u.send("find 1", "Result: find 1 is done")
	u.page.Do(`await page.getByRole("heading", { name: "About find 1" }).waitFor()`, nil, nil)
	u.send("thanks", "You wrote: thanks")
	u.wantRead(emptyMemory, "find 1", "One moment.", "find 1 is done", "Result: find 1 is done", "thanks")
	u.wantExecuted("find 1")
}

func approveAndRegenerate(u *webUser) {
	run := noticeRun(u.send("refund 2", "is waiting for approval"))
	u.screenshot("approval")
	u.regenerate(run)
	u.wantExecuted()
	u.approve(run)
	u.regenerate("Result: refund 2 is done")
	u.wantExecuted("refund 2")

	// The user has the answer, so this is a new Run, whose call needs its own approval.
	second := noticeRun(u.regenerate("is waiting for approval"))
	u.page.Do(`await page.getByRole("button", { name: "Previous message" }).click()`, nil, nil)
	u.await("Result: refund 2 is done")
	u.send("yes", "You wrote: yes")
	u.wantRead(emptyMemory, "refund 2", "One moment.", "refund 2 is done", "Result: refund 2 is done", "yes")
	u.awaitStatus(second, "aborted")
	u.wantExecuted()
}

func approveAndContinue(u *webUser) {
	u.approve(noticeRun(u.send("refund 3", "is waiting for approval")))
	u.page.Do(`await page.getByRole("button", { name: "Continue Response" }).click()`, nil, nil)
	if shown := u.await("Result: refund 3 is done"); !strings.Contains(shown, "approval.\n\nResult") {
		u.t.Errorf("the page shows %q", shown)
	}
	u.screenshot("continued")
	u.wantExecuted("refund 3")
}

func stopResponses(u *webUser) {
	u.start("ramble", "Once upon a time") // the model never finishes, so the text was streamed
	u.screenshot("streaming")
	u.stop()
	u.start("wait 4", "One moment.")
	u.awaitExecuted("wait 4")
	u.stop()
	u.send("hello", "You wrote: hello")
	u.wantExecuted()

	// An approval is for one execution, even if the user stops it and regenerates.
	run := noticeRun(u.send("ship 5", "is waiting for approval"))
	u.call(u.api+"/v1/runs/"+run+"/approve", "cho", "{}")
	u.awaitExecuted("ship 5")
	u.page.Do(regenerateScript, nil, nil)
	u.page.Do(shownScript, "One moment.", nil)
	u.stop()
	if again := noticeRun(u.regenerate("is waiting for approval")); again == run {
		u.t.Errorf("the stopped run %s waits again", run)
	}
	u.wantExecuted()
}

func reloadPage(u *webUser) {
	u.start("wait 6", "One moment.")
	u.awaitExecuted("wait 6")
	u.page.Do(`await page.reload(); await page.getByRole("button", { name: "Stop", exact: true }).waitFor()`, nil, nil)
	u.page.Do(shownScript, "One moment.", nil)
	close(u.release)
	u.awaitStatus(u.newestRun(), "completed")
	u.await("Result: wait 6 is done")
	u.page.Do(`await page.reload()`, nil, nil)
	u.await("Result: wait 6 is done")
	u.send("thanks", "You wrote: thanks")
	u.wantRead(emptyMemory, "wait 6", "One moment.", "wait 6 is done", "Result: wait 6 is done", "thanks")
	u.wantExecuted()
}

func attachDocument(u *webUser) {
	var document []byte
	for i := range 12 {
		document = fmt.Appendf(document, "%s\n\n", strings.Repeat(fmt.Sprintf("Passage %d on teapots. ", i), 35))
	}
	u.attach("orders.txt", "text/plain", document)
	u.send("find 7", "Result: find 7 is done")
	u.approve(noticeRun(u.send("refund 7", "is waiting for approval")))
	u.regenerate("Result: refund 7 is done")
	u.screenshot("document")
	u.wantRead(emptyMemory, "on teapots", "One moment.", "find 7 is done", "Result: find 7 is done", "on teapots", "One moment.", "refund 7 is done")
	u.wantExecuted("find 7", "refund 7")
}

// watchAgentWork uses a Spec with show_reasoning and show_tools.
func watchAgentWork(u *webUser) {
	wantThoughts := func(want ...string) {
		u.t.Helper()
		u.page.Do(lastMessage+`for (const section of await last.getByText(/^Thought/).all()) await section.click();`, nil, nil)
		for _, text := range want {
			u.page.Do(shownScript, text, nil)
		}
	}
	if shown := u.send("find 9", "Result: find 9 is done"); strings.Contains(shown, "desk") {
		u.t.Errorf("the answer includes the reasoning: %q", shown)
	}
	wantThoughts("The desk knows order 9.", "Calling desk__find")
	u.screenshot("reasoning")

	u.approve(noticeRun(u.send("refund 9", "is waiting for approval")))
	u.page.Do(`await page.getByRole("button", { name: "Continue Response" }).click()`, nil, nil)
	u.await("Result: refund 9 is done")
	wantThoughts("Calling desk__refund")
	u.screenshot("reasoning-continued")
	u.send("thanks", "You wrote: thanks")
	u.wantRead("find 9", "One moment.", "find 9 is done", "Result: find 9 is done",
		"refund 9", "One moment.", "refund 9 is done", "Result: refund 9 is done", "thanks")
	u.wantExecuted("find 9", "refund 9")
}

func keepUsersApart(ann, bob *webUser) {
	var picture bytes.Buffer
	must(ann.t, png.Encode(&picture, image.NewGray(image.Rect(0, 0, 64, 64))))
	ann.newChat("support")
	ann.attach("receipt.png", "image/png", picture.Bytes())
	ann.send("remember allergic-to-nuts", "Result: Wrote")
	if images := ann.lastRequest().Images; images != 1 {
		ann.t.Errorf("the model got %d images", images)
	}
	ann.send("list /files", "file.png")
	ann.screenshot("image")
	ann.newChat("support")
	notice := ann.send("refund 8", "is waiting for approval")
	ann.wantRead("allergic-to-nuts", "refund 8")

	since := len(ann.model.Requests())
	bob.newChat("support")
	run := noticeRun(bob.send("refund 8", "is waiting for approval"))
	bob.wantRead(emptyMemory, "refund 8")
	bob.awaitStatus(noticeRun(notice), "suspended")
	ann.approve(noticeRun(notice))
	bob.regenerate(run)
	bob.wantExecuted("refund 8")
	bob.send("list /files", "Result:")
	bob.send("list /memory", "Result:")
	for _, request := range ann.model.Requests()[since:] {
		if bytes.Contains(request.Body, []byte("list /")) && regexp.MustCompile(`allergic|teapots|file\.png|refund 8 is done`).Match(request.Body) {
			bob.t.Errorf("Bob's agent read %s", request.Body)
		}
	}
	for user, run := range map[*webUser]string{ann: noticeRun(notice), bob: run} {
		if got := user.call(user.api+"/v1/runs/"+run, "cho", "").Get("scope.principal").Str; got != user.id {
			user.t.Errorf("the Run of user %s belongs to %s", user.id, got)
		}
	}
}

// webUser is a user of Open WebUI, with a browser profile.
type webUser struct {
	*webUI
	id   string
	page *browser.Page
}

// signIn signs a user in at the identity provider. The first becomes the admin of Open WebUI.
func (w *webUI) signIn(chromium *browser.Browser, name string) *webUser {
	u := &webUser{w, name + "@example.com", chromium.Open(w.t, browser.Look{})}
	u.page.Do(`
		await page.goto(given.url + "/oauth/oidc/login");
		await page.getByLabel("User").fill(given.name);
		await page.getByRole("button", { name: "Log in" }).click();
		await page.locator("#chat-input").waitFor();
	`, map[string]string{"url": w.url, "name": name}, nil)
	return u
}

// wantNoLocalAccounts checks that the guide's settings keep a user from choosing a colleague's address.
func (w *webUI) wantNoLocalAccounts() {
	for _, route := range []string{"signup", "signin"} {
		account := strings.NewReader(`{"name": "Cho", "email": "cho@example.com", "password": "password-of-cho"}`)
		request, err := http.NewRequestWithContext(w.t.Context(), http.MethodPost, w.url+"/api/v1/auths/"+route, account)
		must(w.t, err)
		request.Header.Set("Content-Type", "application/json")
		response, err := http.DefaultClient.Do(request)
		must(w.t, err)
		_ = response.Body.Close()
		if response.StatusCode != http.StatusForbidden {
			w.t.Errorf("%s got %s", route, response.Status)
		}
	}
}

const (
	lastMessage = `const last = page.getByRole("log").getByRole("listitem").last();`
	// shownScript waits until the last message has the given text.
	shownScript = lastMessage + `await last.filter({ hasText: given }).waitFor();`
	// regenerateScript returns when the new response has replaced the old one.
	regenerateScript = lastMessage + `
		const replaced = await last.locator("[id^=message-]").first().getAttribute("id");
		await last.getByRole("button", { name: "Regenerate" }).last().click();
		await page.getByText("Try Again").click();
		await page.locator("#" + replaced).waitFor({ state: "detached" });`
)

func (u *webUser) newChat(spec string) {
	u.t.Helper()
	u.page.Do(`await page.goto(given.url + "/?model=" + given.spec); await page.getByRole("button", { name: "Selected model: " + given.spec }).waitFor()`,
		map[string]string{"url": u.url, "spec": spec}, nil)
}

// start sends a message, and waits until the response has the text want.
func (u *webUser) start(text, want string) {
	u.t.Helper()
	u.page.Do(`
		const messages = page.getByRole("log").getByRole("listitem"), count = await messages.count();
		await page.locator("#chat-input").click();
		await page.keyboard.insertText(given.text);
		await page.getByRole("button", { name: "Send message" }).click();
		await messages.nth(count + 1).filter({ hasText: given.want }).waitFor();
	`, map[string]string{"text": text, "want": want}, nil)
}

// await returns the last response once it has the text want and is complete.
func (u *webUser) await(want string) (shown string) {
	u.t.Helper()
	u.page.Do(shownScript+`await last.getByRole("button", { name: "Regenerate" }).last().waitFor(); return last.innerText()`, want, &shown)
	return shown
}

func (u *webUser) send(text, want string) string {
	u.t.Helper()
	u.start(text, want)
	return u.await(want)
}

func (u *webUser) regenerate(want string) string {
	u.t.Helper()
	u.page.Do(regenerateScript, nil, nil)
	return u.await(want)
}

// stop presses Stop, which must cancel the newest Run.
func (u *webUser) stop() {
	u.t.Helper()
	u.page.Do(`await page.getByRole("button", { name: "Stop", exact: true }).click()`, nil, nil)
	u.awaitStatus(u.newestRun(), "aborted")
	u.await("")
}

func (u *webUser) attach(name, mediaType string, content []byte) {
	u.t.Helper()
	u.page.Do(`
		const uploaded = page.waitForResponse(/\/process\/status/);
		await page.locator("input[type=file][multiple]").first().setInputFiles({ name: given.name, mimeType: given.type, buffer: Buffer.from(given.data, "base64") });
		await (await uploaded).finished();
	`, map[string]string{"name": name, "type": mediaType, "data": base64.StdEncoding.EncodeToString(content)}, nil)
}

func (u *webUser) screenshot(name string) {
	if directory := os.Getenv(screenshots); directory != "" {
		u.page.Do(`await page.screenshot({ path: given })`, filepath.Join(directory, "openwebui-"+name+".png"), nil)
	}
}

func noticeRun(shown string) string { return regexp.MustCompile(`run_\w+`).FindString(shown) }

// approve approves a Run's call as an approver does, outside Open WebUI.
func (w *webUI) approve(run string) {
	w.t.Helper()
	w.call(w.api+"/v1/runs/"+run+"/approve", "cho", "{}")
	w.awaitStatus(run, "completed")
}

func (w *webUI) newestRun() string {
	w.t.Helper()
	return w.call(w.api+"/v1/runs?spec=support", "cho", "").Get("runs.0.run_id").Str
}

func (w *webUI) awaitStatus(run, want string) {
	w.t.Helper()
	harness.Eventually(w.t, run+" is "+want, func() bool { return w.call(w.api+"/v1/runs/"+run, "cho", "").Get("status").Str == want })
}

func (w *webUI) awaitExecuted(call string) {
	w.t.Helper()
	harness.Eventually(w.t, call+" is executed", func() bool { return len(w.executed) > 0 })
	w.wantExecuted(call)
}

// wantExecuted checks the calls that the MCP server has executed since the last check.
func (w *webUI) wantExecuted(want ...string) {
	w.t.Helper()
	var got []string
	for len(w.executed) > 0 {
		got = append(got, <-w.executed)
	}
	if !slices.Equal(got, want) {
		w.t.Errorf("the server executed %q, want %q", got, want)
	}
}

// lastRequest returns the newest model request of an agent.
func (w *webUI) lastRequest() mcptest.ModelRequest {
	requests := slices.DeleteFunc(w.model.Requests(), func(r mcptest.ModelRequest) bool { return r.Model == "titles" })
	return requests[len(requests)-1]
}

// wantRead checks that each message of that request, after the system prompt, contains the corresponding text.
func (w *webUI) wantRead(want ...string) {
	w.t.Helper()
	read := w.lastRequest().Messages[1:]
	if !slices.EqualFunc(read, want, func(m mcptest.ModelMessage, text string) bool { return strings.Contains(m.Content, text) }) {
		w.t.Errorf("the model read %+v, want %q", read, want)
	}
}
