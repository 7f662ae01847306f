// The scenario that TestFunctions in test/e2e/clients runs against two nodes. functions.py is its twin.
// The model makes the calls that its input lists, and then repeats their results.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { EventEmitter, once } from "node:events";
import { createServer } from "node:net";
import { setTimeout } from "node:timers/promises";
import { Client, RunFailed, tool, ToolError } from "psych-client";

const { PSYCH_URL = "", OTHER_URL = "", PSYCH_TOKEN = "" } = process.env;
const client = new Client(PSYCH_URL, PSYCH_TOKEN);
const other = new Client(OTHER_URL, PSYCH_TOKEN);
const [, script, killedRun] = process.argv;
// A claim is renewed after a third of its lease, so this one survives a busy machine's stall of five seconds.
const leaseSeconds = 8;
/** @type {string[]} */
const executed = [];

/**
 * Blocks the event loop.
 * @param {number} seconds
 * @param {import("psych-client").ToolCall} call
 */
async function work(seconds, call) {
  executed.push(call.idempotencyKey);
  await new Promise((resolve) => process.stdout.write("started\n", resolve));
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, seconds * 1000);
  return "paid";
}

const pay = tool({
  name: "pay",
  leaseSeconds,
  inputSchema: { type: "object", properties: { seconds: { type: "number" } }, required: ["seconds"] },
  execute: ({ seconds }, call) => work(seconds, call),
});
const look = tool({ name: "look", readOnly: true, leaseSeconds, execute: (_, call) => work(killedRun ? 600 : 0, call) });

/** @param {[string, object][]} listed */
const calls = (...listed) => JSON.stringify(listed);

/**
 * Approves the Run's only call, and returns its ID.
 * @param {import("psych-client").Run} run
 */
async function approved(run) {
  await (await run.result()).waits[0].approve();
  return run.id;
}

/** @param {string} id */
async function outcomes(id) {
  const found = [];
  for await (const event of client.runs.get(id).events()) {
    if (event.type === "tool_call_finished") found[Number(event.data.call_id.slice(1))] = event.data.outcome;
  }
  return found;
}

async function usesAStandardSchema() {
  /** @type {import("psych-client").StandardSchema<Date>} */
  const day = {
    "~standard": {
      validate: (value) => {
        const parsed = new Date(/** @type {{ day: string }} */ (value).day);
        return Number.isNaN(parsed.getTime()) ? { issues: [{ message: "not a date", path: ["day"] }] } : { value: parsed };
      },
      jsonSchema: { input: () => ({ type: "object", properties: { day: { type: "string" } } }) },
    },
  };
  const year = tool({ name: "year", readOnly: true, inputSchema: day, execute: (date) => ({ year: date.getUTCFullYear() }) });
  const run = await client.runs.start("agent", calls(["year", { day: "2030-01-02" }]), { tools: [year] });
  assert.equal((await run.result()).text, '{"year":2030}');
  const next = await client.conversations.send(run.id, calls(["year", { day: "soon" }]), { tools: [year] });
  assert.match((await next.result()).text, /day: not a date/);
}

async function changesNoValue() {
  const echo = tool({ name: "echo", readOnly: true, execute: (input) => input });
  const rounded = ["1234567890123456789", "[-9007199254740993]", "1234567890123456800", "1234567890123456789.0"];
  const exact = ["9007199254740991", "10000000000000000000", "6.02e23", "0.1234567890123456789", '"\\"1234567890123456789"'];
  const input = `[${[...rounded, ...exact].map((value) => `["echo", {"id": ${value}}]`)}]`;
  const run = await client.runs.start("agent", input, { tools: [echo] });
  assert.match((await run.result()).text, /cannot receive the number 1234567890123456789 exactly/);
  assert.deepEqual(await outcomes(run.id), [...rounded.map(() => "error"), ...exact.map(() => "ok")]);

  const results = [{ mean: NaN }, { order: Promise.resolve(7) }, new Response("7"), (function* () { yield 7; })(), { data: 7, response: new Response("7") }];
  const give = tool({ name: "give", readOnly: true, execute: ({ index }) => results[Number(index)] });
  const next = await client.runs.start("agent", JSON.stringify(results.map((_, index) => ["give", { index }])), { tools: [give] });
  assert.match((await next.result()).text, /"mean":"NaN".*\{"data":7,"response":"\[Response omitted\]"\}/s);
  assert.deepEqual(await outcomes(next.id), ["ok", "error", "error", "error", "ok"]);
}

