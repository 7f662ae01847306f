// Scenarios for stopping_test.go.
import assert from "node:assert/strict";
import { answering, capture, eventually, follow, messageBox, post, press, say, see, seeCount, seeValue, visit } from "./helpers.js";

/** @import { Page } from "playwright-core" */
/** @import { Scenario } from "./helpers.js" */

const hangThenNote = "bank__hang {} then bank__note {}";

/** @param {Page} page @param {string} input */
async function openChat(page, input, spec = "bank", user = "cho") {
  const run = await post(page, user, "/runs", { spec, input });
  await visit(page, "chat/" + run.run_id);
  await page.locator(`.exchange a[href$="${run.run_id}"]`).first().waitFor();
  return run;
}

/** @param {Page} page @param {string[]} texts */
const seeCalls = (page, texts, selector = ".call summary") =>
  eventually(async () => assert.deepEqual((await page.locator(selector).allTextContents()).toSorted(), texts));

/** @param {Page} page */
const seeIdle = (page) => page.getByRole("button", { name: "Regenerate" }).waitFor();

/** @param {Page} page @param {string} input */
async function edit(page, input) {
  await press(page, "Edit");
  await page.getByLabel("Edited message").fill(input);
}

/** @type {Scenario} */
export async function stopFromOtherVersion(page, given) {
  await openChat(page, "hello");
  await seeIdle(page);
  await edit(page, "bank__hang {}");
  await press(page, "Send the edit");
  await seeCalls(page, ["Hangrunning"]);
  await press(page, "Previous version");
  await see(page, "The agent is still working on another version of this conversation.");
  await page.getByRole("button", { name: "Stop" }).waitFor();
  await capture(page, given, "working-elsewhere");
  await see(page, "Your next message goes there.");
  await press(page, "Stop");
  await seeIdle(page);
  await seeCount(page.getByText("another version"), 0);
  await press(page, "Next version");
  await seeCalls(page, ["Hangunknown"]);
  await see(page, "cancelled");
}

/** @type {Scenario} */
export async function loseStop(page, given) {
  await openChat(page, hangThenNote);
  await seeCalls(page, ["Hangrunning"]);
  await page.route("**/cancel", (route) => route.abort());
  await press(page, "Stop");
  const warning = page.getByRole("alert").getByText("The agent has not stopped yet");
  await warning.waitFor();
  await capture(page, given, "stop-overdue");
  await say(page, "are you there");
  await page.getByRole("group", { name: "Message being sent" }).getByText("Waiting").waitFor();
  await page.unroute("**/cancel");
  await warning.waitFor({ state: "detached" });
  await see(page, "I read: are you there"); // Stop has not cancelled the later message
  await seeCalls(page, ["Hangunknown"]);
}

/** @param {Page} page @param {Record<string, string>} given @param {string} name */
async function stopAtThirdWrite(page, given, name) {
  const writes = ".subagent .call summary";
  await seeCalls(page, ["Hangrunningn: 3", "Noteokn: 1", "Noteokn: 2"], writes);
  await press(page, "Stop");
  await seeIdle(page);
  await page.reload();
  await seeCalls(page, ["Hangunknownn: 3", "Noteokn: 1", "Noteokn: 2"], writes);
  await capture(page, given, name);
  await press(page, "Regenerate");
  await see(page, "The agent has already sent 3 changes.");
}

/** @type {Scenario} */
export async function stopProgram(page, given) {
  const code = ["note", "note", "hang", "note"].map((tool, i) => `await bank__${tool}(n=${i + 1})`).join("\n");
  await openChat(page, "run_code " + JSON.stringify({ code }));
  await stopAtThirdWrite(page, given, "stopped-program");
}

/** @type {Scenario} */
export async function stopSubAgent(page, given) {
  const task = 'bank__note {"n":1} && bank__note {"n":2} && bank__hang {"n":3}';
  await openChat(page, "bank_agent " + JSON.stringify({ task }).replaceAll("&", "\\u0026"), "teller");
  await stopAtThirdWrite(page, given, "stopped-sub-agent");
}

