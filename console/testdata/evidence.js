// Scenarios for evidence_test.go and roundtrip_test.go.
import { assertAbsent, capture, editor, follow, press, say, see, seeInView, seeRows, submit, visit, write } from "./helpers.js";

/** @import { Page } from "playwright-core" */
/** @import { Scenario } from "./helpers.js" */

const noResponse = "Your last action got no response.";

/** @param {Page} page */
const dialog = (page) => page.getByRole("dialog");

/** @param {Page} page */
const seeClosed = (page) => dialog(page).waitFor({ state: "detached" });

/** @param {Page} page @param {string} text */
const seeInBar = (page, text) => page.locator(".notification").getByText(text).waitFor();

/** @param {Page} page */
const policyBox = (page) => dialog(page).getByRole("textbox", { name: "Policy" });

/** @type {Scenario} */
export async function seeIdleFailure(page) {
  for (const route of ["overview", "servers"]) {
    await visit(page, route);
    await page.getByRole("heading", { name: route, level: 1 }).waitFor();
    const row = page.getByRole("listitem").filter({ hasText: "Failed when last used for globex/bob" }).first();
    await row.filter({ hasText: "last tried" }).locator("time").waitFor();
  }
}

/** @type {Scenario} */
export async function testShop(page) {
  await press(page, "Test shop");
  await see(page, "The server is reachable");
}

/** @type {Scenario} */
export async function seeNoFailure(page) {
  await visit(page, "overview");
  await page.reload();
  await see(page, "No server is known to be failing.");
}

/** @type {Scenario} */
export async function forgetFailure(page) {
  await visit(page, "supervision");
  await see(page, "failed when last used");
  await press(page, "Forget shop for globex/bob");
  await submit(page, "Forget");
  await see(page, "There are no connections.");
  await seeInBar(page, "The failure of shop for globex/bob is forgotten.");
}

/** @type {Scenario} */
export async function loseSave(page) {
  await visit(page, "secrets");
  await press(page, "Add secret");
  await submit(page, "Save", { Name: "key", Value: "first" });
  await seeInBar(page, "Saved the secret key");

  let lose = Promise.resolve();
  await page.route("**/secrets/key*", (route) => lose.then(() => route.abort()));
  await press(page, "Replace key");
  await submit(page, "Save", { Value: "second" });
  await dialog(page).getByText(noResponse).waitFor();
  await assertAbsent(page.getByText("Saved the secret"));
  await page.getByText("Reconnecting…").waitFor({ state: "detached" });
  await dialog(page).getByText(noResponse).waitFor();

  // The user closes the dialog while the next attempt is in flight.
  lose = seeClosed(page).catch(() => {}); // a rejection in a route handler would end the browser of all tests
  await submit(page, "Save");
  await page.getByText(noResponse).waitFor({ state: "detached" });
  page.once("dialog", (question) => question.accept());
  await press(page, "Close");
  await seeInBar(page, noResponse);

  await page.unrouteAll({ behavior: "wait" });
  await page.getByText("Reconnecting…").waitFor({ state: "detached" });
  await press(page, "Replace key");
  await submit(page, "Save", { Value: "third" });
  await seeInBar(page, "Saved the secret key");
  await assertAbsent(page.getByText(noResponse));
}

/** @type {Scenario} */
export async function testDesk(page) {
  await visit(page, "servers");
  await press(page, "Test desk");
  await see(page, "The server is reachable");
}

/** @type {Scenario} */
export async function seeMovedDesk(page, { url }) {
  await see(page, url);
  await assertAbsent(page.getByText("The server is reachable"));
}

/** @type {Scenario} */
export async function testInTenant(page, given) {
  await visit(page, "servers");
  await see(page, "acme can use no agent.");
  await page.getByLabel("Test in the tenant").selectOption("globex");
  await press(page, "Test billing");
  await see(page, "The server is reachable and has 1 tool.");
  await page.getByText("connected", { exact: true }).waitFor();
  await capture(page, given, "test-in-tenant");
  await follow(page, "View tools");
  await see(page, "billing__balance");
}

/** @type {Scenario} */
export async function tryInTenant(page, given) {
  await visit(page, "agent/biller");
  await page.getByLabel("Try it in the tenant").selectOption("globex");
  await see(page, "Its tools change that tenant's real data");
  const send = page.getByRole("button", { name: "Send the message" });
  await seeInView(send); // the choice of a tenant must not push the message box off the screen
  await say(page, "hello");
  await see(page, "I read: hello");
  await page.reload();
  await see(page, "I read: hello");
  await say(page, "again");
  await see(page, "I read: again");
  await capture(page, given, "draft-in-tenant");
}

