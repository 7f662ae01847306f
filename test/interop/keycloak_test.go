package interop_test

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/internal/testutil/npm"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/venv"
)

// Users sign in to the console and log in to servers in Chromium, with the real Keycloak and the settings of the guides.
// Keycloak is slow to start, so the subtests share it. Each has its own browser profiles.
func TestKeycloak(t *testing.T) {
	testenv.LargePeer(t, "needs Keycloak")
	installation := installKeycloak(t)
	npm.Install(t, "browser", os.DirFS(testenv.Path("internal", "testutil", "browser"))) // while the registry can be reached
	testenv.RuntimeBinary(t)
	if !venv.Isolate(t) {
		return
	}
	d := startRealmDeployment(t, startKeycloak(t, installation))
	chromium := browser.Start(t)
	for _, subtest := range []struct {
		name string
		run  func(*testing.T, *realmDeployment, *browser.Browser)
	}{
		{"ConsoleSignIn", testRealmSignIn},
		{"RotatingRefreshTokens", testRealmRotation},
		{"MissingAudience", testRealmAudience},
		{"OmitOfflineAccess", testRealmOfflineAccess},
		{"ClientCredentials", testRealmClientCredentials},
	} {
		t.Run(subtest.name, func(t *testing.T) { subtest.run(t, d, chromium) })
	}
}

// Only the roles that the guide names count. The console renews its token, and revokes it at the sign-out.
func testRealmSignIn(t *testing.T, d *realmDeployment, chromium *browser.Browser) {
	bob := d.signIn(t, chromium, "Bob")
	if caller := bob.request("/v1/caller", ""); caller.Get("roles.#").Int() != 0 {
		t.Errorf("the roles of another application count: %s", caller)
	}
	ann := d.signIn(t, chromium, "Ann")
	if caller := ann.request("/v1/caller", ""); caller.Get("scope.tenant").Str != "acme" || caller.Get("roles").Raw != `["approver"]` {
		t.Errorf("Ann is %s", caller)
	}
	ann.page.Do(`
		const before = await page.evaluate(() => sessionStorage.getItem("psych.token"));
		await page.clock.setSystemTime(Date.now() + 60 * 60_000);
		await page.evaluate(() => dispatchEvent(new Event("refresh")));
		await page.waitForFunction((old) => ![old, null].includes(sessionStorage.getItem("psych.token")), before);
		await Promise.all([page.waitForResponse(/\/revoke$/), page.getByRole("button", { name: "Sign out" }).click()]);

		// Keycloak still has her session, but must ask for the password again.
		await page.getByRole("button", { name: "Sign in with SSO" }).click();
		await page.locator("#password").waitFor();
	`, nil, nil)
	for _, eventType := range []string{"REFRESH_TOKEN", "REVOKE_GRANT"} {
		if len(d.keycloak.events(t, "psych-console", eventType)) == 0 {
			t.Errorf("Keycloak has no event %s of the console", eventType)
		}
	}
	d.wantRefreshTokenType(t, "psych-console", "Refresh")
}

// Keycloak rejects a refresh token that has been used. In each round, both processes need a new access token at the same time.
func testRealmRotation(t *testing.T, d *realmDeployment, chromium *browser.Browser) {
	ann := d.signIn(t, chromium, "Ann")
	ann.authorize("hr", "You are ann")
	d.wantRefreshTokenType(t, "psych-hr", "Offline")

	callBothProcesses := func() {
		const call = `{"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": "hr__whoami", "arguments": {}}}`
		var calls sync.WaitGroup
		for _, origin := range d.origins {
			for range 3 {
				calls.Go(func() {
					// A call through the gateway is executed by the process that receives it.
					if response := requestJSON(t, origin+"/mcp/hr", ann.token, call); response.Get("result.content.0.text").Str != "ann" {
						t.Errorf("%s responded with %s", origin, response)
					}
				})
			}
		}
		calls.Wait()
	}
	callBothProcesses()
	earlierRefreshes := len(d.keycloak.events(t, "psych-hr", "REFRESH_TOKEN"))
	const rounds = 5
	for range rounds {
		d.servers["hr"].revokeTokens()
		callBothProcesses()
	}
	if refreshes := len(d.keycloak.events(t, "psych-hr", "REFRESH_TOKEN")) - earlierRefreshes; refreshes != rounds {
		t.Errorf("got %d refreshes in %d rounds", refreshes, rounds)
	}
	if rejected := d.keycloak.events(t, "psych-hr", "REFRESH_TOKEN_ERROR"); len(rejected) > 0 {
		t.Errorf("Keycloak rejected refreshes: %s", rejected)
	}
}