async function omitsWhatHasOnlyGetters() {
  class Order {
    #number = 7;
    describe = () => this.#number;
    get pin() {
      throw new RangeError("a getter was called");
    }
  }
  class Open extends Order {
    status = "open";
  }
  class Convertible extends Order {
    toJSON = () => "converted";
  }
  const plain = [{}, [], Object.create(null), new Uint8Array(), new Open(), new Convertible(), { get total() { return 1; } }, new Date(0)];
  /** @type {[unknown, boolean, string, RegExp | string, string[]][]} */
  const cases = [
    [new Order(), false, "ok", /result is omitted/, ["result_omitted"]],
    [new Order(), true, "error", /result is omitted/, ["result_omitted"]],
    [{ count: 1, orders: [new Order()] }, true, "ok", '{"count":1,"orders":["[Order omitted]"]}', ["result_omitted"]],
    [plain, true, "ok", JSON.stringify(plain), []],
    [new ToolError("No such order"), false, "error", /No such order/, []],
    [new ToolError("The payment failed", { cause: { status: 504 } }), false, "unknown", /./, ["write_unknown"]],
  ];
  for (const [value, readOnly, outcome, want, codes] of cases) {
    const run = await client.runs.start("agent", calls(["give", {}]), { tools: [tool({ name: "give", readOnly, execute: () => value })] });
    if (!readOnly) await approved(run);
    const { text, data } = await run.result();
    assert.ok(typeof want === "string" ? text === want : want.test(text), text);
    assert.deepEqual([await outcomes(run.id), (data.warning_details ?? []).map(({ code }) => code)], [[outcome], codes]);
  }
}

/** The caller aborts while a request is in flight. */
async function finishesAWriteWhoseCallerAborts() {
  for (const route of ["/claim", "/result"]) {
    const caller = new AbortController();
    /** @type {typeof fetch} */
    const send = async (url, request) => {
      const response = await fetch(url, request);
      if (String(url).endsWith(route)) caller.abort();
      request?.signal?.throwIfAborted();
      return response;
    };
    const tools = [tool({ name: "give", execute: () => new Response("7") })];
    const id = await approved(await client.runs.start("agent", calls(["give", {}]), { tools }));
    const run = new Client(PSYCH_URL, PSYCH_TOKEN, { fetch: send }).runs.get(id, { tools });
    await assert.rejects(run.result({ signal: caller.signal }), { name: "AbortError" });
    assert.deepEqual((await client.runs.get(id).read()).waits, []);
    assert.deepEqual(await outcomes(id), ["ok"]);
  }
}

async function passesTheCallersSignalOnlyToARead() {
  for (const readOnly of [true, false]) {
    const caller = new AbortController();
    let signalled;
    const tools = [tool({
      name: "step",
      readOnly,
      execute(_, { signal }) {
        caller.abort();
        signalled = signal.aborted;
        return "finished";
      },
    })];
    const { id } = await client.runs.start("agent", calls(["step", {}]), { tools });
    if (!readOnly) await approved(client.runs.get(id));
    await assert.rejects(client.runs.get(id, { tools }).result({ signal: caller.signal }), { name: "AbortError" });
    assert.deepEqual([signalled, await outcomes(id)], [readOnly, ["ok"]]);
  }
}

async function knowsItsUser() {
  const who = tool({ name: "who", readOnly: true, execute: (_, { tenant, principal, signal }) => [{ tenant, principal }, signal.aborted] });
  const { text, data } = await (await client.runs.start("agent", calls(["who", {}]), { tools: [who] })).result();
  assert.deepEqual(JSON.parse(text), [data.scope, false]);
}

