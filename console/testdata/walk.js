// The steps of walk_test.go, and the checks that follow each. The user is cho, and the second approver is ada.
//
// No check depends on how fast the machine is: each either waits for a state, or compares what has happened.
import assert from "node:assert/strict";
import { openNewChat, received, request, type } from "./chatting.js";
import { eventually as eventuallyWithin, messageBox, post, see, visit } from "./helpers.js";
import { Network, Random } from "./walknetwork.js";
import { observePointer } from "./walkpointer.js";

/** @import { Page } from "playwright-core" */
/** @import { Scenario } from "./helpers.js" */
/** @import { Fault } from "./walknetwork.js" */
/** @import { ObservedWindow } from "./walkpointer.js" */

// A user needs at least this long to notice that another button has moved under the pointer.
const reactionMS = 500;

/** @param {() => Promise<void>} assertions */
const eventually = (assertions) => eventuallyWithin(assertions, 90_000);

class Walk {
  network = new Network();
  /** @type {string[][]} The messages that the user has typed, by conversation. */
  typed = [];
  /** @type {Map<string, number>} The numbers of the payments, by the ID of their Run and their call. */
  calls = new Map();
  /** @type {Set<number>} The payments whose approval has been sent, by either approver. */
  approved = new Set();
  /** @type {RegExp | undefined} The result of the last action, if that may have one. */
  result;
  /** The URL that stops and starts the server "ledger". */
  control = "";
  #count = 100; // all numbers have the same width, and so all cards the same height

  next() {
    return ++this.#count;
  }
}

/** @type {WeakMap<Page, Walk>} */
const walks = new WeakMap();

/** @param {Page} page */
const walkOf = (page) => walks.get(page) ?? assert.fail("the walk has not begun");

/**
 * Makes a scenario of a step, during which the network is unreliable.
 * @param {(page: Page, walk: Walk, random: Random) => Promise<void>} take @returns {Scenario}
 */
const step = (take) => (page, { seed }) => {
  const walk = walkOf(page);
  walk.result = undefined;
  walk.network.random = new Random(Number(seed) + 1); // timing decides the order of its choices, so it has its own
  return take(page, walk, new Random(Number(seed)));
};

/** @type {Scenario} */
export async function begin(page, { control }) {
  const walk = new Walk();
  walk.control = control;
  walks.set(page, walk);
  await page.addInitScript(observePointer);
  await page.reload();
  await walk.network.attach(page);
}

// Messages

/** @type {readonly Fault[]} */
const faults = ["none", "delay", "lose request", "lose response"];

/** @param {Page} page @param {Walk} walk @param {Random} random @param {string[]} conversation */
async function typeSome(page, walk, random, conversation) {
  const inputs = Array.from({ length: 2 + random.below(3) }, () => `m${walk.next()}`);
  conversation.push(...inputs);
  await type(page, ...inputs);
}

/** @param {Page} page @param {Walk} walk */
async function newConversation(page, walk) {
  await openNewChat(page, "bank");
  /** @type {string[]} */
  const conversation = [];
  walk.typed.push(conversation);
  return conversation;
}

/** @param {Page} page @param {Walk} walk */
async function existingConversation(page, walk) {
  const input = `m${walk.next()}`;
  const run = await post(page, "cho", "/runs", { spec: "bank", input });
  const conversation = [input];
  walk.typed.push(conversation);
  await visit(page, "chat/" + run.run_id);
  await page.locator(".prompt").getByText(input).waitFor();
  return conversation;
}

/** @param {Page} page @param {string[]} conversation */
const seeAnswer = (page, conversation) => see(page, new RegExp(`I read: ${conversation.at(-1)}`));

/** @param {typeof newConversation} open */
const chatIn = (open) => step(async (page, walk, random) => {
  const conversation = await open(page, walk);
  walk.network.plan = random.shuffle(/** @type {Fault[]} */ (["lose response", random.pick(faults), "delay"]));
  await typeSome(page, walk, random, conversation);
  await typeSome(page, walk, random, conversation);
  await seeAnswer(page, conversation);
});

export const startChat = chatIn(newConversation);
export const continueChat = chatIn(existingConversation);

