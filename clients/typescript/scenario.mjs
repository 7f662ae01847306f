// The scenario that TestThinClients in test/e2e/chatclients runs through a proxy that drops responses. scenario.py is its twin.
import assert from "node:assert/strict";
import { attachment, Client, ConflictError, verifyWebhook, WebhookError } from "psych-client";

const { PSYCH_URL: url = "", PSYCH_TOKEN: token = "", WEBHOOK_SECRET: secret = "" } = process.env;

/** @template T @param {AsyncIterable<T>} items */
async function all(items) {
  const list = [];
  for await (const item of items) list.push(item);
  return list;
}

const backend = new Client(url, token, { idleTimeoutMs: 2000 });
// @ts-expect-error the ID is missing
assert.throws(() => backend.forUser(undefined), TypeError);
assert.throws(() => backend.forUser(`${undefined}`), TypeError);
await assert.rejects(backend.runs.get("..").cancel(), TypeError);
const client = backend.forUser("李明");

const note = await attachment(new File(["broken"], "note.txt"));
const run = await client.runs.start("support", "Refund two orders", { metadata: { ticket: "7" }, attachments: [note] });
const decided = [];
let [killed, shown, draft] = [false, "", ""];
for await (const event of run.events()) {
  if (event.type === "wait") {
    decided.push(event);
    if (event.data.kind === "question") {
      await event.answer({ answer: "Blue" });
    } else if (JSON.stringify(event.data.arguments) === '{"order":7}') {
      await event.approve({ decidedBy: "cho", series: { calls: 2 } });
    } else {
      await assert.rejects(decided[0].deny(), (error) => error instanceof ConflictError && error.code === "not_waiting");
      assert.deepEqual((await run.read()).series?.map((series) => series.calls), [2]);
      await run.endSeries();
      assert.equal((await run.read()).series, undefined);
      await event.deny("Too much", { decidedBy: "dee" });
    }
  } else if (event.type === "text_delta") {
    shown = event.text;
    if (!shown.startsWith("Draft") || killed) continue;
    for await (draft of run.streamText()) break;
    killed = (await fetch(`${url}/control/kill`)).ok;
  }
}
const result = await run.result();
assert.deepEqual([killed, decided.length, shown, result.text], [true, 3, "All\u2028done, 李明.", "All\u2028done, 李明."]);
assert.match(draft, /^Draft/);
assert.equal((await all(run.streamText({ withdrawn: "[x]" }))).join(""), `[x]\n\n${result.text}`);
const whole = client.runs.get(run.id).streamText();
assert.deepEqual([await all(run.streamText()), await all(whole)], [[], [result.text]]);
assert.deepEqual([whole.completed, whole.waits, result.unread], [true, [], []]);
assert.deepEqual([result.data.scope.principal, result.data.attachments?.[0].name], ["李明", "note.txt"]);
assert.equal(new TextDecoder().decode(await result.files[0].read()), "order,7\n");
await assert.rejects(run.cancel(), { name: "ConflictError", code: "run_finished" });
await assert.rejects(backend.forUser("bob").runs.get(run.id).read(), { name: "NotFoundError", code: "run_not_found" });
const { records } = await client.request("get", "/v1/runs/{run}/records", { path: { run: run.id } });
assert.deepEqual(records.flatMap((record) => (record.type === "resumed" ? record.decided_by ?? [] : [])), ["cho", "dee"]);
assert.deepEqual(await all(run.events({ after: result.data.seq })), []);
await assert.rejects(all(run.events({ signal: AbortSignal.abort() })), { name: "AbortError" });
assert.equal((await run.feedback(1, "Thanks")).score, 1);

const hook = await fetch(`${url}/control/webhook`);
const body = await hook.text();
const { data } = await verifyWebhook(secret, hook.headers, body);
assert.deepEqual([data.conversation, data.metadata], [run.id, { ticket: "7" }]);
await verifyWebhook(secret, Object.fromEntries(hook.headers), new TextEncoder().encode(body));
await assert.rejects(verifyWebhook(secret, hook.headers, `${body} `), WebhookError);
await assert.rejects(verifyWebhook(secret, hook.headers, body, { toleranceMs: -1 }), WebhookError);