async function isSuspendedAfterAReadBesideAHeldWrite() {
  for (let i = 0; i < 5; i++) {
    const run = await client.runs.start("agent", calls(["look", {}], ["pay", { seconds: 0 }]), { tools: [look, pay] });
    const { status, waits } = await run.result();
    assert.deepEqual([status, waits.map(({ data }) => data.kind)], ["suspended", ["approval"]]);
  }
}

async function signalsACancellation() {
  await Promise.all([true, false].map(async (readOnly) => {
    let signalled = false;
    const wait = tool({
      name: "wait",
      readOnly,
      leaseSeconds: 300,
      async execute(_, { runId, signal }) {
        await Promise.all([once(signal, "abort"), other.runs.get(runId).cancel()]);
        signalled = true;
        return readOnly ? new Promise(() => {}) : "finished";
      },
    });
    const run = await client.runs.start("agent", calls(["wait", {}]), { tools: [wait] });
    if (!readOnly) await approved(client.runs.get(run.id));
    await assert.rejects(run.result(), RunFailed);
    assert.deepEqual([signalled, await outcomes(run.id)], [true, [readOnly ? "unknown" : "ok"]]);
  }));
}

/** Returns the errors of fetch for a connection that is reset, and for a server that does not respond. */
async function errorsOfFetch() {
  const server = createServer((socket) => socket.on("error", () => {}).once("data", (data) => String(data).includes("/reset") && socket.destroy()));
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  server.on("connection", (socket) => socket.unref());
  const url = `http://127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (server.address()).port}`;
  const requests = [fetch(`${url}/reset`), fetch(url, { signal: AbortSignal.timeout(50) })];
  return Promise.all(requests.map((request) => request.catch((error) => error)));
}

async function reportsErrors() {
  const lost = [...(await errorsOfFetch()), Object.assign(new Error("hunter2"), { response: { status: 504 } })];
  const errors = [
    new ToolError("No such order"),
    new RangeError("hunter2"),
    new Error("hunter2", { cause: Object.assign(new Error("hunter2"), { code: "ECONNRESET" }) }),
    new DOMException("hunter2", "TimeoutError"),
    new ToolError("Not found", { cause: Object.assign(new Error("hunter2"), { status: 404 }) }),
    ...lost.flatMap((cause) => [cause, new Error("hunter2", { cause }), new ToolError("The payment failed", { cause })]),
  ];
  const fail = tool({
    name: "fail",
    inputSchema: { type: "object", properties: { index: { type: "integer" } }, required: ["index"] },
    execute: ({ index }) => Promise.reject(errors[index]),
  });
  const run = await client.runs.start("agent", JSON.stringify(errors.map((_, index) => ["fail", { index }])), { tools: [fail] });
  for await (const event of run.events()) {
    if (event.type === "wait") await event.approve();
  }
  const { text } = await run.result();
  assert.match(text, /No such order[^]*RangeError/);
  assert.doesNotMatch(text, /hunter2/);
  assert.deepEqual(await outcomes(run.id), ["error", "error", "unknown", "unknown", "error", ...Array(3 * lost.length).fill("unknown")]);
}

async function ordersWritesAndOverlapsReads() {
  /** @type {unknown[]} */
  const steps = [];
  const reads = new EventEmitter();
  const meet = tool({
    name: "meet",
    readOnly: true,
    async execute() {
      if (!reads.emit("second")) await once(reads, "second");
      steps.push("read");
    },
  });
  const write = tool({ name: "write", execute: async ({ name, ms }) => steps.push(await setTimeout(Number(ms), name)) });
  const input = calls(["write", { name: "create", ms: 300 }], ["write", { name: "pay", ms: 0 }], ["meet", { number: 1 }], ["meet", { number: 2 }]);
  const run = await client.runs.start("agent", input, { tools: [write, meet] });
  for (const wait of (await run.result()).waits) await wait.approve();
  await run.result();
  assert.deepEqual(steps, ["create", "pay", "read", "read"]);
}