export const reloadChat = step(async (page, walk, random) => {
  const conversation = await random.pick([newConversation, existingConversation])(page, walk);
  for (const hold of random.shuffle(/** @type {Fault[]} */ (["hold request", "hold response"]))) {
    const { held } = walk.network;
    walk.network.plan = [hold, random.pick(faults)];
    await typeSome(page, walk, random, conversation);
    await eventually(async () => assert.ok(walk.network.held > held));
    await page.reload();
    await seeAnswer(page, conversation);
    await eventually(async () => assert.ok(!await hasOutbox(page)));
  }
});

/** @param {Page} page */
const hasOutbox = (page) => page.evaluate(() => Object.keys(sessionStorage).some((key) => key.includes('"outbox"')));

// Decisions

/** @param {number} n */
const payment = (n) => `bank__pay {"n":${n}}`;

/** @param {Page} page @param {number} n @param {string} label */
const buttonOf = (page, n, label) =>
  page.locator(".decision", { hasText: new RegExp(`"n":\\s*${n}`) }).getByRole("button", { name: label, exact: true });

/** @param {Page} page */
const underPointer = (page) => page.evaluate(() => /** @type {ObservedWindow} */ (window).observer.under());

/** @param {Page} page @param {boolean} isStopped */
const stopClock = (page, isStopped) => page.evaluate((value) => /** @type {ObservedWindow} */ (window).observer.stopClock(value), isStopped);

/** @param {Page} page @param {Walk} walk @param {number} n @param {string} operation */
async function decideAsColleague(page, walk, n, operation) {
  const [run, call] = [...walk.calls].find(([, number]) => number === n)?.[0].split(" ") ?? [];
  await post(page, "ada", `/runs/${run}/${operation}`, { call_id: call, wait: true });
  if (operation === "approve") walk.approved.add(n);
}

/**
 * Aims at a call's button. Just before the click, the second approver decides that call, and the next card takes its place.
 * @param {Page} page @param {Walk} walk @param {number} n @param {string} label @param {string} operation The second approver's.
 */
async function clickTooLate(page, walk, n, label, operation) {
  await eventually(async () => {
    await buttonOf(page, n, label).and(page.locator("[aria-disabled=false]")).hover();
    assert.equal(await underPointer(page), `${label} ${n}`);
  });
  await stopClock(page, true);
  await decideAsColleague(page, walk, n, operation);
  await eventually(async () => assert.match(await underPointer(page), new RegExp(`^${label} (?!${n})`)));
  await page.mouse.down();
  await page.mouse.up();
  await stopClock(page, false);
  // The click has either been ignored, or has sent a decision.
  await eventually(async () => assert.ok(decisionsOf(walk).length > 0 || await page.getByText(/Nothing was decided|Your next click was ignored/).count() > 0));
  await checkDecisions(page, walk);
}

/**
 * Decides a call as a user does who has read it, and who clicks again if the page says that a request was lost.
 * @param {Page} page @param {Walk} walk @param {Random} random @param {number} n
 */
async function decideCalmly(page, walk, random, n) {
  const button = buttonOf(page, n, random.pick(["Approve", "Deny"]));
  walk.network.plan = [random.pick(/** @type {const} */ (["delay", "lose response"]))];
  const isDecided = () => decisionsOf(walk).some((decision) => decision.n === n);
  const ready = button.and(page.locator("[aria-disabled=false]"));
  await eventually(async () => {
    if (!isDecided() && await ready.count() > 0) await ready.click({ timeout: 15_000 });
    assert.ok(isDecided());
  });
  await button.waitFor({ state: "detached" });
  await checkDecisions(page, walk);
  walk.result = /^bank__pay is (approved|denied)\. Arguments: /;
}

/**
 * Returns the decisions that the page has sent since they were last checked.
 * @param {Walk} walk
 */
const decisionsOf = (walk) => walk.network.writes.flatMap((sent) => {
  const [, run, operation] = /\/runs\/([^/]+)\/(approve|deny)$/.exec(sent.url()) ?? [];
  return run ? [{ operation, n: walk.calls.get(`${run} ${sent.postDataJSON().call_id}`) ?? 0 }] : [];
});