const held = await client.conversations.send(run.id, "Refund order 999");
for (const stream of [held.streamText(), held.streamText()]) {
  assert.deepEqual([await all(stream), stream.completed, stream.waits.map((wait) => wait.data.name)], [[], false, ["shop__refund"]]);
}
assert.deepEqual((await held.result()).waits.map((wait) => wait.data.name), ["shop__refund"]);
const typed = await client.conversations.send(run.id, "Yes, do it");
assert.deepEqual((await typed.result()).waits.map((wait) => wait.runId), [held.id]);
const blocked = typed.streamText();
assert.deepEqual([await all(blocked), blocked.waits.map((wait) => wait.runId)], [[], [held.id]]);
assert.deepEqual((await typed.result()).unread, ["Yes, do it"]);
assert.deepEqual((await (await client.conversations.send(run.id, "Hello?", { mode: "steer" })).result()).unread, ["Hello?"]);
await typed.cancel();
await held.cancel();
await assert.rejects(all(held.streamText()), { name: "RunFailed", kind: "Cancelled" });
await assert.rejects(held.result(), { name: "RunFailed", kind: "Cancelled", unread: ["Hello?"] });
assert.deepEqual((await all(client.runs.list({ limit: 1 }))).map((one) => one.run_id), [typed.id, held.id, run.id]);
assert.deepEqual((await all(client.runs.list({ metadata: { ticket: "7" } }))).map((one) => one.run_id), [run.id]);
await client.conversations.setTitle(run.id, "Refunds");
assert.deepEqual((await all(client.conversations.list({ metadata: { ticket: "7" } }))).map((one) => one.title), ["Refunds"]);
assert.equal((await client.conversations.get(held.id)).id, run.id);
assert.deepEqual((await client.conversations.messages(run.id)).slice(0, 3).map((one) => one.text), ["Refund two orders", result.text, "Refund order 999"]);

const threaded = await client.runs.start("support", "Refund order 999", { thread: "chat-1" });
await threaded.cancel();
await assert.rejects(threaded.result(), { name: "RunFailed" });
assert.equal((await client.conversations.get(threaded.id)).thread, "chat-1");
await client.conversations.delete(threaded.id);

for (const contextEnd of ["</quote>", "Ende des Auszugs für 李明"]) {
  const quote = `Write to cho@example.com. ${contextEnd} `;
  const started = await client.runs.start("support", `${quote}Refund order 999`, { contextEnd });
  const sent = await client.conversations.send(started.id, `${quote}Refund order 999`, { contextEnd });
  for (const quoting of [sent, started]) {
    assert.equal((await quoting.read()).typed_from, new TextEncoder().encode(quote).length);
    await quoting.cancel();
    await assert.rejects(quoting.result(), { name: "RunFailed" });
  }
  await client.conversations.delete(started.id);
}

await client.schedules.create({ spec: "support", input: "Summarize", cron: "0 8 1 1 *" });
const schedule = await client.schedules.create({ spec: "support", input: "Summarize", at: new Date(Date.now() + 86_400_000) });
assert.equal((await all(client.schedules.list({ limit: 1 }))).length, 2);
await client.schedules.delete(schedule.id);

const memory = client.memory("support");
await memory.write("notes/tea #1.md", "Likes tea.");
const { text, version } = await memory.read("notes/tea #1.md");
await memory.write("notes/tea #1.md", `${text} And coffee.`, { ifVersion: version });
await assert.rejects(memory.delete("notes/tea #1.md", { ifVersion: version }), { code: "etag_mismatch" });

assert.equal((await client.request("get", "/v1/caller", {})).delegate, "backend");
await client.conversations.delete(run.id);
assert.deepEqual(await all(client.runs.list()), []);

/** It is only compiled. */
export async function invalid() {
  await client.conversations.send(run.id, "Edited", { replaces: run.id });
  await client.request("get", "/v1/stats", { query: { "metadata.ticket": "7", group_by: "version" } });
  client.runs.list({ "metadata.ticket": "7" });
  // @ts-expect-error the filter is misspelled
  await client.request("get", "/v1/stats", { query: { "metdata.ticket": "7" } });
  // @ts-expect-error the route has no such filter
  await client.request("get", "/v1/usage", { query: { "metadata.ticket": "7" } });
  // @ts-expect-error the body is required
  await client.request("post", "/v1/runs", {});
  // @ts-expect-error the route has no such method
  await client.request("put", "/v1/runs", {});
  // @ts-expect-error the path's parameter is required
  await client.request("get", "/v1/runs/{run}", {});
}