async function coversOnlyTheMessagesThatWereShown() {
  for (const isShown of [false, true]) {
    const run = await client.runs.start("agent", calls(["pay", { seconds: 0 }]), { tools: [pay] });
    await run.result();
    await client.conversations.send(run.id, "Do not pay", { mode: "steer", tools: [pay] });
    const { waits, data } = await run.result();
    assert.equal(await waits[0].approve({ seen: isShown ? data.seq : undefined }), isShown);
    await run.result();
    assert.equal(executed.includes(`${run.id}/c0`), isShown);
  }
}

async function runsABlockingWriteOnce() {
  const id = await approved(await client.runs.start("agent", calls(["pay", { seconds: 1.5 * leaseSeconds }]), { tools: [pay] }));
  const results = await Promise.all([client, other, client].map((one) => one.runs.get(id, { tools: [pay] }).result()));
  assert.deepEqual(results.map(({ text }) => text), ["paid", "paid", "paid"]);
  assert.deepEqual(executed, [`${id}/c0`]);
}

async function continuesPastAReadThatAnotherHolds() {
  const mine = tool({ name: "look", description: "Looks.", inputSchema: { type: "object" }, readOnly: true, execute: release });
  const run = await client.runs.start("agent", calls(["look", {}], ["look", { again: true }]), { tools: [mine] });
  await client.runs.get(run.id).result();
  const held = { path: { run: run.id }, body: { call_id: "c0", claimant: "another" } };
  await client.request("post", "/v1/runs/{run}/claim", { ...held, body: { ...held.body, lease_seconds: 60 } });
  async function release() {
    await client.request("post", "/v1/runs/{run}/result", { ...held, body: { ...held.body, outcome: "ok", text: "theirs" } });
    return "mine";
  }
  assert.equal((await run.result()).text, "theirs\nmine");
}

async function acceptsAFormWithoutFields() {
  for (const [params, content] of [[{}, {}], [{ mode: "form" }, {}], [{ mode: "url" }, undefined]]) {
    /** @type {any} */
    let sent;
    const waits = [{ call_id: "c", input: { requests: { sure: { params } } } }];
    /** @type {typeof fetch} */
    const record = async (_, request) => {
      if (request?.body) sent = JSON.parse(String(request.body));
      return Response.json({ run_id: "run_1", status: "suspended", seq: 1, waits });
    };
    const result = await new Client(PSYCH_URL, PSYCH_TOKEN, { fetch: record }).runs.get("run_1").result();
    await result.waits[0].answer({});
    assert.deepEqual(sent.answer.sure.content, content);
  }
}

async function continuesAfterKill() {
  const write = await approved(await client.runs.start("agent", calls(["pay", { seconds: 600 }]), { tools: [pay] }));
  const read = (await client.runs.start("agent", calls(["look", {}]), { tools: [look] })).id;
  for (const id of [write, read]) {
    const worker = spawn(process.execPath, [script, id], { stdio: ["ignore", "pipe", "inherit"] });
    await once(worker.stdout, "data");
    worker.kill("SIGKILL");
    await other.runs.get(id, { tools: [pay, look] }).result();
  }
  assert.deepEqual([await outcomes(write), await outcomes(read)], [["unknown"], ["ok"]]);
  assert.deepEqual(executed, [`${read}/c0`]);
}

if (killedRun) {
  await client.runs.get(killedRun, { tools: [pay, look] }).result();
} else {
  for (const scenario of [
    usesAStandardSchema, changesNoValue, knowsItsUser, isSuspendedAfterAReadBesideAHeldWrite, signalsACancellation,
    omitsWhatHasOnlyGetters, finishesAWriteWhoseCallerAborts, reportsErrors, runsABlockingWriteOnce, continuesAfterKill,
    passesTheCallersSignalOnlyToARead, ordersWritesAndOverlapsReads, coversOnlyTheMessagesThatWereShown,
    continuesPastAReadThatAnotherHolds, acceptsAFormWithoutFields,
  ]) {
    executed.length = 0;
    await scenario();
  }
}