/** @param {Page} page @param {Walk} walk */
async function checkDecisions(page, walk) {
  const clicks = await page.evaluate(() => /** @type {ObservedWindow} */ (window).observer.clicks.splice(0));
  for (const { operation, n } of decisionsOf(walk)) {
    const wasSeen = clicks.some(({ button, dwellMS }) => button.toLowerCase() === `${operation} ${n}` && dwellMS >= reactionMS);
    assert.ok(wasSeen, `the page has sent "${operation}" for call ${n}, which had not been under the pointer: ${JSON.stringify(clicks)}`);
    if (operation === "approve") walk.approved.add(n);
  }
  walk.network.writes = [];
}

export const decideInQueue = step(async (page, walk, random) => {
  const numbers = Array.from({ length: 3 + random.below(2) }, () => walk.next());
  for (const n of numbers) {
    const run = await post(page, "ann", "/runs", { spec: "bank", input: payment(n), wait: true });
    walk.calls.set(`${run.run_id} call`, n);
  }
  await visit(page, "waiting");
  await buttonOf(page, numbers[numbers.length - 1], "Approve").waitFor();
  const [first, second, ...others] = numbers;
  await clickTooLate(page, walk, first, random.pick(["Approve", "Deny"]), random.pick(["approve", "deny"]));
  // The second approver works on the other cards meanwhile, so the user's card may move at any time.
  const [own, ...colleagues] = random.shuffle([second, ...others]);
  await Promise.all([
    decideCalmly(page, walk, random, own),
    ...colleagues.map((n) => decideAsColleague(page, walk, n, n % 2 ? "approve" : "deny")),
  ]);
});

