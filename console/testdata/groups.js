// Scenarios for groups_test.go.
import assert from "node:assert/strict";
import { assertAbsent, capture, click, follow, post, press, say, see, seeCount, seeGoodLayout, submit, visit } from "./helpers.js";

/** @import { Page } from "playwright-core" */
/** @import { Scenario } from "./helpers.js" */

/** @param {Page} page @param {string} url @param {string} user */
async function signInWithSSO(page, url, user) {
  page.setDefaultTimeout(60_000);
  await page.goto(url);
  await press(page, "Sign in with SSO");
  await page.getByLabel("User", { exact: true }).fill(user);
  await press(page, "Log in");
}

/** @param {Page} page */
const payment = (page) => page.getByRole("article", { name: "pay__send" });

/** @type {Scenario} */
export async function requestPayment(page, given) {
  await signInWithSSO(page, given.url + "#/chat?agent=hr", "ann.Finance");
  await say(page, 'pay__send {"to":"Bob","amount":5000}');
  await see(page, "Another member of finance must approve the calls of your own Runs.");
  await assertAbsent(payment(page).getByRole("button", { name: /Approve|Edit/ }), "ann may approve her own payment");
  await capture(page, given, "groups-user");
}

/** @type {Scenario} */
export async function findNothingAsIT(page, given) {
  await signInWithSSO(page, given.url + "#/waiting", "ivo.IT");
  await see(page, "No pending requests.");
}

/** @type {Scenario} */
export async function approveAsFinance(page, given) {
  await signInWithSSO(page, given.url + "#/waiting", "fay.Finance");
  await see(page, "The conversation is private.");
  await assertAbsent(payment(page).getByRole("link"), "the card has a link that a member cannot follow");
  await assertAbsent(payment(page).getByRole("button", { name: "Edit" }), "a member may edit the call");
  await seeGoodLayout(page);
  await capture(page, given, "groups-finance");
  await press(page, "Approve");
  await see(page, "pay__send is approved for finance.");
  await see(page, "No pending requests.");
}

/** @type {Scenario} */
export async function approveAsCFO(page, given) {
  await signInWithSSO(page, given.url + "#/waiting", "cy.CFO");
  await see(page, "Approved by a member of finance.");
  await capture(page, given, "groups-cfo");
  await press(page, "Approve");
  await see(page, "No pending requests.");
}

/** @type {Scenario} */
export async function seePayment(page, given) {
  await see(page, "I read: paid");
  await capture(page, given, "groups-paid");
}

/**
 * Eve's Run has three calls. She writes again while the list is open, which stops the first click.
 * @type {Scenario}
 */
export async function decideTogether(page, given) {
  /** @type {string[]} */
  const failed = [];
  page.on("response", (response) => !response.ok() && response.url().includes("/v1/") && failed.push(response.url()));
  await follow(page, "Approvals");
  await seeCount(page.getByRole("article"), 3);
  await see(page, "Eve <i>Okafor</i>");
  await press(page, "Decide several calls together");
  await page.getByLabel("1. shop__drop").check();
  await page.getByLabel("2. shop__drop").check();
  await post(page, "eve", `/conversations/${given.several}/messages`, { input: "a secret" });
  await press(page, "Approve 2 calls");
  await see(page, "Nothing was approved, because the user has sent a new message. Ask them about it");
  await see(page, "has written 1 message");
  await assertAbsent(page.getByText("a secret"), "a member reads the user's message");
  await capture(page, given, "groups-bulk");
  await press(page, "Approve 2 calls");
  await see(page, "Approved 2 calls.");
  await seeCount(page.getByRole("article"), 1);
  assert.deepEqual(failed, []);
  await press(page, "Deny");
  await see(page, "No pending requests.");
}

/**
 * A link to the Run, as on Overview, leads to its waiting call.
 * @type {Scenario}
 */
export async function openSubAgentsCall(page, given) {
  await see(page, "From the sub-agent shop_agent/stock_agent");
  await visit(page, "run/" + given.delegated);
  await page.getByRole("heading", { name: "Approval", exact: true }).waitFor();
  await see(page, "From the sub-agent shop_agent/stock_agent");
  await assertAbsent(page.getByRole("article").getByRole("link"), "the card has a link that a member cannot follow");
}

/**
 * The first approval never reaches the runtime, and the response to the second is lost.
 * @type {Scenario}
 */
export async function loseTheResponse(page) {
  await page.route("**/approve", (route) => route.abort(), { times: 1 });
  await press(page, "Approve");
  await see(page, "Your decision on shop__drop has not been recorded.");
  await page.route("**/approve", (route) => route.fetch().then(() => route.abort()), { times: 1 });
  await press(page, "Approve");
  await see(page, "shop__drop no longer waits. The response was lost");
  await see(page, "This request does not wait for you.");
}

/** @type {Scenario} */
export async function grantOwnGroup(page) {
  await visit(page, "tokens");
  await press(page, "Create token");
  await click(page.getByLabel("approver:finance"));
  await assertAbsent(page.getByLabel("Approver groups"), "an admin is offered groups that they are not in");
  await submit(page, "Create", { Name: "deputy", User: "dee" });
  await see(page, "Copy the token now.");
  await page.getByRole("row", { name: /deputy.*approver:finance/, includeHidden: true }).waitFor({ state: "attached" });
}

/** @type {Scenario} */
export async function grantAnyGroup(page, given) {
  await visit(page, "tokens?tenant=acme");
  await press(page, "Create token");
  await page.getByLabel("Approver groups").fill("finance, cfo");
  await seeGoodLayout(page);
  await capture(page, given, "groups-token");
  await submit(page, "Create", { Name: "board", User: "cy" });
  await see(page, "Copy the token now.");
  await page.getByRole("row", { name: /board.*approver:cfo, approver:finance/, includeHidden: true }).waitFor({ state: "attached" });
}