/** @type {Scenario} */
export async function createClosedTenant(page, given) {
  await visit(page, "tenants");
  await press(page, "Add tenant");
  await dialog(page).getByText("the tenant can use no agent").waitFor();
  await submit(page, "Save", { Name: "globex" });
  await seeInBar(page, "Saved globex. With this policy, the tenant can use no agent");

  await press(page, "Edit globex");
  await write(policyBox(page), "{specs: [biller], allow: {}, models: []}");
  await see(page, "because models does not list their endpoint: biller.");
  await dialog(page).getByText("the tenant can use no agent").waitFor();
  await write(policyBox(page), "{specs: [biller, helper], allow: {}, models: [default]}");
  await see(page, "Agents that the tenant can use: biller, helper");
  await see(page, "the policy permits no tool: biller, helper.");
  await capture(page, given, "policy-effects");
  await submit(page, "Save");
  await seeClosed(page);
  await assertAbsent(page.getByText("can use no agent"));
}

/** @type {Scenario} */
export async function saveUntouchedPolicy(page) {
  await visit(page, "tenants");
  await press(page, "Edit acme");
  await policyBox(page).waitFor();
  await submit(page, "Save");
  await seeInBar(page, "Saved acme.");
}

/** @type {Scenario} */
export async function narrowPolicy(page) {
  await page.reload(); // the list has the saved policy's ETag
  await press(page, "Edit acme");
  await dialog(page).getByText("- sales").click();
  for (const key of ["End", "Shift+Home", "Backspace"]) await page.keyboard.press(key);
  await submit(page, "Save");
  await see(page, "only an operator can undo the change");
}

/** @type {Scenario} */
export async function confirmNarrowing(page) {
  await page.getByLabel("Save it anyway").check();
  await submit(page, "Save");
  await seeClosed(page);
}

/** @type {Scenario} */
export async function followUsageLink(page) {
  await visit(page, "usage?by=user");
  await follow(page, "acme/ann");
  await see(page, "from ann");
  await seeRows(page, 1);
  for (const name of [/since/, /until/, /principal: ann/]) await page.getByRole("link", { name }).waitFor();
}

/**
 * An admin without the approver role sees every user's totals, but only their own Runs.
 * @type {Scenario}
 */
export async function viewUsageAsAdmin(page) {
  await visit(page, "usage?by=user");
  await see(page, "acme/ann");
  await assertAbsent(page.getByRole("link", { name: "acme/ann" }));
  await follow(page, "acme/tia");
  await see(page, "from tia");
  await visit(page, "runs?principal=ann");
  await see(page, "You cannot see the Runs of another user.");
  await assertAbsent(page.getByText("from tia"));
}

/** @type {Scenario} */
export async function pasteTrailingSpace(page) {
  await visit(page, "secrets");
  await press(page, "Add secret");
  await submit(page, "Save", { Name: "key", Value: "value \n" });
  await see(page, "The value ends with a space");
  await submit(page, "Save", { Value: "first line\nlast line\n" });
  await seeInBar(page, "Saved the secret key of acme, for all its users.");

  await press(page, "Add secret");
  await submit(page, "Save", { Name: "key", User: "ann", Value: " meant" });
  await see(page, "The value starts with a space");
  await page.getByLabel("Save it anyway").check();
  await submit(page, "Save");
  await seeInBar(page, "Saved the secret key of acme, for ann.");
}

/** @type {Scenario} */
export async function deleteOneOfTwoSecrets(page) {
  await page.getByRole("row").filter({ has: page.getByRole("cell", { name: "ann", exact: true }) }).getByRole("button", { name: "Delete key" }).click();
  await see(page, "This deletes the secret key of acme, for ann.");
  await submit(page, "Delete");
  await seeInBar(page, "Deleted the secret key of acme, for ann.");
}

/** @type {Scenario} */
export async function createTokenForUndefined(page) {
  await visit(page, "tokens");
  await press(page, "Create token");
  await submit(page, "Create", { Name: "visit", User: "undefined" });
  await see(page, "which a client sends if it lacks the user's ID");
}

/** @type {Scenario} */
export async function publishUntouched(page) {
  await visit(page, "agent/desk");
  await editor(page).waitFor();
  await press(page, "Publish desk");
  await submit(page, "Publish");
  await seeInBar(page, "Published desk.");
}

/**
 * Returns the text that an editor would show for a response of the API. The page's own YAML parser must accept it too.
 * @type {Scenario}
 */
export const renderYAML = (page, { member, response }) => page.evaluate(async ([kind, body]) => {
  const entry = /** @type {HTMLScriptElement} */ (document.querySelector("script[type=module]"));
  const [exact, writer, library] = await Promise.all(["exact.js", "admin/yaml.js", "lib/yaml.js"].map((name) => import(new URL(name, entry.src).href)));
  const text = (kind === "policy" ? writer.policyYAML : writer.specYAML)(exact.parseDocuments(body).json);
  library.load(text);
  return text;
}, [member, response]);