func testRealmAudience(t *testing.T, d *realmDeployment, chromium *browser.Browser) {
	d.signIn(t, chromium, "Ann").authorize("wiki", "check that the tokens have the audience")
}

// Keycloak forbids offline tokens to a client without the scope, and to a user without the role.
func testRealmOfflineAccess(t *testing.T, d *realmDeployment, chromium *browser.Browser) {
	d.signIn(t, chromium, "Ann").authorize("expenses", "Invalid scopes")
	bob := d.signIn(t, chromium, "Bob")
	bob.authorize("hr", "Offline tokens not allowed")

	bob.authorize("travel", "You are bob")
	d.wantRefreshTokenType(t, "psych-travel", "Refresh")
	d.servers["travel"].revokeTokens()
	bob.wantAnswer("travel", "You are bob") // the grant can still be refreshed
}

func testRealmClientCredentials(t *testing.T, d *realmDeployment, chromium *browser.Browser) {
	bob := d.signIn(t, chromium, "Bob")
	bob.wantAnswer("reports", "You are service-account-psych-reports")
	d.servers["reports"].revokeTokens()
	bob.wantAnswer("reports", "You are service-account-psych-reports")
}

// wantRefreshTokenType checks the kind of refresh token that a client got at its latest login.
func (d *realmDeployment) wantRefreshTokenType(t *testing.T, client, want string) {
	t.Helper()
	logins := d.keycloak.events(t, client, "CODE_TO_TOKEN")
	if len(logins) == 0 || logins[0].Get("details.refresh_token_type").Str != want {
		t.Errorf("want a refresh token of the type %s for %s, got the logins %s", want, client, logins)
	}
}

// realmUser is a user who is signed in to the console.
type realmUser struct {
	t          *testing.T
	deployment *realmDeployment
	page       *browser.Page
	token      string
}

func (d *realmDeployment) signIn(t *testing.T, chromium *browser.Browser, name string) *realmUser {
	t.Helper()
	u := &realmUser{t: t, deployment: d, page: chromium.Open(t, browser.Look{})}
	u.page.Do(`
		page.setDefaultTimeout(60_000);
		await page.goto(given.url);
		await page.getByRole("button", { name: "Sign in with SSO" }).click();
		await page.locator("#username").fill(given.name);
		await page.locator("#password").fill("password");
		await page.getByRole("button", { name: "Sign In" }).click();
		await page.getByText(given.name + " Example").first().waitFor();
		return page.evaluate(() => sessionStorage.getItem("psych.token"));
	`, object{"url": d.console() + "#/runs", "name": name}, &u.token)
	return u
}

func (u *realmUser) request(path, body string) gjson.Result {
	u.t.Helper()
	return requestJSON(u.t, u.deployment.origins[0]+path, u.token, body)
}

// run starts a Run that calls whoami, and returns it once it has finished or is suspended.
func (u *realmUser) run(spec string) gjson.Result {
	u.t.Helper()
	return u.request("/v1/runs", fmt.Sprintf(`{"spec": %q, "input": %q, "wait": true}`, spec, spec+"__whoami"))
}

func (u *realmUser) wantAnswer(spec, want string) {
	u.t.Helper()
	if run := u.run(spec); !strings.Contains(run.Get("text").Str, want) {
		u.t.Errorf("want %q, got the Run %s", want, run)
	}
}

// authorize starts a Run that needs a login, presses Authorize on its page, and waits until the console shows a text.
// Keycloak still has the user's session, so it shows no page of its own.
func (u *realmUser) authorize(spec, want string) {
	u.t.Helper()
	run := u.run(spec)
	if run.Get("waits.0.kind").Str != "authorization" {
		u.t.Fatalf("the Run does not wait for a login: %s", run)
	}
	u.page.Do(`
		await page.goto(given.url);
		await page.getByRole("button", { name: "Authorize", exact: true }).first().click();
		await page.getByText(given.want).filter({ visible: true }).first().waitFor();
	`, object{"url": u.deployment.console() + "#/run/" + run.Get("run_id").Str, "want": want}, nil)
}
