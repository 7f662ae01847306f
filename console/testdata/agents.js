// Scenarios for agents_test.go. Each response of the fixture's model has 110 tokens and costs 0.11 euros.
import assert from "node:assert/strict";
import { text } from "node:stream/consumers";
import { assertAbsent, assertCount, capture, follow, press, see, seeFinished, visit } from "./helpers.js";

/** @import { Scenario } from "./helpers.js" */

/** @type {Scenario} */
export async function approveOnRoot(page, given) {
  await visit(page, "waiting");
  await see(page, "Run of team");
  await assertCount(page.getByRole("article"), 1, "the suspended sub-agents must not be listed too");
  await follow(page, "From the sub-agent shop_agent/stock_agent");
  await follow(page, "called by its parent as stock_agent");
  await see(page, "called by its parent as shop_agent");
  await see(page, "3 Runs used 330 tokens");
  await capture(page, given, "sub-agent");
  await follow(page, "Decide on the root Run");
  await page.getByRole("definition").getByText("330", { exact: true }).waitFor();
  await capture(page, given, "sub-agent-approval");
  await press(page, "Approve");
  await see(page, "I read: I read: I read: dropped");
  await see(page, "3 Runs used 660 tokens for €0.66");
  await page.getByRole("definition").getByText("€0.66").waitFor();
  await see(page, "cho approved shop__drop of the sub-agent shop_agent/stock_agent");
  await capture(page, given, "sub-agents");
  await follow(page, "View the sub-agent's Run");
  await page.getByRole("definition").getByText("€0.44").waitFor();
  await assertAbsent(page.getByRole("link", { name: "Continue in Chat" }));
}

/** @type {Scenario} */
export async function viewRequests(page, given) {
  await visit(page, "run/" + given.id);
  await seeFinished(page);
  const [download] = await Promise.all([page.waitForEvent("download"), press(page, "Download as a case")]);
  assert.equal(download.suggestedFilename(), given.id + ".yaml");
  assert.match(await text(await download.createReadStream()), /shop_agent/);
  await press(page, /^gpt-5/);
  await follow(page, "View the request");
  await see(page, "Only operators and the admins of this Spec can read its instructions.");
  await follow(page, "Next turn");
  await see(page, "Messages: 1 unchanged, 2 new.");
  await page.getByLabel("Message 3", { exact: true }).getByText("I read: I read: dropped").waitFor();
  await see(page, "Looks after the shop.");
  await capture(page, given, "request");
}

/** @type {Scenario} */
export async function answerOnRoot(page, given) {
  await visit(page, "run/" + given.id);
  await see(page, "Which <b>size</b>?");
  await page.getByRole("radio", { name: "<i>large</i>" }).check();
  await capture(page, given, "question");
  await press(page, "Send");
  await see(page, "I read: I read: <i>large</i>");
  await follow(page, "View the sub-agent's Run");
  await page.getByLabel("Messages").getByRole("blockquote").getByText("<i>large</i>").waitFor();
  await capture(page, given, "answer");
}

/** @type {Scenario} */
export async function answerFreely(page, given) {
  await visit(page, "run/" + given.id);
  await page.getByRole("radio", { name: "small" }).check();
  await page.getByLabel("Your own answer").fill("Medium, please.");
  await press(page, "Send");
  await see(page, "I read: I read: Medium, please.");
}

/** @type {Scenario} */
export async function authorizeOnRoot(page, given) {
  await visit(page, "run/" + given.id);
  await see(page, "From the sub-agent crm_agent");
  await capture(page, given, "consent");
  await press(page, "Authorize");
  await see(page, "I read: I read: Ann and Bob");
}
