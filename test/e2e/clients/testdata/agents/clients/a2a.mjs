// @ts-check
// Calls the agent with the A2A JavaScript SDK. The arguments are the URLs of two nodes.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { SendMessageRequest, TaskState } from "@a2a-js/sdk";
import { ClientFactory, JsonRpcTransportFactory } from "@a2a-js/sdk/client";

/** @import { Part, StreamResponse, Task } from "@a2a-js/sdk" */

const [firstURL, secondURL] = process.argv.slice(2);

/**
 * @param {string} url
 * @param {string} token
 */
function connect(url, token) {
  /** @type {typeof fetch} */
  const fetchImpl = (input, init) => fetch(input, { ...init, headers: { ...init?.headers, Authorization: `Bearer ${token}` } });
  return new ClientFactory({ transports: [new JsonRpcTransportFactory({ fetchImpl })] }).createFromUrl(`${url}/a2a/support/`);
}

/**
 * @param {string} text
 * @param {{ taskId?: string, contextId?: string }} [to]
 */
function say(text, to) {
  return SendMessageRequest.fromJSON({ message: { messageId: randomUUID(), role: "ROLE_USER", parts: [{ text }], ...to } });
}

/** @param {Part[]} [parts] */
function textOf(parts = []) {
  return parts.map(({ content }) => (content?.$case === "text" ? content.value : "")).join("");
}

/**
 * Reads a stream, and checks that only its last event is terminal.
 * @param {AsyncIterable<StreamResponse>} events
 * @param {(type: string, id: string) => Promise<boolean | void>} [observe] returns true to disconnect
 */
async function read(events, observe) {
  const seen = { id: "", contextId: "", text: "", status: "", state: TaskState.TASK_STATE_WORKING };
  for await (const { payload } of events) {
    assert.ok(payload);
    assert.equal(seen.state, TaskState.TASK_STATE_WORKING);
    assert.equal(payload.$case === "task", seen.id === "");
    if (payload.$case === "task") {
      Object.assign(seen, { id: payload.value.id, contextId: payload.value.contextId, text: textOf(payload.value.artifacts[0]?.parts) });
    } else if (payload.$case === "artifactUpdate") {
      seen.text = (payload.value.append ? seen.text : "") + textOf(payload.value.artifact?.parts);
    } else if (payload.$case === "statusUpdate") {
      Object.assign(seen, { state: payload.value.status?.state, status: textOf(payload.value.status?.message?.parts) });
    }
    if (await observe?.(payload.$case, seen.id)) break;
  }
  return seen;
}

const [first, second, boss, bob] = await Promise.all([
  connect(firstURL, "ann"), connect(secondURL, "ann"), connect(secondURL, "boss"), connect(secondURL, "bob"),
]);
assert.deepEqual((await first.getAgentCard()).defaultOutputModes, ["text/plain"]);

// A conversation with a tool call.
const reading = await read(first.sendMessageStream(say("read")));
assert.deepEqual([reading.state, reading.text], [TaskState.TASK_STATE_COMPLETED, "Result: read done"]);
const next = /** @type {Task} */ (await second.sendMessage(say("again", { contextId: reading.contextId })));
assert.equal(textOf(next.artifacts[0].parts), "read | again");

// An approval.
const writing = await read(first.sendMessageStream(say("write")));
assert.equal(writing.state, TaskState.TASK_STATE_INPUT_REQUIRED);
assert.match(writing.status, /crm__write/);
await assert.rejects(first.sendMessage(say("approve", { taskId: writing.id })), /only an approver/);
await assert.rejects(bob.cancelTask({ id: writing.id, tenant: "", metadata: {} }), { name: "TaskNotFoundError" });
await assert.rejects(read(bob.resubscribeTask({ id: writing.id, tenant: "" })), { name: "TaskNotFoundError" });
assert.equal((await read(boss.sendMessageStream(say("approve", { taskId: writing.id })))).text, "Result: write done");

// A cancellation.
let cancelled = false;
const cancelling = await read(first.sendMessageStream(say("hold")), async (type, id) => {
  if (type !== "artifactUpdate" || cancelled) return;
  cancelled = true;
  await second.cancelTask({ id, tenant: "", metadata: {} });
});
assert.equal(cancelling.state, TaskState.TASK_STATE_CANCELED);

// A reconnection to the other node.
const held = await read(first.sendMessageStream(say("hold")), async (type) => type === "artifactUpdate");
const resumed = await read(second.resubscribeTask({ id: held.id, tenant: "" }), async (type) => {
  if (type === "task") await fetch(`${firstURL}/release`, { method: "POST" });
});
assert.deepEqual([resumed.state, resumed.text], [TaskState.TASK_STATE_COMPLETED, "first half, second half"]);
