// Checks the client against a server that misbehaves. TestThinClients runs it, and faults.py is its twin.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { APIError, Client, ConnectionFailed, InvalidRequestError } from "psych-client";

let response = { status: 200, headers: {}, body: "" };
const json = { "Content-Type": "application/json" };
const server = createServer((request, out) => {
  if (request.url?.startsWith("/login")) out.writeHead(200, json).end('{"run_id":"r"}');
  else out.writeHead(response.status, response.headers).end(response.body);
}).listen(0, "127.0.0.1");
await once(server, "listening");
const url = `http://127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (server.address()).port}`;
const client = new Client(url, "token");
const run = client.runs.get("r");

for (response of [
  { status: 302, headers: { Location: "/login?secret" }, body: "" },
  { status: 200, headers: { "Content-Type": "text/html" }, body: "Sign in" },
  { status: 200, headers: json, body: '{"login":true}' },
]) {
  for (const call of [() => run.cancel(), () => run.result(), () => run.events().next()]) {
    await assert.rejects(call, (error) => error instanceof APIError && error.status === response.status && !error.message.includes("secret"));
  }
}
response = { status: 200, headers: { "Content-Type": "text/plain" }, body: "<html>" };
assert.equal((await client.memory("m").read("a.md")).text, "<html>");

// A 408 executes nothing, and the link may have stalled only once, so the request is repeated.
response = { status: 408, headers: json, body: '{"error":{"kind":"DeadlineExceeded","code":"too_slow","message":"m"}}' };
await assert.rejects(new Client(url, "token", { retryForMs: 0 }).runs.get("r").cancel(), (error) => error instanceof InvalidRequestError && error.code === "too_slow");
const recover = () => (response = { status: 200, headers: json, body: '{"run_id":"r"}' });
await new Client(url, "token", { retryForMs: 60_000, onRetry: recover }).runs.get("r").cancel();

const steps = [
  ["text_delta", "Looking.", "Looking."],
  ["model_call_finished", "Looking.", "Looking."],
  ["tool_call_started", "", "Looking."],
  ["text_delta", "Lost", "Looking.\n\nLost"],
  ["text_reset", "", "Looking."],
  ["model_call_finished", "Found.", "Looking.\n\nFound."],
  ["run_finished", "Found.", "Looking.\n\nFound."],
];
const stream = steps.map(([type, text]) => `data: ${JSON.stringify({ type, text })}\n\n`).join("");
response = { status: 200, headers: { "Content-Type": "text/event-stream" }, body: stream };
const seen = [];
for await (const event of run.events()) seen.push([event.type, event.text, event.runText]);
assert.deepEqual(seen, steps);

/**
 * Returns the text of a Run with these steps. "+a" is a delta, "=a" a recorded response, "/" a reset, "!" a rejected output,
 * "|" a broken connection and ".a" the end.
 * @param {string} script
 */
async function streamed(script) {
  /** @type {Record<string, string>} */
  const kinds = { "+": "text_delta", "=": "model_call_finished", "/": "text_reset", "!": "output_rejected", ".": "run_finished" };
  const connections = script.split("|");
  /** @param {unknown} address */
  const respond = async (address) => {
    if (!String(address).includes("/events")) {
      return Response.json({ run_id: "r", status: connections.length > 0 ? "running" : "completed", seq: 2, text: "", waits: [] });
    }
    const events = String(connections.shift()).trim().split(" ").map((step) => ({ type: kinds[step[0]], text: step.slice(1), state: "completed" }));
    return new Response(events.map((event) => `data: ${JSON.stringify(event)}\n\n`).join(""), { headers: { "Content-Type": "text/event-stream" } });
  };
  let text = "";
  for await (const chunk of new Client(url, "token", { fetch: respond, onRetry() {} }).runs.get("r").streamText({ withdrawn: "#" })) text += chunk;
  return text;
}

for (const [script, want] of [
  ["+a +b =ab = +c =c .c", "ab\n\nc"],
  ["+a +b | +a +bc =abc .abc", "abc"],
  ["+ab / +a +b +c =abc .abc", "abc"],
  ["=a +bc | +b +d =bd .bd", "a\n\nbc#\n\nbd"],
  ["+ab | =a .a", "ab#\n\na"],
  ["+a / = =b .b", "a#\n\nb"],
  ["=a ! =b .b", "a#\n\nb"],
  ["= ! =b .b", "b"],
  ["+a / .", "a#"],
  ["= .a", "a"],
  ["+ab +cd | +a | +abc + +de +f =abcdef .abcdef", "abcdef"],
  ["+abc | +a +c +c =acc .acc", "abc#\n\nacc"],
  ["=a + +b | + +b +b =bb .bb", "a\n\nbb"],
]) {
  assert.equal(await streamed(script), want, script);
}

// A long response is not compared with itself for each delta, not even while a new connection repeats it.
const startsWith = Object.getOwnPropertyDescriptor(String.prototype, "startsWith") ?? {};
let compared = 0;
/** @this {string} @param {string} prefix @param {number} [at] */
function countingStartsWith(prefix, at) {
  if (prefix.includes("§")) compared += prefix.length;
  return startsWith.value.call(this, prefix, at);
}
Reflect.defineProperty(String.prototype, "startsWith", { ...startsWith, value: countingStartsWith });
const long = "§".repeat(1000);
assert.equal(await streamed(`${"+§ ".repeat(500)}| ${"+§ ".repeat(1000)}=${long} .${long}`), long);
Reflect.defineProperty(String.prototype, "startsWith", startsWith);
assert.ok(compared <= 3 * long.length, `${compared} characters were compared`);