export const decideInChat = step(async (page, walk, random) => {
  const first = walk.next();
  const second = walk.next();
  const input = `${payment(first)} then ${payment(second)}`;
  (await newConversation(page, walk)).push(input);
  await page.setViewportSize({ width: 1280, height: 480 }); // once the chat scrolls, each card appears where the last one was
  walk.network.plan = [random.pick(faults)];
  await messageBox(page).fill(input);
  await page.keyboard.press("Enter");
  await page.waitForURL(/#\/chat\/./);
  const id = page.url().split("/").at(-1);
  walk.calls.set(`${id} call`, first).set(`${id} next`, second);
  await clickTooLate(page, walk, first, random.pick(["Approve", "Deny"]), "approve");
  await decideCalmly(page, walk, random, second);
  await page.setViewportSize({ width: 1280, height: 800 });
});

/** @type {Scenario} */
export const approvedCalls = async (page) => [...walkOf(page).approved].map((n) => `{"n":${n}}`);

// Results

const resultElements = ".notification, .error:not(.explained, .offline *, li > [role=status] *), main li > [role=status]";

/** @param {Page} page */
const resultsOf = async (page) => (await page.locator(resultElements).allInnerTexts()).map((text) => text.trim()).filter(Boolean);

export const testServers = step(async (page, walk, random) => {
  await visit(page, "servers");
  const lose = () => random.pick(/** @type {const} */ (["lose request", "lose response"]));
  for (const fault of /** @type {Fault[]} */ (["delay", lose(), "delay", ...random.pick([[], [lose()]])])) {
    walk.network.plan = [fault];
    await page.getByRole("button", { name: "Test shop" }).nth(random.below(2)).click();
    const result = fault === "delay" ? /^The server is reachable/ : /^Your last action got no response/;
    walk.result = result;
    await eventually(async () => assert.deepEqual((await resultsOf(page)).map((text) => result.test(text) || text), [true]));
  }
});

// Evidence

/**
 * Waits until the runtime has closed its connections to the ledger, and then compares the pages with what the last use has shown.
 * @param {Page} page @param {Random} random @param {boolean} hasFailed
 */
async function checkIdleLedger(page, random, hasFailed) {
  await eventually(async () => {
    /** @type {{connections: Connection[]}} */
    const { connections } = await (await request(page, "cho", "/connections")).json();
    assert.deepEqual(connections.filter(({ server, state }) => server === "ledger" && state !== "closed"), []);
  });
  // Each visit loads the connections again, so a page cannot pass with what it had before they closed.
  for (const view of ["overview", "servers"]) {
    await visit(page, view);
    if (random.below(2) === 0) await page.reload();
    await page.getByRole("heading", { name: view, level: 1 }).waitFor();
    const row = page.getByRole("listitem").filter({ hasText: "ledger" });
    const failure = row.filter({ hasText: /Failed when last used.*last tried/ }).locator("time");
    const noFailure = view === "overview" ? page.getByText("No server is known to be failing.") : row.getByText("not connected yet");
    await eventually(async () => assert.ok(await (hasFailed ? failure : noFailure).isVisible(), `${view} must show the last use of the idle server`));
  }
}

/** @param {Page} page @param {Walk} walk @param {Fault} fault @param {RegExp} result It is shown if the response arrives. */
async function testLedger(page, walk, fault, result) {
  walk.network.plan = [fault];
  await page.getByRole("button", { name: "Test ledger" }).click();
  const expected = fault === "delay" ? result : /^Your last action got no response/;
  await eventually(async () => assert.deepEqual((await resultsOf(page)).map((text) => expected.test(text) || text), [true]));
}

// Neither time, nor a repair that no one has tried, nor a Test that was never sent shows that a failed server works.
export const leaveFailureIdle = step(async (page, walk, random) => {
  const arrive = () => random.pick(/** @type {const} */ (["delay", "lose response"]));
  await visit(page, "servers");
  await page.request.get(walk.control + "/stop");
  await testLedger(page, walk, arrive(), /refused/);
  await checkIdleLedger(page, random, true);
  await page.request.get(walk.control + "/start");
  await testLedger(page, walk, "lose request", /^$/);
  await checkIdleLedger(page, random, true);
  await testLedger(page, walk, arrive(), /^The server is reachable/);
  await checkIdleLedger(page, random, false);
});

// Checks

/**
 * Returns what a page shows, without the result of an action and without the times that count up or down.
 * @param {Page} page
 */
async function contentOf(page) {
  // A fresh load omits the steps of older Runs.
  await page.getByRole("button", { name: "Show the steps" }).evaluateAll((buttons) => buttons.forEach((button) => /** @type {HTMLElement} */ (button).click()));
  const lines = await page.evaluate((results) => {
    const omitted = [...document.querySelectorAll(results + ", .announcer")].map((element) => /** @type {HTMLElement} */ (element).innerText.trim());
    const boxes = [...document.querySelectorAll("textarea")].map((box) => "box: " + box.value);
    return [...document.body.innerText.split("\n").map((line) => line.trim()).filter((line) => line && !omitted.includes(line)), ...boxes];
  }, resultElements);
  return lines.map((line) => line.replace(/\d+ (second|minute|hour|day)s?( ago)?|(just )?now|tomorrow/g, "TIME"));
}

/** @param {Page} page */
async function checkEqualsFreshLoad(page) {
  const fresh = await page.context().newPage();
  await fresh.addInitScript(() => sessionStorage.setItem("psych.token", "cho"));
  await fresh.goto(page.url());
  await eventually(async () => assert.deepEqual(await contentOf(page), await contentOf(fresh)));
  await fresh.close();
}

/** @type {Scenario} */
export async function check(page) {
  const walk = walkOf(page);
  walk.network.random = undefined;
  walk.network.plan = [];
  await eventually(async () => assert.ok(!await hasOutbox(page), "a message is still in the outbox"));
  assert.deepEqual((await received(page, "cho")).toSorted(), walk.typed.toSorted(), "each typed message must arrive once, and in order");
  await eventually(async () => {
    /** @type {{runs: RunRow[]}} */
    const { runs } = await (await request(page, "ada", "/runs")).json();
    assert.deepEqual(runs.filter((run) => run.status !== "completed"), []);
  });
  await checkDecisions(page, walk);
  await checkEqualsFreshLoad(page);
  await eventually(async () => assert.deepEqual((await resultsOf(page)).filter((text) => !walk.result?.test(text)), [], "the page shows a stale result"));
}