/** @type {Scenario} */
export async function openRegenerate(page, given) {
  await openChat(page, 'bank__note {"n":1} && bank__note {"n":2}');
  await press(page, "Regenerate");
  await seeCalls(page, ["Noteokn: 1", "Noteokn: 2"], ".made summary");
  await capture(page, given, "regenerate");
}

/** @type {Scenario} */
export async function regenerateAndEdit(page, given) {
  const repeat = "repeats an earlier version's call";
  await press(page, "Answer again");
  await see(page, "2 of 2");
  await seeCalls(page, [`Noteok${repeat}n: 1`, `Noteok${repeat}n: 2`]);
  await seeIdle(page);
  await say(page, 'bank__note {"n":3}');
  await page.locator(".exchange").nth(1).getByRole("button", { name: "Regenerate" }).waitFor();
  await edit(page, 'bank__note {"n":3.0} && bank__note {"n":4}');
  await seeCalls(page, ["Noteokn: 1", "Noteokn: 1", "Noteokn: 2", "Noteokn: 2", "Noteokn: 3"], ".made summary");
  await capture(page, given, "edit-writes");
  await press(page, "Send the edit");
  await seeCalls(page, ["Noteokn: 4", `Noteok${repeat}n: 3.0`]);
}

/** @param {Page} page */
const attach = (page) => page.locator(".composer [type=file]").setInputFiles({ name: "receipt.txt", mimeType: "text/plain", buffer: Buffer.from("tea") });

/** @type {Scenario} */
export async function reloadWhileFileIsRead(page) {
  await openChat(page, "hello", "assistant", "ann");
  await seeIdle(page);
  await page.evaluate(() => {
    FileReader.prototype.readAsDataURL = () => undefined; // it never finishes
  });
  await attach(page);
  await messageBox(page).click(); // a browser asks only after the user has interacted with the page
  await say(page, "What is this?");
  await seeValue(messageBox(page), "");
  assert.match(await answering(page, "accept", () => page.reload()), /^beforeunload/);
  await seeIdle(page);
  await seeValue(messageBox(page), "What is this?");
}

/** @type {Scenario} */
export async function leaveDuringEdit(page) {
  await edit(page, "A long correction");
  assert.match(await answering(page, "dismiss", () => follow(page, "New chat")), /Discard your edits/);
  await seeValue(page.getByLabel("Edited message"), "A long correction");
  await press(page, "Cancel");
}

/** @type {Scenario} */
export async function connectWithFile(page) {
  await openChat(page, 'connect_server {"server":"crm"}', "assistant", "ann");
  await see(page, "Connect crm?");
  await attach(page);
  assert.match(await answering(page, "dismiss", () => press(page, "Connect")), /removes the files/);
  await page.getByRole("button", { name: "Remove receipt.txt" }).waitFor();
  await answering(page, "accept", () => page.getByRole("button", { name: "Connect", exact: true, disabled: false }).click());
  await see(page, "crm is connected.");
}

/** @type {Scenario} */
export async function cancelWithDoubleClick(page) {
  const run = await post(page, "cho", "/runs", { spec: "bank", input: "bank__pay {}", wait: true });
  await visit(page, "run/" + run.run_id);
  let retries = 0;
  await page.route("**/retry", (route) => {
    retries++;
    return route.abort();
  });
  await press(page, "Cancel Run");
  await page.getByRole("button", { name: "Retry" }).hover();
  await page.mouse.down({ clickCount: 2 });
  await page.mouse.up({ clickCount: 2 });
  await page.waitForResponse(/waiting=true/); // a retry would have been sent before this poll
  assert.equal(retries, 0);

  // A single click counts. Its request is lost, which the page still reports after it has reconnected.
  await press(page, "Retry");
  const banner = page.getByText("Reconnecting…");
  await banner.waitFor();
  await banner.waitFor({ state: "detached" });
  await see(page, "Your last action got no response.");
}