const thoughts = [
  ["reasoning_delta", "Lost", "Lost", ""],
  ["text_reset", "", "", ""],
  ["reasoning_delta", "Hm", "Hm", ""],
  ["reasoning_delta", "m.", "Hmm.", ""],
  ["text_delta", "No.", "Hmm.", "No."],
  ["model_call_finished", "No.", "Hmm.", "No."],
  ["run_finished", "No.", "", "No."],
];
response.body = thoughts.map(([type, text]) => `data: ${JSON.stringify({ type, text })}\n\n`).join("");
const reasoned = [];
for await (const event of run.events()) reasoned.push([event.reasoning, event.runText]);
assert.deepEqual(reasoned, thoughts.map((step) => step.slice(2)));

// A server that has never been reached fails quickly, but one that has responded may be restarting.
let downUntil = 0;
let retries = 0;
const options = {
  onRetry: () => void retries++,
  fetch: async () => {
    if (performance.now() < downUntil) throw new TypeError("fetch failed");
    return Response.json({ run_id: "r" });
  },
};
const backend = new Client(url, "token", options);
await backend.forUser("ann").runs.get("r").read();
downUntil = performance.now() + 4000;
await backend.forUser("bob").runs.get("r").read();
downUntil = performance.now() + 60_000;
retries = 0;
await assert.rejects(new Client(url, "token", options).runs.get("r").read(), ConnectionFailed);
assert.ok(retries > 0);
server.close();
server.closeAllConnections();

/** Serves the Runs count to 1. A Run's ID is also its time. */
class Listing {
  requests = 0;
  code = "run_not_found";
  runs = new Client(url, "token", { fetch: async (address) => this.respond(new URL(String(address)).searchParams) }).runs;

  /** @param {number} count */
  constructor(count) {
    this.ids = new Set(Array.from({ length: count }, (_, i) => i + 1));
  }

  /** @param {URLSearchParams} query @returns {Response} */
  respond(query) {
    this.requests++;
    const before = Number(query.get("before"));
    if (before && !this.ids.has(before)) return Response.json({ error: { kind: "", code: this.code, message: "m" } }, { status: 404 });
    const ids = [...this.ids].filter((id) => !before || id < before).toSorted((a, b) => b - a);
    const page = ids.slice(0, Number(query.get("limit")));
    return Response.json({ runs: page.map((id) => ({ run_id: String(id), started_at: new Date(id), changed_at: new Date(id) })) });
  }
}

let listing = new Listing(7);
let runs = listing.runs.list({ limit: 1 });
assert.equal((await runs.next()).value.run_id, "7");
assert.equal(listing.requests, 1);
await assert.rejects(listing.runs.list({ limit: 1, before: "9" }).next(), APIError);
listing.ids.delete(7);
listing.code = ""; // a proxy's 404
await assert.rejects(runs.next(), APIError);

for (const replaced of ["7654321", "5", "65432", "1"]) {
  listing = new Listing(7);
  let listed = "";
  for await (const { run_id } of listing.runs.list({ limit: 3 })) {
    listed += run_id;
    if (replaced.includes(run_id)) {
      listing.ids.delete(Number(run_id));
      listing.ids.add(Number(run_id) + 100);
    }
  }
  assert.equal(listed, "7654321", replaced);
}

// If all remembered cursors are deleted, continuing from the start would repeat items.
listing = new Listing(3000);
runs = listing.runs.list({ limit: 1000 });
for (let i = 0; i < 3000; i++) await runs.next();
listing.ids = new Set([3000]);
await assert.rejects(runs.next(), APIError);

/** Serves pages of two conversations. @param {Record<string, number[]>} runsOf @param {URLSearchParams} query @returns {Response} */
function listConversations(runsOf, query) {
  const before = Number(query.get("before"));
  const isDeleted = before && !Object.values(runsOf).flat().includes(before);
  if (isDeleted) return Response.json({ error: { kind: "", code: "run_not_found", message: "m" } }, { status: 404 });
  const all = Object.entries(runsOf).map(([id, ids]) => ({ id, last: Math.max(...ids) }));
  const older = all.filter(({ last }) => !before || last < before);
  const page = older.toSorted((a, b) => b.last - a.last).slice(0, 2);
  const at = new Date(0);
  return Response.json({ conversations: page.map(({ id, last }) => ({ id, last_run_id: String(last), started_at: at, changed_at: at })) });
}

// A conversation outlives its last Run, which is its cursor.
for (const shortened of ["cba", "b", "c"]) {
  for (const resends of [false, true]) {
    /** @type {Record<string, number[]>} */
    const runsOf = { a: [1, 4], b: [2, 5], c: [3, 6] };
    const { conversations } = new Client(url, "token", { fetch: async (address) => listConversations(runsOf, new URL(String(address)).searchParams) });
    let listed = "";
    for await (const { id, last_run_id } of conversations.list()) {
      assert.ok(!listed.includes(id), `${id} follows ${listed}`);
      listed += id;
      if (!shortened.includes(id)) continue;
      runsOf[id].pop();
      if (resends) runsOf[id].push(Number(last_run_id) + 100);
    }
    assert.equal(listed, "cba", shortened);
  }
}
