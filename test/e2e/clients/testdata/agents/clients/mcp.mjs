// @ts-check
// Calls the agent with the MCP TypeScript SDK. The arguments are the URLs of two nodes and a protocol revision, which
// selects the SDK's major version.
import assert from "node:assert/strict";
import { setTimeout } from "node:timers/promises";
import { Client, StreamableHTTPClientTransport } from "@modelcontextprotocol/client";
import { Client as OlderClient } from "@modelcontextprotocol/sdk/client/index.js";
import { StreamableHTTPClientTransport as OlderTransport } from "@modelcontextprotocol/sdk/client/streamableHttp.js";
import { ElicitRequestSchema } from "@modelcontextprotocol/sdk/types.js";

/** @typedef {{ isError?: boolean, content: { text: string }[], structuredContent?: unknown, _meta: Record<string, string> }} Result */
/** @typedef {{ signal?: AbortSignal, onprogress?: (progress: { message?: string }) => void }} Options */

const [firstURL, secondURL, revision] = process.argv.slice(2);

/** @type {string[]} */
const prompts = [];

/** @param {{ params: { message: string } }} request */
function accept({ params: { message } }) {
  prompts.push(message);
  /** @type {Record<string, string>} */
  const content = message === "Which colour?" ? { answer: "red" } : {};
  return { action: /** @type {const} */ ("accept"), content };
}

/**
 * Returns a function that calls a Spec's agent.
 * @param {string} url
 * @param {string} token
 * @param {string} [name]
 * @returns {Promise<(given: Record<string, string>, options?: Options) => Promise<Result>>}
 */
async function connect(url, token, name = "support") {
  const endpoint = new URL(`${url}/mcp/${name}/agent`);
  const transport = { requestInit: { headers: { Authorization: `Bearer ${token}` } } };
  const info = { name: "test", version: "1" };
  const capabilities = { elicitation: { form: {} } };
  if (revision < "2026") {
    const client = new OlderClient(info, { capabilities });
    client.setRequestHandler(ElicitRequestSchema, accept);
    await client.connect(new OlderTransport(endpoint, transport));
    await client.listTools(); // the client validates results against the listed output schema
    return async (given, options) => /** @type {Result} */ (await client.callTool({ name, arguments: given }, undefined, options));
  }
  const client = new Client(info, { capabilities, versionNegotiation: { mode: { pin: revision } } });
  client.setRequestHandler("elicitation/create", accept);
  await client.connect(new StreamableHTTPClientTransport(endpoint, transport));
  await client.listTools();
  return async (given, options) => /** @type {Result} */ (await client.callTool({ name, arguments: given }, options));
}

const [first, second, withoutRole, typed] = await Promise.all([
  connect(firstURL, "approver"), connect(secondURL, "approver"), connect(firstURL, "ann"), connect(firstURL, "ann", "typed"),
]);

// A conversation with a tool call, continued on the other node.
/** @type {(string | undefined)[]} */
const progress = [];
const reading = await first({ input: "read" }, { onprogress: ({ message }) => progress.push(message) });
assert.equal(reading.content[0].text, "Result: read done");
assert.ok(progress.includes("Calling crm__read"), String(progress));
assert.equal((await second({ input: "again", conversation: reading._meta["psych/conversation"] })).content[0].text, "read | again");
assert.deepEqual((await typed({ input: '{"id":7}' })).structuredContent, { id: 7 });

// A question and an approval.
assert.equal((await withoutRole({ input: "ask" })).content[0].text, "Result: red");
assert.equal((await first({ input: "write" })).content[0].text, "Result: write done");
assert.match(prompts[1], /crm__write/);

// A Run that waits for an approver, who reconnects to the other node.
const waiting = await withoutRole({ input: "write" });
assert.deepEqual([waiting.isError, waiting._meta["psych/status"], prompts.length], [true, "suspended", 2]);
assert.equal((await second({ input: "", run_id: waiting._meta["psych/run"] })).content[0].text, "Result: write done");

// A cancellation.
const controller = new AbortController();
await assert.rejects(first({ input: "hold" }, { signal: controller.signal, onprogress: () => controller.abort() }));
for (let status = ""; status !== "aborted"; await setTimeout(50)) {
  const response = await fetch(`${secondURL}/v1/runs?limit=1`, { headers: { Authorization: "Bearer ann" } });
  status = /** @type {{ runs: { status: string }[] }} */ (await response.json()).runs[0].status;
}
process.exit(0);
